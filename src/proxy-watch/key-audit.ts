/**
 * Records in the audit log which token received which private keys in a proxy config, and which tokens were denied.
 */
import { type AclPermissions, type AuditTarget, type RpcEndpoints, resolveAuditActor } from '#endpoints'
import type { ProxyConfig } from '#mesh'

interface Client {
  readonly token: string
  readonly remoteAddress: string | undefined
  readonly isEnvoy: boolean | undefined
}

type ProxyName = { readonly id: string; readonly node?: string | undefined } | { readonly meshGateway: string }
type PrivateKey = readonly [owner: 'service' | 'certificate', name: string, pem: string]

function privateKeysIn(config: ProxyConfig): readonly PrivateKey[] {
  switch (config.Kind) {
    case 'mesh-gateway':
      return config.Tunnel?.Leaf ? [['service', config.Service, config.Tunnel.Leaf.PrivateKeyPEM]] : []
    case 'connect-proxy':
      return config.Services.map(({ Service, Leaf }) => ['service', Service, Leaf.PrivateKeyPEM])
    case 'terminating-gateway':
      return config.Services.map(({ Name, Leaf }) => ['service', Name, Leaf.PrivateKeyPEM])
    case 'ingress-gateway':
    case 'api-gateway': {
      const inline = config.Certificates.filter(({ AreFiles }) => !AreFiles)
      return [
        ['service', config.Service, config.Leaf.PrivateKeyPEM],
        ['certificate', config.Service, config.HostLeaf?.PrivateKeyPEM ?? ''],
        ...inline.map(({ Name, PrivateKey }): PrivateKey => ['certificate', Name, PrivateKey]),
      ]
    }
  }
}

/** Audits one xDS stream, or one request of a built-in proxy. */
export class ProxyKeyAuditor {
  readonly #endpoints: RpcEndpoints
  readonly #proxy: AuditTarget
  readonly #client: Client
  /** The last permissions that sufficed. They still identify the token after it has been deleted. */
  #permissions: AclPermissions | undefined
  #delivered: ReadonlyMap<string, string> = new Map()

  constructor(endpoints: RpcEndpoints, name: ProxyName, client: Client) {
    this.#endpoints = endpoints
    this.#proxy = 'id' in name ? { proxy: name.id, node: name.node ?? '' } : { proxy: name.meshGateway }
    this.#client = client
  }

  /** Logs one line for each key that the previous config did not contain. */
  granted(permissions: AclPermissions, config: ProxyConfig): void {
    this.#permissions = permissions
    const delivered = new Map<string, string>()
    for (const [owner, name, pem] of privateKeysIn(config)) {
      const id = `${owner} ${name}`
      if (pem !== '' && this.#delivered.get(id) !== pem) this.#log({ [owner]: name })
      delivered.set(id, pem)
    }
    this.#delivered = delivered
  }

  denied(error: unknown): void {
    this.#log({}, error)
  }

  #log(target: AuditTarget, error?: unknown): void {
    const { token, remoteAddress: client, isEnvoy } = this.#client
    const actor = () => resolveAuditActor(this.#permissions ?? this.#endpoints.permissionsOf(token, client))
    const request = { operation: isEnvoy ? 'Proxy.XDS' : 'Proxy.Config', isWrite: false, client, actor }
    this.#endpoints.audit?.note(request, { ...this.#proxy, ...target }, error)
  }
}

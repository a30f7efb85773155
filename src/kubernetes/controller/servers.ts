/**
 * HTTP clients for the Hanse servers of this Helm release. The servers are addressed by their Service name and verified
 * against the release's CA.
 */
import { isIP, type LookupFunction } from 'node:net'
import {
  AutoLoginHttpClient,
  CONTROLLER_RENEWAL_RESOURCE,
  HttpClient,
  type HttpClientOptions,
  KUBERNETES_CLUSTERS_RESOURCE,
  type LoginOptions,
} from '#client'
import { withClusterName } from '#mesh'
import { SERVICE_ACCOUNT_FOLDER } from '../api/in-cluster.ts'
import type { SecretNames } from '../api/object-names.ts'
import { awaitWithWatchdogPaused } from '../api/progress.ts'
import { serverClientOptions } from '../external/server-hosts.ts'
import type { PodServerConnection } from '../injection/injected-pod.ts'
import { RECORD_APIS } from '../record-apis.ts'
import {
  APPLICATION_AUTH_METHOD,
  componentAuthMethod,
  globalAuthMethodName,
  RECOVERY_AUTH_METHOD,
} from './acl/acl-objects.ts'
import type { KubeSecretStore } from './secrets/secrets.ts'
import {
  type ControllerSettings,
  hasExternalServers,
  isInstalledAsSecondary,
  joinsByInvitation,
  needsCaSecret,
  type SecretKeyRef,
} from './settings.ts'

/** The servers' xDS port. */
export const GRPC_PORT = 8502

/** The port at which pods reach xDS. */
const grpcPortOf = (settings: ControllerSettings): number =>
  hasExternalServers(settings) ? settings.externalServers.grpcPort : GRPC_PORT

/** The CA that verifies the servers; empty without TLS or with the system's roots. @throws SECRET_MISSING */
export const serverCaOf = (settings: ControllerSettings, names: SecretNames, secrets: KubeSecretStore): string =>
  needsCaSecret(settings) ? secrets.required(names.caCert) : ''

/**
 * Returns the addresses, CA and auth method that pods use for login and xDS.
 * @throws SECRET_MISSING
 */
export function buildPodServerConnection(
  settings: ControllerSettings,
  names: SecretNames,
  secrets: KubeSecretStore,
): PodServerConnection {
  const { name, namespace, tls, servers, acls, cluster, externalServers } = settings
  const host = `${tls.enabled ? 'https' : 'http'}://${name}-server.${namespace}.svc`
  return {
    httpAddress: `${host}:${servers.port}`,
    grpcAddress: `${host}:${grpcPortOf(settings)}`,
    caPem: serverCaOf(settings, names, secrets),
    tlsServerName: externalServers.tlsServerName,
    authMethod: acls.manage ? withClusterName(APPLICATION_AUTH_METHOD, cluster) : '',
  }
}

/**
 * How a client authenticates to the Hanse servers:
 * - `tokenIn`: with the ACL token stored in that Secret key
 * - `local`: by logging in for a local token
 * - `recovery`: by logging in for a local management token
 * - `writingIn`: with a token that can write config entries in that primary datacenter
 * - `nobody`: anonymously
 */
export type ServerClientCredentials =
  { readonly tokenIn: SecretKeyRef } | { readonly writingIn: string } | 'local' | 'recovery' | 'nobody'

/**
 * `ServerClientCredentials` with Secret references resolved to tokens. `loginIn` is the datacenter that issues a global
 * token.
 */
type Identity = { readonly token: string } | { readonly loginIn: string } | 'local' | 'recovery' | 'nobody'

const LOGOUT_TIMEOUT_MS = 2_000
const RECORD_PATHS: readonly string[] = Object.values(RECORD_APIS).map(({ path }) => path)

/** The requests with which a controller gets its lease. */
const UNFENCED_PATHS = [KUBERNETES_CLUSTERS_RESOURCE.path, CONTROLLER_RENEWAL_RESOURCE.path]

/** Provides one client of this release's servers per set of credentials. */
export class ServerApiClientPool {
  /** Returns why the controller must not write now. */
  fence: () => Error | undefined = () => undefined
  #settings: ControllerSettings
  readonly #names: SecretNames
  readonly #secrets: KubeSecretStore
  readonly #signal: AbortSignal
  readonly #discovery: 'addresses' | 'dns'
  /** Clients by credentials. Cleared when the CA changes. */
  readonly #clients = new Map<string, HttpClient>()
  #caPem = ''
  /** The addresses of external servers. */
  #addresses: readonly string[] = []

  /**
   * @param signal - cancels all requests, because a replica that has lost leadership must not write
   * @param discovery - how to find external servers; only the leader learns their addresses
   */
  constructor(
    settings: ControllerSettings,
    names: SecretNames,
    secrets: KubeSecretStore,
    signal: AbortSignal,
    discovery: 'addresses' | 'dns' = 'addresses',
  ) {
    this.#discovery = discovery
    this.#settings = settings
    this.#signal = signal
    this.#names = names
    this.#secrets = secrets
  }

  /**
   * Returns the client for the given credentials. With ACLs disabled, no token is sent.
   * @throws SECRET_MISSING for the CA or a token
   */
  as(credentials: ServerClientCredentials): HttpClient {
    const { acls } = this.#settings
    const caPem = serverCaOf(this.#settings, this.#names, this.#secrets)
    if (caPem !== this.#caPem) this.#closeClients()
    this.#caPem = caPem
    const who = acls.manage ? this.#identityOf(credentials) : 'nobody'
    const key = JSON.stringify(who)
    const known = this.#clients.get(key)
    if (known !== undefined) return known
    const made = this.#guarded(this.#client(who, caPem))
    this.#clients.set(key, made)
    return made
  }

  /** Sets the addresses of external servers. The leader has them before cluster DNS, whose cache outlives a server. */
  useAddresses(addresses: readonly string[]): void {
    const lost = this.#addresses.filter((address) => !addresses.includes(address))
    this.#addresses = addresses
    for (const client of this.#clients.values()) for (const address of lost) client.closeConnectionsTo(address)
  }

  /** Takes the settings with what the leader has learned from external servers. */
  useSettings(settings: ControllerSettings): void {
    this.#settings = settings
  }

  readonly #lookup: LookupFunction = (host, { all }, callback) => {
    const found = this.#addresses.map((address) => ({ address, family: isIP(address) }))
    const [first] = found
    // A socket has no error listener yet while it calls this function.
    setImmediate(() => {
      if (first === undefined) callback(new Error(`no address is known for ${host}`), [])
      else callback(null, all ? found : first.address, first.family)
    })
  }

  /** Logs out, which destroys the tokens obtained by login. */
  async close(): Promise<void> {
    const clients = [...this.#clients.values()]
    await Promise.all(
      clients.map((client) => (client instanceof AutoLoginHttpClient ? client.logout(LOGOUT_TIMEOUT_MS) : undefined)),
    )
    this.#closeClients()
  }

  #identityOf(credentials: ServerClientCredentials): Identity {
    if (typeof credentials === 'string') return credentials
    if ('tokenIn' in credentials) return this.#tokenIn(credentials.tokenIn)
    // A local token is enough in an invited datacenter, whose servers write to the primary on the caller's behalf.
    if (credentials.writingIn === this.#settings.datacenter || joinsByInvitation(this.#settings)) return 'local'
    if (isInstalledAsSecondary(this.#settings)) return { loginIn: credentials.writingIn }
    // A former primary cannot log in to the new primary, which has no auth method for it. Use the bootstrap token
    // instead, which is global. So does a cluster with external servers, whose API the primary need not reach.
    return this.#tokenIn(this.#names.bootstrapToken)
  }

  /** A Secret that was created from a file may end in a newline. */
  #tokenIn(key: SecretKeyRef): Identity {
    return { token: this.#secrets.required(key).trim() }
  }

  #closeClients(): void {
    for (const client of this.#clients.values()) client.close()
    this.#clients.clear()
  }

  /** Applies the fence, and keeps the liveness probe from mistaking slow servers for a stuck reconciler. */
  #guarded(client: HttpClient): HttpClient {
    const send = client.request.bind(client)
    client.request = (method, path, options) => {
      const refusal = method === 'GET' || UNFENCED_PATHS.includes(path) ? undefined : this.fence()
      return refusal ? Promise.reject(refusal) : awaitWithWatchdogPaused(send(method, path, options))
    }
    return client
  }

  #client(credentials: Identity, caPem: string): HttpClient {
    const { name, namespace, cluster } = this.#settings
    const options: HttpClientOptions = {
      ...serverClientOptions(this.#settings, `${name}-server.${namespace}.svc`, caPem),
      signal: this.#signal,
      ...(hasExternalServers(this.#settings) && {
        ...(this.#discovery === 'addresses' && { lookup: this.#lookup }),
        queryFor: (path: string) => (RECORD_PATHS.includes(path) ? { cluster } : {}),
      }),
    }
    if (credentials === 'nobody') return new HttpClient(options)
    if (credentials === 'local') return new AutoLoginHttpClient(options, this.#login())
    if (credentials === 'recovery')
      return new AutoLoginHttpClient(options, { ...this.#login(), method: RECOVERY_AUTH_METHOD })
    if ('token' in credentials) return new HttpClient({ ...options, token: credentials.token })
    return new AutoLoginHttpClient(options, this.#login(credentials.loginIn))
  }

  /** @param primary - the datacenter to log in to for a global token */
  #login(primary?: string): LoginOptions {
    return {
      method: primary === undefined ? componentAuthMethod(this.#settings) : globalAuthMethodName(this.#settings),
      bearerTokenFile: `${SERVICE_ACCOUNT_FOLDER}/token`,
      meta: { component: 'controller' },
      ...(primary === undefined ? {} : { datacenter: primary }),
    }
  }
}

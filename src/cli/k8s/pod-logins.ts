/**
 * Obtains the ACL tokens for a pod's Envoy proxies by logging in with ServiceAccount tokens.
 *
 * A login grants permissions for one service: the service with the same name as the ServiceAccount. Kubernetes mounts
 * the token of the pod's own ServiceAccount. Tokens for additional services come from Secrets that the user creates.
 */
import { existsSync, readFileSync } from 'node:fs'
import { type ApiResource, HttpClient, type HttpClientOptions, LOGIN, listOf } from '#client'
import { bool, struct } from '#codec'
import { cliError } from '../errors.ts'

const AUTHORIZE: ApiResource<readonly { readonly Allow: boolean }[]> = {
  path: '/v1/internal/acl/authorize',
  kind: listOf(struct('Verdict', { Allow: bool })),
}

/** The auth method and credentials for a pod's logins. */
export interface PodLoginOptions {
  /** The auth method. Empty if ACLs are disabled, in which case no login happens. */
  readonly method: string
  /** Pod metadata that the servers store with each ACL token. */
  readonly meta: Readonly<Record<string, string>>
  /** Path of the token file for the ServiceAccount that the pod runs as. */
  readonly file: string
  /**
   * Paths of the token files for other ServiceAccounts, by service name. Kubernetes creates each file once the
   * corresponding Secret exists.
   */
  readonly fileByService: ReadonlyMap<string, string>
  readonly client: HttpClientOptions
}

/** Logs in at most once per ServiceAccount token and caches the resulting ACL tokens. */
export class PodLogins {
  readonly #options: PodLoginOptions
  /** Maps each ServiceAccount token to the SecretID of the ACL token that its login returned. */
  readonly #tokens = new Map<string, string>()

  constructor(options: PodLoginOptions) {
    this.#options = options
  }

  /** Returns the ACL token for the pod's own ServiceAccount, or '' if ACLs are disabled. @throws if the login fails */
  own(): Promise<string> {
    return this.#login(this.#options.file)
  }

  /**
   * Returns an ACL token with `service:write` on the service, or '' if ACLs are disabled. @throws SERVICE_NOT_OF_POD if
   * the pod has no such token yet
   */
  async of(service: string): Promise<string> {
    const { method, file, fileByService } = this.#options
    if (method === '') return ''
    const other = fileByService.get(service)
    const token = await this.#login(other !== undefined && existsSync(other) ? other : file)
    const body = [{ Resource: 'service', Segment: service, Access: 'write' }]
    const [verdict] = await this.#withClient(async (client) =>
      client.decode(AUTHORIZE, await client.expect('POST', AUTHORIZE.path, { body, token })),
    )
    if (verdict?.Allow !== true) throw cliError('SERVICE_NOT_OF_POD', { service })
    return token
  }

  async #login(file: string): Promise<string> {
    const { method, meta } = this.#options
    if (method === '') return ''
    const BearerToken = readFileSync(file, 'utf8').trim()
    const known = this.#tokens.get(BearerToken)
    if (known !== undefined) return known
    const body = { AuthMethod: method, BearerToken, Meta: meta }
    const { SecretID } = await this.#withClient(async (client) =>
      client.decode(LOGIN, await client.expect('POST', LOGIN.path, { body })),
    )
    this.#tokens.set(BearerToken, SecretID)
    return SecretID
  }

  async #withClient<T>(ask: (client: HttpClient) => Promise<T>): Promise<T> {
    const client = new HttpClient(this.#options.client)
    try {
      return await ask(client)
    } finally {
      client.close()
    }
  }
}

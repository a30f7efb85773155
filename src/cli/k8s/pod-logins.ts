/**
 * Obtains the ACL tokens for a pod's Envoy proxies by logging in with ServiceAccount tokens.
 *
 * If service names include the namespace (qualified names), one login covers all services that the controller registers
 * for the pod. If they do not (flat names), a login covers only the service with the same name as the ServiceAccount.
 * Kubernetes mounts the token of the pod's own ServiceAccount. Tokens for additional services come from Secrets that
 * the user creates.
 */
import { existsSync, readFileSync } from 'node:fs'
import { type Clock, errorMessageOf, isAclNotFound } from '#base'
import {
  ACL_LOGIN_RESOURCE,
  ACL_TOKEN_SELF_RESOURCE,
  type ApiResource,
  HttpClient,
  type HttpClientOptions,
  nonNullList,
} from '#client'
import { bool, NAMESPACED_LOGIN_META_KEY, struct } from '#codec'
import { cliError } from '../errors.ts'

const AUTHORIZE: ApiResource<readonly { readonly Allow: boolean }[]> = {
  path: '/v1/internal/acl/authorize',
  kind: nonNullList(struct('Verdict', { Allow: bool })),
}

/**
 * If an ACL token lacks a required permission, the pod logs in again once the token is this old. Binding rules are
 * evaluated at login, so only a new login picks up a corrected binding rule or ServiceAccount annotation.
 */
const MIN_RELOGIN_INTERVAL_MS = 10_000

/** The auth method and credentials for a pod's logins. */
export interface PodLoginOptions {
  /** The auth method. Empty if ACLs are disabled, in which case no login happens. */
  readonly method: string
  /** Pod metadata that the servers store with each ACL token. */
  readonly meta: Readonly<Record<string, string>>
  /** Whether the pod's service names include the namespace, as in `prod_api`. */
  readonly hasQualifiedNames: boolean
  /** Path of the token file for the ServiceAccount that the pod runs as. */
  readonly file: string
  /**
   * Paths of the token files for other ServiceAccounts, by service name. Kubernetes creates each file once the
   * corresponding Secret exists.
   */
  readonly fileByService: ReadonlyMap<string, string>
  readonly client: HttpClientOptions
  readonly clock: Clock
}

/** Logs in with each ServiceAccount token file, and caches the resulting ACL token while it is valid. */
export class PodAclTokenCache {
  readonly #options: PodLoginOptions
  /** Cached ACL tokens, keyed by the path of the ServiceAccount token file. */
  readonly #tokens = new Map<string, { readonly secret: string; readonly sinceMs: number }>()

  constructor(options: PodLoginOptions) {
    this.#options = options
  }

  /** Returns the ACL token for the pod's own ServiceAccount, or '' if ACLs are disabled. @throws if the login fails */
  own(): Promise<string> {
    return this.#login(this.#options.file)
  }

  /**
   * Returns a service's login parameters for the Envoy bootstrap, so that the servers can log in again on Envoy's
   * behalf. Undefined if ACLs are disabled.
   */
  describe(service: string) {
    const { method } = this.#options
    return method === '' ? undefined : { method, meta: this.#meta, bearerTokenFile: this.#fileOf(service) }
  }

  get #meta(): Readonly<Record<string, string>> {
    const { meta, hasQualifiedNames } = this.#options
    return hasQualifiedNames ? { ...meta, [NAMESPACED_LOGIN_META_KEY]: 'true' } : meta
  }

  /** Returns the ServiceAccount token file that the pod logs in with for a service. */
  #fileOf(service: string): string {
    const { file, fileByService } = this.#options
    const other = fileByService.get(service)
    return other !== undefined && existsSync(other) ? other : file
  }

  /**
   * Returns an ACL token with `service:write` on the service, or '' if ACLs are disabled.
   *
   * @throws SERVICE_NOT_OF_POD or POD_NOT_AUTHORIZED if the pod has no such token yet
   */
  async tokenForService(service: string): Promise<string> {
    const { method, hasQualifiedNames } = this.#options
    if (method === '') return ''
    const file = this.#fileOf(service)
    const token = await this.#login(file)
    const body = [{ Resource: 'service', Segment: service, Access: 'write' }]
    const [verdict] = await this.#withClient(async (client) =>
      client.decode(AUTHORIZE, await client.expect('POST', AUTHORIZE.path, { body, token })),
    )
    if (verdict?.Allow === true) return token
    await this.#logOutIfOld(file)
    throw cliError(hasQualifiedNames ? 'POD_NOT_AUTHORIZED' : 'SERVICE_NOT_OF_POD', { service })
  }

  async #login(file: string): Promise<string> {
    const { method, hasQualifiedNames, clock } = this.#options
    if (method === '') return ''
    const known = this.#tokens.get(file)?.secret
    if (known !== undefined && !(await this.#isTokenUnknown(known))) return known
    const body = { AuthMethod: method, BearerToken: readFileSync(file, 'utf8').trim(), Meta: this.#meta }
    const { SecretID } = await this.#withClient(async (client) =>
      client.decode(ACL_LOGIN_RESOURCE, await client.expect('POST', ACL_LOGIN_RESOURCE.path, { body })),
    ).catch((error: unknown) => {
      // A bare "Permission denied" means that no binding rule matched. All other login errors include a reason.
      if (!errorMessageOf(error).endsWith('403 (Permission denied)')) throw error
      throw cliError('POD_LOGIN_DENIED', { method, hasQualifiedNames })
    })
    this.#tokens.set(file, { secret: SecretID, sinceMs: clock.nowMs() })
    return SecretID
  }

  /** Whether an ACL token no longer exists, because the token was deleted or the servers' data was replaced. */
  async #isTokenUnknown(token: string): Promise<boolean> {
    const { status, body } = await this.#withClient((client) =>
      client.request('GET', ACL_TOKEN_SELF_RESOURCE.path, { token }),
    )
    return status === 403 && isAclNotFound(body.toString('utf8'))
  }

  async #logOutIfOld(file: string): Promise<void> {
    const known = this.#tokens.get(file)
    if (known === undefined || this.#options.clock.nowMs() - known.sinceMs < MIN_RELOGIN_INTERVAL_MS) return
    await this.#withClient((client) => client.expect('POST', '/v1/acl/logout', { token: known.secret }))
    this.#tokens.delete(file)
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

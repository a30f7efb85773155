/**
 * An HTTP client that logs in with an identity provider's credential (a Kubernetes ServiceAccount token), and logs in
 * again when the servers no longer know its ACL token.
 */

import { readFileSync } from 'node:fs'
import { isAclNotFound } from '#base'
import { decodeFileText } from '#codec'
import { clientError } from './errors.ts'
import { type ClientResponse, HttpClient, type HttpClientOptions, type RequestOptions } from './http-client.ts'
import { ACL_LOGIN_RESOURCE } from './resources.ts'

/** The auth method to log in with, and the location of its credential. */
export interface LoginOptions {
  readonly method: string
  /** File that contains the credential. It is read at each login because it is rotated. */
  readonly bearerTokenFile: string
  /** The auth method's datacenter, for global tokens. Defaults to the client's datacenter. */
  readonly datacenter?: string
  /** Metadata shown in the token's description. */
  readonly meta?: Readonly<Record<string, string>>
}

/** An HttpClient that sends the token from its login, unless a request specifies its own token. */
export class AutoLoginHttpClient extends HttpClient {
  readonly #login: LoginOptions
  #token: Promise<string> | undefined

  constructor(options: HttpClientOptions, login: LoginOptions) {
    super(options)
    this.#login = login
  }

  /**
   * Logs in if necessary, then makes the request. @throws LOGIN_FAILED with the servers' reason; errors from HttpClient
   */
  override async request(method: string, path: string, options: RequestOptions = {}): Promise<ClientResponse> {
    if (options.token !== undefined) return super.request(method, path, options)
    const used = this.#loggedIn()
    const response = await super.request(method, path, { ...options, token: await used })
    if (response.status !== 403 || !isAclNotFound(response.body.toString('utf8'))) return response
    if (this.#token === used) this.#token = undefined
    return super.request(method, path, { ...options, token: await this.#loggedIn() })
  }

  /** Logs out on a best-effort basis, within `timeoutMs`. */
  async logout(timeoutMs: number): Promise<void> {
    const used = this.#token
    this.#token = undefined
    if (used === undefined) return
    const token = await used.catch(() => undefined)
    if (token === undefined) return
    // Use a new abort signal, because the client's default signal may already be aborted.
    const options = { token, timeoutMs, signal: AbortSignal.timeout(timeoutMs) }
    await super.request('POST', '/v1/acl/logout', options).catch(() => undefined)
  }

  /** Returns the token of the last login, or starts a new login. A failed login is not cached. */
  #loggedIn(): Promise<string> {
    if (this.#token === undefined) {
      const login = this.#logIn()
      this.#token = login
      login.catch(() => {
        if (this.#token === login) this.#token = undefined
      })
    }
    return this.#token
  }

  async #logIn(): Promise<string> {
    const { method, bearerTokenFile, datacenter, meta = {} } = this.#login
    const body = {
      AuthMethod: method,
      BearerToken: decodeFileText(readFileSync(bearerTokenFile), bearerTokenFile).trim(),
      Meta: meta,
    }
    const query = datacenter === undefined ? {} : { dc: datacenter }
    const response = await super.request('POST', ACL_LOGIN_RESOURCE.path, { body, query, token: '' })
    const failed = (reason: string) => clientError('LOGIN_FAILED', { method, reason })
    if (response.status !== 200) throw failed(response.body.toString('utf8').trim())
    const { SecretID } = this.decode(ACL_LOGIN_RESOURCE, response, 'POST')
    if (SecretID === '') throw failed('the response contains no token')
    return SecretID
  }
}

/**
 * An HTTP client that logs in with an identity provider's credential (a Kubernetes ServiceAccount token), and logs in
 * again when the servers no longer know its ACL token.
 */

import { readFileSync } from 'node:fs'
import { decodeFileText } from '#codec'
import { clientError } from './errors.ts'
import { HttpClient, type HttpClientOptions, type RequestOptions } from './http-client.ts'
import { ACL_LOGIN_RESOURCE } from './resources.ts'
import { TokenSource } from './token-source.ts'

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

/**
 * Exchanges a credential for an ACL token.
 * @throws LOGIN_FAILED with the servers' reason; errors from HttpClient
 */
export async function logIn(
  client: Pick<HttpClient, 'request' | 'decode'>,
  { method, datacenter, meta = {} }: Omit<LoginOptions, 'bearerTokenFile'>,
  bearerToken: string,
  options: Pick<RequestOptions, 'signal' | 'timeoutMs'> = {},
): Promise<string> {
  const body = { AuthMethod: method, BearerToken: bearerToken.trim(), Meta: meta }
  const query = datacenter === undefined ? {} : { dc: datacenter }
  const response = await client.request('POST', ACL_LOGIN_RESOURCE.path, { ...options, body, query, token: '' })
  const failed = (reason: string) => clientError('LOGIN_FAILED', { method, reason })
  if (response.status !== 200) throw failed(response.body.toString('utf8').trim())
  const { SecretID } = client.decode(ACL_LOGIN_RESOURCE, response, 'POST')
  if (SecretID === '') throw failed('the response contains no token')
  return SecretID
}

/** Deletes a login's token on a best-effort basis, within `timeoutMs`. */
export async function logOut(client: Pick<HttpClient, 'request'>, token: string, timeoutMs: number): Promise<void> {
  // Use a new abort signal, because the client's default signal may already be aborted.
  const options = { token, timeoutMs, signal: AbortSignal.timeout(timeoutMs) }
  await client.request('POST', '/v1/acl/logout', options).catch(() => undefined)
}

/** An HttpClient that sends the token from its login, unless a request specifies its own token. */
export class AutoLoginHttpClient extends HttpClient {
  readonly #token: TokenSource
  /** Bypasses wrappers of `request`, such as the controller's write fence. */
  readonly #direct: Pick<HttpClient, 'request' | 'decode'> = {
    request: (...args) => super.request(...args),
    decode: (...args) => this.decode(...args),
  }

  constructor(options: HttpClientOptions, login: LoginOptions) {
    const { bearerTokenFile: file } = login
    const tokenSource = new TokenSource(async () =>
      logIn(this.#direct, login, decodeFileText(readFileSync(file), file)),
    )
    super({ ...options, tokenSource })
    this.#token = tokenSource
  }

  /** Logs out on a best-effort basis, within `timeoutMs`. */
  async logout(timeoutMs: number): Promise<void> {
    const token = await this.#token.take()
    if (token !== undefined) await logOut(this.#direct, token, timeoutMs)
  }
}

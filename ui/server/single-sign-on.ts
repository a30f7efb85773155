/**
 * Single sign-on with the server's `oidc` auth methods. The tab leaves for the identity provider, and keeps the pending
 * login in its session storage, so that no link can log it in as somebody else.
 */
import { apiRequest, RequestError, setAclToken } from './request.ts'

const CALLBACK_PATH = '/ui/oidc/callback'
const PENDING_STORAGE_KEY = 'hanse-pending-login'
const TOKEN_STORAGE_KEY = 'hanse-single-sign-on-token'

export interface OidcMethod {
  readonly Name: string
  readonly DisplayName: string
}

interface PendingLogin {
  readonly AuthMethod: string
  readonly ClientNonce: string
  readonly State: string | null
  /** The page on which the login began. */
  readonly page: string
}

/** Sends no token, because the server would reject one that has expired. */
async function post<T>(path: string, body: object): Promise<T> {
  return (await apiRequest(path, { method: 'POST', body: JSON.stringify(body), secret: '' })).json()
}

export async function listOidcMethods(): Promise<readonly OidcMethod[]> {
  return (await apiRequest('/v1/internal/ui/oidc-auth-methods', { secret: '' })).json()
}

/** Sends the browser to the identity provider. @throws RequestError */
export async function beginSingleSignOn(AuthMethod: string): Promise<void> {
  const ClientNonce = crypto.getRandomValues(new Uint32Array(8)).join('-')
  const RedirectURI = location.origin + CALLBACK_PATH
  const { AuthURL } = await post<{ AuthURL: string }>('/v1/acl/oidc/auth-url', { AuthMethod, RedirectURI, ClientNonce })
  const State = new URL(AuthURL).searchParams.get('state')
  const pending: PendingLogin = { AuthMethod, ClientNonce, State, page: location.pathname + location.search }
  sessionStorage.setItem(PENDING_STORAGE_KEY, JSON.stringify(pending))
  location.assign(AuthURL)
}

/**
 * Completes the login if this page is the identity provider's redirect.
 *
 * @param replaceUrl - called first, which removes the authorization code from the browser's history
 * @throws Error with a message for the user
 */
export async function resumeSingleSignOn(replaceUrl: (path: string) => void): Promise<void> {
  if (location.pathname !== CALLBACK_PATH) return
  const query = new URLSearchParams(location.search)
  const pending: PendingLogin | null = JSON.parse(sessionStorage.getItem(PENDING_STORAGE_KEY) ?? 'null')
  sessionStorage.removeItem(PENDING_STORAGE_KEY)
  replaceUrl(pending?.page ?? '/ui/')
  if (!pending || pending.State !== query.get('state')) throw new Error('This login did not begin in this tab.')
  if (query.has('error')) {
    throw new Error(`The identity provider refused the login: ${query.get('error_description') ?? query.get('error')}`)
  }
  const { AuthMethod, ClientNonce, State } = pending
  const body = { AuthMethod, ClientNonce, State, Code: query.get('code') ?? '', Issuer: query.get('iss') ?? '' }
  const { SecretID } = await post<{ SecretID: string }>('/v1/acl/oidc/callback', body).catch((thrown: Error) => {
    if (!thrown.message.endsWith('Permission denied')) throw thrown
    throw new Error('Your account has no permissions here. An administrator can find the reason in the server’s log.')
  })
  // The user could no longer log out of the token that this one replaces.
  await deleteSingleSignOnToken().catch(() => {})
  sessionStorage.setItem(TOKEN_STORAGE_KEY, SecretID)
  setAclToken(SecretID)
}

/**
 * Deletes the token of this tab's single sign-on. A token that the user entered may be in use elsewhere, and stays.
 * @throws Error with a message for the user
 */
export async function deleteSingleSignOnToken(): Promise<void> {
  const secret = sessionStorage.getItem(TOKEN_STORAGE_KEY)
  if (secret === null) return
  sessionStorage.removeItem(TOKEN_STORAGE_KEY)
  await apiRequest('/v1/acl/logout', { method: 'POST', secret }).catch((thrown: Error) => {
    const isGone = thrown instanceof RequestError && [401, 403].includes(thrown.status)
    if (!isGone) throw new Error(`Failed to delete your token, which stays valid until it expires: ${thrown.message}`)
  })
}

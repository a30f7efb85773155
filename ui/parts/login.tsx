/**
 * Login and logout with an ACL token or through single sign-on. A token is verified with the server before it is stored.
 */
import { signal } from '@preact/signals'
import { useEffect, useRef, useState } from 'preact/hooks'
import { proxySession, serverInfo } from '../server/facts.ts'
import { useLiveQuery } from '../server/live.ts'
import { apiRequest, currentAclToken, RequestError, setAclToken } from '../server/request.ts'
import {
  beginSingleSignOn,
  deleteSingleSignOnToken,
  listOidcMethods,
  type OidcMethod,
  resumeSingleSignOn,
} from '../server/single-sign-on.ts'
import { currentRoute, replaceUrl } from './router.ts'

export const isLoginOpen = signal(false)
const problem = signal('')

/** The API route that returns the request's own token. */
export const TOKEN_SELF_PATH = '/v1/acl/token/self'

interface OwnToken {
  readonly AccessorID: string
  readonly Description: string
  readonly Local: boolean
  readonly LoginUser?: { readonly Subject: string; readonly Name?: string }
}

function showProblem(thrown: unknown): void {
  problem.value = (thrown as Error).message
  isLoginOpen.value = true
}

/** Completes a single sign-on, if the identity provider has just redirected the browser to this page. */
export const resumeLogin = (): Promise<void> => resumeSingleSignOn(replaceUrl).catch(showProblem)

function logOut(): void {
  setAclToken('')
  deleteSingleSignOnToken().catch(showProblem)
}

/** Shows the current login with a button to log in or out. With ACLs disabled there is no login. */
export function LoginStatus() {
  if (!serverInfo.accessControl) return <p class="soft">ACLs are disabled: everyone has full access.</p>
  if (proxySession) return <p class="soft">{proxySession}</p>
  if (currentAclToken.value === '') {
    return (
      <button type="button" onClick={() => (isLoginOpen.value = true)}>
        Log in
      </button>
    )
  }
  return <LoggedIn />
}

function LoggedIn() {
  const { value } = useLiveQuery<OwnToken>(TOKEN_SELF_PATH)
  const user = value?.LoginUser?.Name || value?.LoginUser?.Subject
  return (
    <div class="account">
      <span class="soft" title={value?.AccessorID}>
        <bdi>{user || value?.Description || value?.AccessorID || 'Logged in'}</bdi>
      </span>
      <button type="button" onClick={logOut}>
        Log out
      </button>
    </div>
  )
}

/** Warns that other datacenters may treat a local token as anonymous, because their lists then only look complete. */
export function LocalTokenBanner() {
  const { value } = useLiveQuery<OwnToken>(currentAclToken.value === '' ? undefined : TOKEN_SELF_PATH)
  const { datacenter, page, query } = currentRoute.value
  const isRemote = datacenter !== serverInfo.datacenter && page !== 'settings'
  if (!value?.Local || !(isRemote || query.get('in') === 'all')) return null
  return (
    <p class="banner" role="note">
      <span>
        Your token is local to <bdi>{serverInfo.datacenter}</bdi>. Other datacenters may treat you as anonymous, so this
        page may be incomplete. To see everything, open the UI of that datacenter’s own servers.
      </span>
    </p>
  )
}

/** The login dialog. */
export function LoginDialog() {
  const dialog = useRef<HTMLDialogElement>(null)
  const [methods, setMethods] = useState<readonly OidcMethod[]>([])
  useEffect(() => {
    if (isLoginOpen.value) dialog.current?.showModal()
    else dialog.current?.close()
    // If the list fails, the user can still log in with a token.
    if (isLoginOpen.value) listOidcMethods().then(setMethods, () => {})
    else problem.value = ''
  }, [isLoginOpen.value])

  const submit = async (event: SubmitEvent) => {
    event.preventDefault()
    const form = event.currentTarget as HTMLFormElement
    const secret = String(new FormData(form).get('token') ?? '').trim()
    try {
      await apiRequest(TOKEN_SELF_PATH, { secret })
      form.reset()
      setAclToken(secret)
      isLoginOpen.value = false
    } catch (thrown) {
      const isUnknown = thrown instanceof RequestError && thrown.status === 403
      problem.value = isUnknown ? 'The server does not recognize this token.' : (thrown as Error).message
    }
  }
  return (
    <dialog ref={dialog} aria-labelledby="login-title" onClose={() => (isLoginOpen.value = false)}>
      <form onSubmit={submit}>
        <h2 id="login-title">Log in</h2>
        {methods.map(({ Name, DisplayName }) => (
          <button key={Name} type="button" onClick={() => beginSingleSignOn(Name).catch(showProblem)}>
            Log in with <bdi>{DisplayName || Name}</bdi>
          </button>
        ))}
        <label>
          The SecretID of your token
          <input name="token" type="password" autocomplete="off" required autofocus aria-describedby="login-hint" />
        </label>
        <p class="soft" id="login-hint">
          The token is stored for this tab until you log out or close the tab.
        </p>
        {problem.value !== '' && (
          <p class="wrong" role="alert">
            {problem.value}
          </p>
        )}
        <footer>
          <button type="button" onClick={() => (isLoginOpen.value = false)}>
            Cancel
          </button>
          <button type="submit" class="main">
            Log in
          </button>
        </footer>
      </form>
    </dialog>
  )
}

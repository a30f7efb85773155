/**
 * Login and logout with an ACL token. The token is verified with the server before it is stored.
 */
import { signal } from '@preact/signals'
import { useEffect, useRef, useState } from 'preact/hooks'
import { serverInfo } from '../server/facts.ts'
import { useLiveQuery } from '../server/live.ts'
import { apiRequest, currentAclToken, RequestError, setAclToken } from '../server/request.ts'
import { currentRoute } from './router.ts'

export const isLoginOpen = signal(false)

/** The API route that returns the request's own token. */
export const TOKEN_SELF_PATH = '/v1/acl/token/self'

interface OwnToken {
  readonly AccessorID: string
  readonly Description: string
  readonly Local: boolean
}

/** Shows the current login with a button to log in or out. With ACLs disabled there is no login. */
export function LoginStatus() {
  if (!serverInfo.accessControl) return <p class="soft">ACLs are disabled: everyone has full access.</p>
  // The proxy of `hanse k8s ui` holds the token, and accepts no other.
  const { signedIn } = document.documentElement.dataset
  if (signedIn) return <p class="soft">{signedIn}</p>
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
  return (
    <div class="account">
      <span class="soft" title={value?.AccessorID}>
        <bdi>{value?.Description || value?.AccessorID || 'Logged in'}</bdi>
      </span>
      <button type="button" onClick={() => setAclToken('')}>
        Log out
      </button>
    </div>
  )
}

/** Warns that other datacenters treat a local token as anonymous, because their lists then look complete but may not be. */
export function LocalTokenBanner() {
  const { value } = useLiveQuery<OwnToken>(currentAclToken.value === '' ? undefined : TOKEN_SELF_PATH)
  const { datacenter, page, query } = currentRoute.value
  const isRemote = datacenter !== serverInfo.datacenter && page !== 'settings'
  if (!value?.Local || !(isRemote || query.get('in') === 'all')) return null
  return (
    <p class="banner" role="note">
      <span>
        Your token is local to <bdi>{serverInfo.datacenter}</bdi>. Other datacenters treat you as anonymous, so this
        page may be incomplete. To see everything, open the UI of that datacenter’s own servers.
      </span>
    </p>
  )
}

/** The login dialog. */
export function LoginDialog() {
  const dialog = useRef<HTMLDialogElement>(null)
  const [problem, setProblem] = useState('')
  useEffect(() => {
    if (isLoginOpen.value) dialog.current?.showModal()
    else dialog.current?.close()
  }, [isLoginOpen.value])

  const submit = async (event: SubmitEvent) => {
    event.preventDefault()
    const form = event.currentTarget as HTMLFormElement
    const secret = String(new FormData(form).get('token') ?? '').trim()
    try {
      await apiRequest(TOKEN_SELF_PATH, { secret })
      form.reset()
      setProblem('')
      setAclToken(secret)
      isLoginOpen.value = false
    } catch (thrown) {
      const isUnknown = thrown instanceof RequestError && thrown.status === 403
      setProblem(isUnknown ? 'The server does not recognize this token.' : (thrown as Error).message)
    }
  }
  return (
    <dialog ref={dialog} aria-labelledby="login-title" onClose={() => (isLoginOpen.value = false)}>
      <form onSubmit={submit}>
        <h2 id="login-title">Log in</h2>
        <label>
          The SecretID of your token
          <input name="token" type="password" autocomplete="off" required autofocus aria-describedby="login-hint" />
        </label>
        <p class="soft" id="login-hint">
          The token is stored for this tab until you log out or close the tab.
        </p>
        {problem !== '' && (
          <p class="wrong" role="alert">
            {problem}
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

/**
 * Checks the user's ACL permissions up front, before they fill in a form.
 */
import { useEffect, useRef, useState } from 'preact/hooks'
import { serverInfo } from '../server/facts.ts'
import { apiPath, apiRequest, currentAclToken, RequestError } from '../server/request.ts'

/** Debounce for permission checks while the user types a name. */
const DEBOUNCE_MS = 300

/** An ACL permission and, for named resources, the name that it applies to. */
export interface PermissionCheck {
  readonly datacenter: string
  /** The permission as "resource:access", for example "key:write". "write-any" takes `on` as a prefix of names. */
  readonly right: string
  readonly on?: string
}

/** Returns whether the user's token has a permission. It is assumed until the server, which enforces it, responds. */
export const usePermission = (check: PermissionCheck): boolean => useAuthorization(check) ?? true

/** Returns whether to show the button that starts an action. It appears only after the server's response. */
export const useOffer = (check: PermissionCheck): boolean => useAuthorization(check) ?? !serverInfo.accessControl

function useAuthorization({ datacenter, right, on = '' }: PermissionCheck): boolean | undefined {
  const [isAllowed, setAllowed] = useState<boolean>()
  const hasChecked = useRef(false)
  const secret = currentAclToken.value
  useEffect(() => {
    if (!serverInfo.accessControl) return
    const stop = new AbortController()
    const [Resource, Access] = right.split(':')
    const check = async () => {
      const body = JSON.stringify([{ Resource, Access, Segment: on }])
      const path = apiPath(datacenter, '/v1/internal/acl/authorize')
      try {
        const results = await (await apiRequest(path, { method: 'POST', body, signal: stop.signal })).json()
        if (!stop.signal.aborted) setAllowed(results[0]?.Allow !== false)
      } catch (thrown) {
        // If the server is unreachable, assume that the action is allowed, since the server can still deny it later. A
        // 403 means that the token is unknown, so nothing is allowed.
        if (!stop.signal.aborted) setAllowed(!(thrown instanceof RequestError && thrown.status === 403))
      }
    }
    const timer = setTimeout(check, hasChecked.current ? DEBOUNCE_MS : 0)
    hasChecked.current = true
    return () => {
      clearTimeout(timer)
      stop.abort()
    }
  }, [secret, datacenter, right, on])
  return isAllowed
}

/** A banner that shows which permission is needed to edit the page's object. */
export function MissingPermissionBanner({ right, on = '' }: Omit<PermissionCheck, 'datacenter'>) {
  return (
    <p class="banner">
      <span>
        Your token cannot change this: it lacks <code>{right}</code>
        {on !== '' && (
          <>
            {' '}
            on <bdi>{on}</bdi>
          </>
        )}
        .
      </span>
    </p>
  )
}

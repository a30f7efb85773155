/**
 * The token of a renewal: a login that a server makes for a pod whose first token is lost. The pod's Envoy keeps
 * presenting the lost token, so every reconnection is a renewal. All renewals of a pod therefore share one token.
 */
import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import type { ACLToken } from '#codec'
import type { LoginIdentity } from './bindings.ts'
import { aclError } from './errors.ts'
import { isExpired } from './resolve.ts'
import type { StoredObjects } from './stored-objects.ts'

/** Login meta key that marks a renewal. */
export const RENEWAL_LOGIN_META = 'hanse-renewal'

type Meta = Readonly<Record<string, string>> | null

/** Returns a renewal's meta. It names the verified pod, so that the controller deletes the token with the pod. */
export const renewalMeta = (meta: Meta, { pod }: LoginIdentity): Meta =>
  pod === undefined ? meta : { ...meta, pod: `${pod.Namespace}/${pod.Name}`, uid: pod.UID }

/**
 * Returns the token of the pod's earlier renewal if it is valid and has the same permissions. Otherwise returns the new
 * token, under the accessor ID that makes it replace the earlier one.
 *
 * @throws HanseError LOGIN_INVALID unless the identity is a Kubernetes ServiceAccount
 */
export function renewedToken(
  fresh: ACLToken,
  { variables, pod }: LoginIdentity,
  { stored, wallMs }: { readonly stored: Pick<StoredObjects, 'tokenByAccessor'>; readonly wallMs: number },
): ACLToken {
  if (!variables.has('serviceaccount.uid')) {
    throw aclError('LOGIN_INVALID', { problem: 'only a login with a kubernetes auth method can be renewed' })
  }
  // A token from a Secret names no pod. The description, which has the login's meta, tells such pods apart.
  const account = ['namespace', 'uid'].map((name) => variables.get(`serviceaccount.${name}`))
  const owner = JSON.stringify([fresh.AuthMethod, account, pod === undefined ? [fresh.Description] : pod.UID])
  const hex = createHash('sha256').update(owner).digest('hex')
  const AccessorID = hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*$/, '$1-$2-$3-$4-$5')
  const earlier = stored.tokenByAccessor(AccessorID)
  const content = ({ AuthMethod, Hash, KubernetesPod }: ACLToken) => [AuthMethod, Hash, KubernetesPod]
  const isUsable =
    earlier !== undefined && !isExpired(earlier, wallMs) && isDeepStrictEqual(content(earlier), content(fresh))
  return isUsable ? earlier : { ...fresh, AccessorID }
}

/**
 * Chooses the ACL token for a renewal login, which a server performs on behalf of a pod whose original token is lost.
 * The pod's Envoy keeps presenting the lost token, so every reconnection causes another renewal login. To avoid
 * creating a token each time, all renewals for a pod share one token.
 */
import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import type { ACLToken } from '#codec'
import type { LoginIdentity } from './bindings.ts'
import { aclError } from './errors.ts'
import { isTokenExpired } from './resolve.ts'
import type { AclObjectLookup } from './stored-objects.ts'

/** Login meta key that marks a renewal. */
export const TOKEN_RENEWAL_META_KEY = 'hanse-renewal'

type Meta = Readonly<Record<string, string>> | null

/**
 * Adds the verified pod's name and UID to the meta of a renewal login, so that the controller deletes the token when
 * the pod is deleted.
 */
export const addPodToRenewalMeta = (meta: Meta, { pod }: LoginIdentity): Meta =>
  pod === undefined ? meta : { ...meta, pod: `${pod.Namespace}/${pod.Name}`, uid: pod.UID }

/**
 * Reuses the token from the pod's previous renewal login if that token has not expired and has the same permissions as
 * `fresh`. Otherwise returns `fresh` with an accessor ID derived from the pod, so that storing it overwrites the
 * previous token.
 *
 * @throws HanseError LOGIN_INVALID unless the identity is a Kubernetes ServiceAccount
 */
export function chooseRenewalToken(
  fresh: ACLToken,
  { variables, pod }: LoginIdentity,
  { stored, wallMs }: { readonly stored: Pick<AclObjectLookup, 'tokenByAccessor'>; readonly wallMs: number },
): ACLToken {
  if (!variables.has('serviceaccount.uid')) {
    throw aclError('LOGIN_INVALID', { problem: 'only a login with a kubernetes auth method can be renewed' })
  }
  // A ServiceAccount token that is stored in a Secret does not identify a pod. Pods that use such a token are
  // distinguished by the ACL token's description, which contains the login meta.
  const account = ['namespace', 'uid'].map((name) => variables.get(`serviceaccount.${name}`))
  const owner = JSON.stringify([fresh.AuthMethod, account, pod === undefined ? [fresh.Description] : pod.UID])
  const hex = createHash('sha256').update(owner).digest('hex')
  const AccessorID = hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*$/, '$1-$2-$3-$4-$5')
  const earlier = stored.tokenByAccessor(AccessorID)
  const content = ({ AuthMethod, Hash, KubernetesPod }: ACLToken) => [AuthMethod, Hash, KubernetesPod]
  const isUsable =
    earlier !== undefined && !isTokenExpired(earlier, wallMs) && isDeepStrictEqual(content(earlier), content(fresh))
  return isUsable ? earlier : { ...fresh, AccessorID }
}

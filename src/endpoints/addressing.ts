/**
 * Extracts the RPC service, ACL token and target datacenter from a request, and classifies the errors that other
 * datacenters return.
 */
import type { DatacenterField, Scope } from './operation.ts'
import type { Facts } from './rights.ts'

/** The fields of an operation that determine which token authorizes a request. */
export interface Judged<A> {
  bearer?(args: A): string
  readonly anyone?: string
}

/**
 * Returns the token that authorizes a request. Unauthenticated operations ignore the token, even an invalid one, unless
 * they define `bearer`.
 */
export function judgedBy<A extends object>({ bearer, anyone }: Judged<A>, args: A): string {
  if (bearer !== undefined) return bearer(args)
  return anyone === undefined ? tokenOf(args) : ''
}

/** The fields of an operation that determine which datacenter executes a request. */
export interface Routed<A> {
  readonly scope: Scope
  readonly route?: DatacenterField<A>
  inPrimary?(args: A, facts: Facts): boolean
}

const NOT_FOUND_THERE =
  /Cannot find \w[\w ]* to delete|^[^"]*Requested [\w ]+ does not exist: ACL not found|Intention not found$|Query not found$/

const CHANGED_THERE = /^(?:rpc error making call: )*Cannot write .* over index \d+: /s

type RemoteCode = 'REMOTE_ERROR' | 'REMOTE_CHANGED' | 'REMOTE_REFUSED' | 'REMOTE_NOT_FOUND' | 'REMOTE_LOGGED_OUT'

/**
 * Maps another datacenter's error text to an error code, because ACL and not-found errors have their own HTTP statuses.
 */
export function remoteCode(text: string): RemoteCode {
  if (text.endsWith('Supplied token does not exist')) return 'REMOTE_LOGGED_OUT'
  if (NOT_FOUND_THERE.test(text)) return 'REMOTE_NOT_FOUND'
  if (CHANGED_THERE.test(text)) return 'REMOTE_CHANGED'
  return /Permission denied|ACL not found/.test(text) ? 'REMOTE_REFUSED' : 'REMOTE_ERROR'
}

export function tokenOf(args: object): string {
  return 'Token' in args && typeof args.Token === 'string' ? args.Token : ''
}

/** Returns whether the request looks up a token by its secret, which only the token's holder knows. */
export function namesTokenBySecret(args: object): args is { readonly TokenID: string } {
  const isBySecret = 'TokenIDType' in args && args.TokenIDType === 'secret'
  return isBySecret && 'TokenID' in args && typeof args.TokenID === 'string'
}

/** Sets `Token` in arguments that have an empty `Token` field. */
export function withToken<A extends object>(args: A, token: string | undefined): A {
  return token && 'Token' in args && args.Token === '' ? { ...args, Token: token } : args
}

export function datacenterOf(args: object): string {
  return 'Datacenter' in args && typeof args.Datacenter === 'string' ? args.Datacenter : ''
}

/** `Catalog.ListNodes` → `Catalog`. */
export function serviceOf(method: string): string {
  return method.slice(0, Math.max(0, method.lastIndexOf('.')))
}

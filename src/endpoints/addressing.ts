/**
 * Extracts the RPC service, ACL token and target datacenter from a request, and classifies the errors that other
 * datacenters return.
 */
import type { DatacenterField, Scope } from './operation.ts'
import type { AuthorizationContext } from './permissions.ts'

/** The fields of an operation that determine which token authorizes a request. */
export interface TokenSelector<A> {
  bearer?(args: A): string
  readonly publicReason?: string
}

/**
 * Returns the token that authorizes a request. Unauthenticated operations ignore the token, even an invalid one, unless
 * they define `bearer`.
 */
export function authorizingToken<A extends object>({ bearer, publicReason }: TokenSelector<A>, args: A): string {
  if (bearer !== undefined) return bearer(args)
  return publicReason === undefined ? tokenOf(args) : ''
}

/** The fields of an operation that determine which datacenter executes a request. */
export interface RoutingFields<A> {
  readonly scope: Scope
  readonly route?: DatacenterField<A>
  inPrimary?(args: A, facts: AuthorizationContext): boolean
}

const REMOTE_NOT_FOUND_PATTERN =
  /Cannot find \w[\w ]* to delete|^[^"]*Requested [\w ]+ does not exist: ACL not found|Intention not found$|Query not found$/

const REMOTE_CONFLICT_PATTERN = /^(?:rpc error making call: )*Cannot write .* over index \d+: /s

type RemoteCode = 'REMOTE_ERROR' | 'REMOTE_CHANGED' | 'REMOTE_REFUSED' | 'REMOTE_NOT_FOUND' | 'REMOTE_LOGGED_OUT'

/**
 * Maps another datacenter's error text to an error code, because ACL and not-found errors have their own HTTP statuses.
 */
export function remoteErrorCode(text: string): RemoteCode {
  if (text.endsWith('Supplied token does not exist')) return 'REMOTE_LOGGED_OUT'
  if (REMOTE_NOT_FOUND_PATTERN.test(text)) return 'REMOTE_NOT_FOUND'
  if (REMOTE_CONFLICT_PATTERN.test(text)) return 'REMOTE_CHANGED'
  return /Permission denied|ACL not found/.test(text) ? 'REMOTE_REFUSED' : 'REMOTE_ERROR'
}

export function tokenOf(args: object): string {
  return 'Token' in args && typeof args.Token === 'string' ? args.Token : ''
}

/** Returns whether the request looks up a token by its secret, which only the token's holder knows. */
export function isLookupBySecret(args: object): args is { readonly TokenID: string } {
  const isBySecret = 'TokenIDType' in args && args.TokenIDType === 'secret'
  return isBySecret && 'TokenID' in args && typeof args.TokenID === 'string'
}

/** Fills in the `Token` field of the RPC arguments, if they have that field and it is empty. */
export function withToken<A extends object>(args: A, token: string | undefined): A {
  return token && 'Token' in args && args.Token === '' ? { ...args, Token: token } : args
}

export function datacenterOf(args: object): string {
  return 'Datacenter' in args && typeof args.Datacenter === 'string' ? args.Datacenter : ''
}

/** Returns the RPC service of a method name: `Catalog.ListNodes` → `Catalog`. */
export function rpcServiceName(method: string): string {
  return method.slice(0, Math.max(0, method.lastIndexOf('.')))
}

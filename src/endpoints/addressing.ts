/**
 * Extracts the RPC service, ACL token and target datacenter from a request, and classifies the errors that other
 * datacenters return.
 */
import { isAclNotFound } from '#base'
import type { DatacenterFieldAccessors, OperationScope } from './operation.ts'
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
export function selectRequestToken<A extends object>({ bearer, publicReason }: TokenSelector<A>, args: A): string {
  if (bearer !== undefined) return bearer(args)
  return publicReason === undefined ? tokenFromArgs(args) : ''
}

/** The fields of an operation that determine which datacenter executes a request. */
export interface DatacenterRoutingFields<A> {
  readonly scope: OperationScope
  readonly route?: DatacenterFieldAccessors<A>
  inPrimary?(args: A, facts: AuthorizationContext): boolean
  isPerDatacenter?(args: A): boolean
}

/** Returns the scope of one request. */
export const scopeOf = <A>(operation: DatacenterRoutingFields<A>, args: A): OperationScope =>
  operation.isPerDatacenter?.(args) ? 'datacenter' : operation.scope

const REMOTE_NOT_FOUND_PATTERN =
  /Cannot find \w[\w ]{0,64} to delete|^[^"]*Requested [\w ]{1,64} does not exist: ACL not found|Intention not found$|Query not found$/

const REMOTE_CONFLICT_PATTERN = /^(?:rpc error making call: )*Cannot write .* over index \d+: /s

type RemoteCode = 'REMOTE_ERROR' | 'REMOTE_CHANGED' | 'REMOTE_REFUSED' | 'REMOTE_NOT_FOUND' | 'REMOTE_LOGGED_OUT'

/**
 * Maps another datacenter's error text to an error code, because ACL and not-found errors have their own HTTP statuses.
 */
export function classifyRemoteError(text: string): RemoteCode {
  if (text.endsWith('Supplied token does not exist')) return 'REMOTE_LOGGED_OUT'
  if (REMOTE_NOT_FOUND_PATTERN.test(text)) return 'REMOTE_NOT_FOUND'
  if (REMOTE_CONFLICT_PATTERN.test(text)) return 'REMOTE_CHANGED'
  return text.includes('Permission denied') || isAclNotFound(text) ? 'REMOTE_REFUSED' : 'REMOTE_ERROR'
}

export function tokenFromArgs(args: object): string {
  return 'Token' in args && typeof args.Token === 'string' ? args.Token : ''
}

/** Returns whether the request looks up a token by its secret, which only the token's holder knows. */
export function isTokenLookupBySecret(args: object): args is { readonly TokenID: string } {
  const isBySecret = 'TokenIDType' in args && args.TokenIDType === 'secret'
  return isBySecret && 'TokenID' in args && typeof args.TokenID === 'string'
}

/** Fills in the `Token` field of the RPC arguments, if they have that field and it is empty. */
export function withFallbackToken<A extends object>(args: A, token: string | undefined): A {
  return token && 'Token' in args && args.Token === '' ? { ...args, Token: token } : args
}

export function datacenterFromArgs(args: object): string {
  return 'Datacenter' in args && typeof args.Datacenter === 'string' ? args.Datacenter : ''
}

/** Returns the RPC service of a method name: `Catalog.ListNodes` → `Catalog`. */
export function rpcServiceName(method: string): string {
  return method.slice(0, Math.max(0, method.lastIndexOf('.')))
}

/** Explains that another datacenter treats a local token as anonymous. */
export const describeLocalToken = (here: string, datacenter: string): string =>
  `this token is local to "${here}": "${datacenter}" does not know it and treats the request as anonymous`

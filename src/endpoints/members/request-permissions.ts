/**
 * Resolves the permissions of a request from its token. For a request from another datacenter, the permissions also
 * depend on which datacenter sent it.
 */
import { foldCase } from '#base'
import { selectRequestToken, type TokenSelector } from '../addressing.ts'
import type { CallOptions } from '../endpoints-options.ts'
import { type AclPermissions, ALL_PERMISSIONS } from '../permissions.ts'
import type { TokenResolver } from '../token-resolver.ts'
import type { MemberAccessControl } from './member-access.ts'

type NamedOperation<A> = TokenSelector<A> & { readonly name: string }
type Caller = Pick<CallOptions, 'internal' | 'remoteAddress' | 'callerDatacenter'>

export class RequestPermissionResolver {
  readonly #tokens: TokenResolver
  readonly #members: MemberAccessControl
  readonly #datacenter: string

  constructor(tokens: TokenResolver, members: MemberAccessControl, datacenter: string) {
    this.#tokens = tokens
    this.#members = members
    this.#datacenter = foldCase(datacenter)
  }

  /** Resolves a request's permissions. @throws HanseError ACL_NOT_FOUND */
  resolve<A extends object>(
    operation: NamedOperation<A>,
    args: A,
    from: Caller,
  ): AclPermissions | Promise<AclPermissions> {
    if (from.internal) return ALL_PERMISSIONS
    const token = selectRequestToken(operation, args)
    const caller = this.#remote(from.callerDatacenter)
    if (caller === undefined) return this.#tokens.resolve(token, from.remoteAddress)
    const credential = this.#members.credentialPermissions(operation.name, token, caller)
    if (credential !== undefined) return credential
    const ofCaller = (permissions: AclPermissions) => this.#members.tokenPermissions(permissions, caller)
    const known = this.#tokens.resolve(token, from.remoteAddress)
    return known instanceof Promise ? known.then(ofCaller) : ofCaller(known)
  }

  /** Returns the permissions of a local client's request, or undefined if the primary must resolve the token. */
  resolveLocally<A extends object>(operation: NamedOperation<A>, args: A): AclPermissions | undefined {
    return this.#tokens.resolveLocally(selectRequestToken(operation, args))
  }

  /** Whether a request still has these permissions, as far as is known locally. */
  isCurrent(operation: string, token: string, from: string | undefined, permissions: AclPermissions): boolean {
    const caller = this.#remote(from)
    if (caller === undefined) return this.#tokens.isCurrent(token, permissions)
    try {
      const credential = this.#members.credentialPermissions(operation, token, caller)
      if (credential !== undefined) return credential.key === permissions.key
      const known = this.#tokens.resolveLocally(token)
      return known !== undefined && this.#members.tokenPermissions(known, caller).key === permissions.key
    } catch {
      return false
    }
  }

  /**
   * Calls back once when a request's permissions may have changed.
   * @returns a function that cancels the subscription
   */
  onChange(token: string, permissions: AclPermissions, callback: () => void): () => void {
    return permissions.member === undefined ? this.#tokens.onChange(token, callback) : this.#members.onChange(callback)
  }

  #remote(callerDatacenter: string | undefined): string | undefined {
    return callerDatacenter === this.#datacenter ? undefined : callerDatacenter
  }
}

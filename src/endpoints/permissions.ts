/**
 * The resolved ACL permissions of a token, which the dispatcher computes and operations check.
 */
import { type Authorizer, aclError, allowAllAuthorizer } from '#acl'
import type { ACLLoginUser } from '#codec'
import type { ReadTx, Watch } from '#state'
import type { AclSettingsAndTokens } from './acl-settings.ts'

/** Reads the current state, for ACL checks that depend on the requested object. */
export type StateReader = <T>(query: (tx: ReadTx) => T) => T

/** The inputs of an ACL or routing decision other than the arguments and permissions. */
export interface AuthorizationContext {
  readonly readState: StateReader
  readonly acl: AclSettingsAndTokens
}

/** Marks the caller as a server in another datacenter that must not receive token secrets. */
interface RestrictedCaller {
  /** The server's datacenter, if the server has presented its member credential. */
  readonly member?: string
}

/** A token's identity and authorizer. */
export class AclPermissions {
  /** The token's accessor ID; empty for the server's internal calls and when ACLs are disabled. */
  readonly accessor: string
  readonly allows: Authorizer
  /** Identifies the token's set of ACL rules. Tokens with the same key can share cached results. */
  readonly key: string
  /** Whether the client may be told that results were filtered by ACLs. */
  readonly authenticated: boolean
  /**
   * Fires when a record that the permissions derive from changes. Undefined if those records are not stored locally or
   * ACLs do not apply.
   */
  readonly preconditions: Watch | undefined
  /** The calling datacenter, if it authenticated with both its member credential and its server certificate. */
  readonly member: string | undefined
  /** Whether token secrets are redacted from replies, even if the caller has `acl:write`. */
  readonly withholdsSecrets: boolean
  /** Who logged in to get the token. */
  readonly user: ACLLoginUser | undefined

  constructor(
    accessor: string,
    allows: Authorizer,
    key: string,
    authenticated: boolean,
    preconditions?: Watch,
    caller?: RestrictedCaller,
    user?: ACLLoginUser,
  ) {
    this.user = user
    this.member = caller?.member
    this.withholdsSecrets = caller !== undefined
    this.accessor = accessor
    this.allows = allows
    this.key = key
    this.authenticated = authenticated
    this.preconditions = preconditions
  }

  /**
   * Throws unless `granted` is true.
   *
   * @param permission - the permission as shown in messages, such as `service:write`
   * @param resource - the resource name; empty if the permission has none
   * @throws HanseError PERMISSION_DENIED
   */
  need(granted: boolean, permission: string, resource = ''): void {
    if (!granted) throw aclError('PERMISSION_DENIED', { accessor: this.accessor, permission, resource })
  }

  /** Refuses a token that is limited to the catalog. @throws HanseError PERMISSION_REFUSED */
  needMoreThanCatalog(): void {
    if (!this.allows.isCatalogOnly) return
    const token = this.authenticated ? `token with AccessorID '${this.accessor}'` : 'anonymous token'
    const reason = `${token} may read the catalog, but no config entries or intentions of others: send a token that has a policy`
    throw aclError('PERMISSION_REFUSED', { reason })
  }

  /** Requires `serviceConfigRead()`. @throws HanseError PERMISSION_DENIED, PERMISSION_REFUSED */
  needServiceConfig(service: string): void {
    this.need(this.allows.serviceRead(service), 'service:read', service)
    if (!this.allows.serviceConfigRead(service)) this.needMoreThanCatalog()
  }
}

/**
 * The part of `AclPermissions` that is identical for all tokens with the same rules. Cached results may depend only on
 * this part.
 */
export type TokenAgnosticPermissions = Pick<AclPermissions, 'allows'> &
  Partial<Pick<AclPermissions, 'member' | 'withholdsSecrets'>>

/** Full permissions, for the server's internal calls and when ACLs are disabled. */
export const ALL_PERMISSIONS = new AclPermissions('', allowAllAuthorizer, '', false)

/** A reply after ACL filtering. */
export interface AclFilteredReply<R> {
  readonly reply: R
  /** Whether ACL filtering removed anything from the reply. */
  readonly filtered: boolean
}

/** Returns the visible items and whether any were removed. A null list stays null. */
export function filterVisibleItems<T>(
  items: readonly T[] | null,
  visible: (item: T) => boolean,
): { readonly items: readonly T[] | null; readonly filtered: boolean } {
  if (items === null) return { items, filtered: false }
  const kept = items.filter(visible)
  return kept.length === items.length ? { items, filtered: false } : { items: kept, filtered: true }
}

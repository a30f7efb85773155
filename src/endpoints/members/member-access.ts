/**
 * Access control for RPC calls between datacenters, based on the federation's trust record (the list of member
 * datacenters). Decides which operations a member datacenter may call, which permissions its credential grants, and
 * which secrets it may receive.
 */
import {
  ANONYMOUS_SECRET,
  aclError,
  createTokenAssertion,
  HIDDEN_SECRET,
  parseTokenAssertion,
  tokenAssertionExpiry,
} from '#acl'
import { type Clock, credentialHash, foldCase } from '#base'
import { findActiveFederationMember, isVaultRoot } from '#ca'
import type { State } from '#state'
import { AclPermissions } from '../permissions.ts'
import {
  isCallableByInvitedDatacenter,
  isMemberCredentialWrite,
  memberCredentialAuthorizer,
} from './member-allowlist.ts'
import { MEMBER_CREDENTIAL_SECRET_NAME } from './member-secrets.ts'

/** Maximum cached token assertions. Signing takes too long to repeat for every forwarded call. */
const MAX_CACHED_ASSERTIONS = 4096

/**
 * The request fields, across all operations, that can carry a token secret in addition to the request's own `Token`.
 */
interface EmbeddedSecrets {
  readonly Query?: { readonly Token?: string } | null
  readonly ACLToken?: { readonly SecretID: string; readonly Local: boolean }
  readonly PrimaryToken?: string
  readonly BootstrapSecret?: string
}

export interface MemberAccessOptions {
  readonly state: Pick<State, 'read'>
  readonly clock: Clock
  /**
   * The local and primary datacenter names. Do not cache `primaryDatacenter`: it changes when a secondary is promoted.
   */
  readonly site: { readonly datacenter: string; readonly primaryDatacenter: string }
}

export class MemberAccessControl {
  readonly #options: MemberAccessOptions
  readonly #assertions = new Map<string, string>()
  #assertionsExpireWallMs = 0

  constructor(options: MemberAccessOptions) {
    this.#options = options
  }

  /**
   * Whether a datacenter is subject to the restrictions for datacenters that joined by invitation. Once the federation
   * uses invitations, any datacenter that is not a known active member is restricted too, because this server's copy of
   * the trust record may be out of date.
   */
  isRestricted(datacenter: string | undefined): boolean {
    const { state, site } = this.#options
    if (datacenter === undefined) return false
    if ([site.datacenter, site.primaryDatacenter].some((name) => foldCase(name) === foldCase(datacenter))) return false
    return state.read((tx) => {
      const trust = tx.federationTrust()
      const member = findActiveFederationMember(trust, datacenter)
      if (member !== undefined) return member.JoinedBy === 'invitation'
      // `IssuerBinding` is set when the first invitation is issued, so it shows that invitations are in use even before
      // the invited datacenter appears in `Members`. Vault sets it too, but an invitation also creates a server CA.
      const isOnlyForVault =
        tx.caRoots()?.Roots?.some((root) => root.Active && isVaultRoot(root)) &&
        !trust?.ServerCAs?.length &&
        trust?.Members?.every(({ Status }) => Status === 'active')
      const hasInvited =
        (trust?.IssuerBinding && !isOnlyForVault) || trust?.Members?.some(({ JoinedBy }) => JoinedBy === 'invitation')
      return Boolean(hasInvited) || tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME) !== undefined
    }).value
  }

  /**
   * Rejects a call from a datacenter that joined by invitation, unless the operation is on the allowlist. Also rejects
   * any such call that would have to be forwarded, because the next datacenter would see this datacenter as the caller.
   *
   * @param target - the datacenter that the call would be forwarded to
   * @throws HanseError PERMISSION_REFUSED
   */
  admit(operation: string, args: object, caller: string | undefined, target: string | undefined): void {
    if (!this.isRestricted(caller)) return
    const { datacenter, primaryDatacenter } = this.#options.site
    // A secondary stores one config entry of its own, its exports, which no other datacenter may change.
    const writesSecondary = datacenter !== primaryDatacenter && isMemberCredentialWrite(operation)
    if (target === undefined && !writesSecondary && isCallableByInvitedDatacenter(operation, args)) return
    const what = target === undefined ? operation : `${operation} for "${target}"`
    const reason = `"${caller}" joined by invitation, so its servers may not call ${what} in "${datacenter}". Send the request directly to a server of "${target ?? datacenter}"`
    throw aclError('PERMISSION_REFUSED', { reason })
  }

  /** Returns the permissions of a member credential, or undefined if the token is not the caller's credential. */
  credentialPermissions(operation: string, token: string, caller: string): AclPermissions | undefined {
    if (token === '') return undefined
    const member = this.#options.state.read((tx) => findActiveFederationMember(tx.federationTrust(), caller)).value
    if (!member?.CredentialHashes?.includes(credentialHash(token))) return undefined
    const { Datacenter: datacenter } = member
    const key = `member ${datacenter} ${operation}`
    return new AclPermissions(`member:${datacenter}`, memberCredentialAuthorizer(operation), key, true, undefined, {
      member: datacenter,
    })
  }

  /**
   * Adjusts a token's permissions for the datacenter that forwarded the request. If that datacenter is restricted,
   * responses withhold token secrets.
   */
  tokenPermissions(permissions: AclPermissions, caller: string): AclPermissions {
    if (!this.isRestricted(caller)) return permissions
    const { accessor, allows, key, authenticated, preconditions, user } = permissions
    return new AclPermissions(accessor, allows, `${key}!`, authenticated, preconditions, {}, user)
  }

  /** Calls back once when the trust record changes. @returns a function that cancels the subscription */
  onChange(callback: () => void): () => void {
    return this.#options.state.read((tx) => tx.federationTrust()).watch.onFire(callback)
  }

  /**
   * Refuses to forward a request to a datacenter that joined by invitation if a field other than `Token` contains a
   * token secret.
   * @throws PERMISSION_REFUSED
   */
  rejectEmbeddedSecrets({ Query, ACLToken, PrimaryToken, BootstrapSecret }: EmbeddedSecrets, datacenter: string): void {
    const secrets = [Query?.Token, ACLToken?.Local ? '' : ACLToken?.SecretID, PrimaryToken, BootstrapSecret]
    if (secrets.every((secret) => !secret || secret === HIDDEN_SECRET) || !this.isRestricted(datacenter)) return
    const reason = `cannot forward a request with a token in its body to "${datacenter}", because a datacenter that joined by invitation must not learn global tokens. If the token is local to "${datacenter}", send the request to a server of "${datacenter}"`
    throw aclError('PERMISSION_REFUSED', { reason })
  }

  /**
   * Returns the credential to forward for a token: a signed assertion if the target datacenter joined by invitation,
   * otherwise the token itself.
   */
  tokenOrAssertionFor(token: string, datacenter: string): string {
    if (token === '' || token === ANONYMOUS_SECRET || !this.isRestricted(datacenter)) return token
    if (parseTokenAssertion(token) !== undefined) return token
    const wallMs = this.#options.clock.wallMs()
    if (
      this.#assertionsExpireWallMs !== tokenAssertionExpiry(wallMs) ||
      this.#assertions.size >= MAX_CACHED_ASSERTIONS
    ) {
      this.#assertions.clear()
      this.#assertionsExpireWallMs = tokenAssertionExpiry(wallMs)
    }
    const key = `${datacenter} ${credentialHash(token)}`
    const assertion = this.#assertions.get(key) ?? createTokenAssertion(token, datacenter, wallMs)
    this.#assertions.set(key, assertion)
    return assertion
  }
}

/**
 * Applies the trust record to RPC calls between datacenters: what a member may call, what its credential grants, and
 * which secrets it may receive.
 */
import { ANONYMOUS_SECRET, aclError, assertionExpiry, assertToken, HIDDEN_SECRET, parseAssertion } from '#acl'
import { type Clock, credentialHash, foldCase } from '#base'
import { activeMember } from '#ca'
import type { State } from '#state'
import { AclPermissions } from '../permissions.ts'
import { credentialRights, isOpenToInvitedMembers } from './member-rights.ts'
import { MEMBER_CREDENTIAL } from './member-secrets.ts'

/** Maximum cached assertions. Signing takes too long to repeat for every forwarded call. */
const MAX_CACHED_ASSERTIONS = 4096

/** The arguments of all operations that contain a token, other than the one that authorizes the request. */
interface EmbeddedSecrets {
  readonly Query?: { readonly Token?: string } | null
  readonly ACLToken?: { readonly SecretID: string; readonly Local: boolean }
  readonly PrimaryToken?: string
  readonly BootstrapSecret?: string
}

export interface MemberAccessOptions {
  readonly state: Pick<State, 'read'>
  readonly clock: Clock
  /** The primary is read at each use, because a promotion changes it. */
  readonly site: { readonly datacenter: string; readonly primaryDatacenter: string }
}

export class MemberAccess {
  readonly #options: MemberAccessOptions
  readonly #assertions = new Map<string, string>()
  #assertionsExpireWallMs = 0

  constructor(options: MemberAccessOptions) {
    this.#options = options
  }

  /**
   * Whether a datacenter must be treated as an invited member. Once the federation uses invitations, so is every
   * datacenter that is not known to be an active member: this server's copy of the trust record may be out of date.
   */
  isRestricted(datacenter: string | undefined): boolean {
    const { state, site } = this.#options
    if (datacenter === undefined) return false
    if ([site.datacenter, site.primaryDatacenter].some((name) => foldCase(name) === foldCase(datacenter))) return false
    return state.read((tx) => {
      const trust = tx.federationTrust()
      const member = activeMember(trust, datacenter)
      if (member !== undefined) return member.JoinedBy === 'invitation'
      // The first invitation starts the issuer binding, so this is known before the invited datacenter appears.
      const hasInvited = trust?.IssuerBinding || trust?.Members?.some(({ JoinedBy }) => JoinedBy === 'invitation')
      return Boolean(hasInvited) || tx.trustSecrets.get(MEMBER_CREDENTIAL) !== undefined
    }).value
  }

  /**
   * Rejects a call that an invited member may not make. Such a member's calls are never passed on either, because the
   * next datacenter would take them for this datacenter's.
   *
   * @param target - the datacenter that the call would be forwarded to
   * @throws HanseError PERMISSION_REFUSED
   */
  admit(operation: string, args: object, caller: string | undefined, target: string | undefined): void {
    if (!this.isRestricted(caller)) return
    const { datacenter } = this.#options.site
    if (target === undefined && isOpenToInvitedMembers(operation, args)) return
    const what = target === undefined ? operation : `${operation} for "${target}"`
    const reason = `"${caller}" joined by invitation, so its servers may not call ${what} in "${datacenter}": send the request to a server of "${target ?? datacenter}"`
    throw aclError('PERMISSION_REFUSED', { reason })
  }

  /** Returns the permissions of a member credential, or undefined if the token is not the caller's credential. */
  credentialPermissions(operation: string, token: string, caller: string): AclPermissions | undefined {
    if (token === '') return undefined
    const member = this.#options.state.read((tx) => activeMember(tx.federationTrust(), caller)).value
    if (!member?.CredentialHashes?.includes(credentialHash(token))) return undefined
    const { Datacenter: datacenter } = member
    const key = `member ${datacenter} ${operation}`
    return new AclPermissions(`member:${datacenter}`, credentialRights(operation), key, true, undefined, {
      member: datacenter,
    })
  }

  /** Returns the permissions of a token that another datacenter's server has sent. */
  tokenPermissions(permissions: AclPermissions, caller: string): AclPermissions {
    if (!this.isRestricted(caller)) return permissions
    const { accessor, allows, key, authenticated, preconditions } = permissions
    return new AclPermissions(accessor, allows, `${key}!`, authenticated, preconditions, {})
  }

  /** Calls back once when the trust record changes. @returns a function that cancels the subscription */
  onChange(callback: () => void): () => void {
    return this.#options.state.read((tx) => tx.federationTrust()).watch.onFire(callback)
  }

  /** Rejects a request for an invited member that has a secret outside its `Token`. @throws PERMISSION_REFUSED */
  rejectEmbeddedSecrets({ Query, ACLToken, PrimaryToken, BootstrapSecret }: EmbeddedSecrets, datacenter: string): void {
    const secrets = [Query?.Token, ACLToken?.Local ? '' : ACLToken?.SecretID, PrimaryToken, BootstrapSecret]
    if (secrets.every((secret) => !secret || secret === HIDDEN_SECRET) || !this.isRestricted(datacenter)) return
    const reason = `the request's body has a token, and "${datacenter}" must not learn global tokens, because it joined by invitation: if the token is local to "${datacenter}", send the request to a server of "${datacenter}"`
    throw aclError('PERMISSION_REFUSED', { reason })
  }

  /** Returns what to send to a datacenter for a token: an assertion for an invited member, else the token itself. */
  presentable(token: string, datacenter: string): string {
    if (token === '' || token === ANONYMOUS_SECRET || !this.isRestricted(datacenter)) return token
    if (parseAssertion(token) !== undefined) return token
    const wallMs = this.#options.clock.wallMs()
    if (this.#assertionsExpireWallMs !== assertionExpiry(wallMs) || this.#assertions.size >= MAX_CACHED_ASSERTIONS) {
      this.#assertions.clear()
      this.#assertionsExpireWallMs = assertionExpiry(wallMs)
    }
    const key = `${datacenter} ${credentialHash(token)}`
    const assertion = this.#assertions.get(key) ?? assertToken(token, datacenter, wallMs)
    this.#assertions.set(key, assertion)
    return assertion
  }
}

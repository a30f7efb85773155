/**
 * The ACL settings and agent tokens that RPC operations depend on.
 */
import type { DefaultPolicy } from '#acl'
import { ACLReplicationStatus } from '#codec'

/**
 * The `acl.down_policy` setting: how to treat a token while the primary datacenter is unreachable, if only the primary
 * can resolve that token.
 */
export type AclDownPolicy = 'allow' | 'deny' | 'extend-cache' | 'async-cache'

/** The ACL settings of this datacenter and the agent's ACL tokens. */
export interface AclSettingsAndTokens {
  readonly enabled: boolean
  readonly defaultPolicy: DefaultPolicy
  readonly downPolicy: AclDownPolicy
  /** Default policy for services with no matching intention, if it differs from `defaultPolicy`. */
  readonly intentionPolicy?: DefaultPolicy | undefined
  /** How long to cache a token that the primary datacenter resolved. */
  readonly tokenTtlMs: number
  /** Whether listing keys requires `list` permission instead of `read`. */
  readonly keyListPolicy: boolean
  /** Whether claiming an address for a service requires `mesh:write`. */
  readonly restrictsAddressClaims: boolean
  /** Whether ACL writes reject all unknown fields, and not only those that look like a restriction. */
  readonly rejectsUnknownFields: boolean
  /**
   * Whether a secondary datacenter replicates the primary's tokens. Local tokens and logins require token replication.
   */
  readonly replicatesTokens: boolean
  /**
   * Whether `acl.tokens.local_management` is set. If so, local tokens work even before this datacenter first reaches
   * the primary datacenter.
   */
  readonly hasLocalManagement?: boolean
  /** Whether `acl.tokens.initial_management` is set. That token takes the place of the first bootstrap. */
  readonly hasInitialManagement: boolean
  /**
   * Returns the secret with which this datacenter calls the primary: its member credential, or else its replication
   * token. Returns an empty string if it has neither.
   */
  replicationToken(): string
  /**
   * Returns the agent's recovery tokens and node name. `tokens` has every recovery token, with an empty string for an
   * unset token. `ofFiles` omits the tokens that were set through the HTTP API.
   */
  recovery?(): { readonly tokens: readonly string[]; readonly ofFiles: readonly string[]; readonly node: string }
  /**
   * Consumes the reset index that an operator wrote to allow another ACL bootstrap. The index can be read only once.
   */
  takeBootstrapReset(): Promise<number | undefined>
  /** Returns the ACL replication progress of a secondary datacenter. */
  replicationStatus(): ACLReplicationStatus
}

export const ACLS_DISABLED_SETTINGS: AclSettingsAndTokens = {
  enabled: false,
  defaultPolicy: 'allow',
  downPolicy: 'extend-cache',
  tokenTtlMs: 30_000,
  keyListPolicy: false,
  restrictsAddressClaims: false,
  rejectsUnknownFields: false,
  replicatesTokens: false,
  hasInitialManagement: false,
  replicationToken: () => '',
  takeBootstrapReset: async () => undefined,
  replicationStatus: () => ACLReplicationStatus.of(),
}

/** Returns whether a connection between services is allowed when no intention matches. */
export function isDefaultIntentionAllow(acl: {
  readonly enabled: boolean
  readonly defaultPolicy: string
  readonly intentionPolicy?: string | undefined
}): boolean {
  return (acl.intentionPolicy ?? (acl.enabled ? acl.defaultPolicy : 'allow')) === 'allow'
}

/**
 * Returns whether a secondary replicates all global tokens. If so, a token that is not stored locally is known not to
 * exist.
 */
export function hasTokenReplication(acl: AclSettingsAndTokens): boolean {
  return acl.replicatesTokens && acl.replicationToken() !== ''
}

/**
 * What operations need to know of access control in this datacenter: settings, and what the agent keeps for it.
 */
import type { DefaultPolicy } from '#acl'
import { ACLReplicationStatus } from '#codec'

/** What happens to a token that only the primary knows while the primary cannot be reached (`acl.down_policy`). */
export type DownPolicy = 'allow' | 'deny' | 'extend-cache' | 'async-cache'

/** The settings of access control in this datacenter, and the tokens that the agent keeps for it. */
export interface AclPort {
  readonly enabled: boolean
  readonly defaultPolicy: DefaultPolicy
  readonly downPolicy: DownPolicy
  /** Between services without an intention, where that is another than for everything else. */
  readonly intentionPolicy?: DefaultPolicy | undefined
  /** How long the primary's word on a token that is not here counts. */
  readonly tokenTtlMs: number
  /** Listing keys needs `list`, not `read`. */
  readonly keyListPolicy: boolean
  /** Whether a secondary copies the primary's tokens; local tokens and logins need that. */
  readonly replicatesTokens: boolean
  /** Empty where none is set. */
  replicationToken(): string
  /** The tokens that open this agent alone, empty ones for none; those of them that were not set over HTTP; and the agent's node. */
  recovery?(): { readonly tokens: readonly string[]; readonly ofFiles: readonly string[]; readonly node: string }
  /** The index that an operator wrote down to allow another bootstrap; asked for once, then forgotten. */
  takeBootstrapReset(): Promise<number | undefined>
  /** How far the copies of a secondary are. */
  replicationStatus(): ACLReplicationStatus
}

export const NO_ACLS: AclPort = {
  enabled: false,
  defaultPolicy: 'allow',
  downPolicy: 'extend-cache',
  tokenTtlMs: 30_000,
  keyListPolicy: false,
  replicatesTokens: false,
  replicationToken: () => '',
  takeBootstrapReset: async () => undefined,
  replicationStatus: () => ACLReplicationStatus.of(),
}

/** Whether services may call each other that no intention is about. */
export function allowsWithoutIntention(acl: {
  readonly enabled: boolean
  readonly defaultPolicy: string
  readonly intentionPolicy?: string | undefined
}): boolean {
  return (acl.intentionPolicy ?? (acl.enabled ? acl.defaultPolicy : 'allow')) === 'allow'
}

/** Whether a secondary has all global tokens of the primary: then what is not here is no token. */
export function copiesTokens(acl: AclPort): boolean {
  return acl.replicatesTokens && acl.replicationToken() !== ''
}

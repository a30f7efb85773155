/**
 * The facts about a call that leaves the mesh.
 */
import type { ConfigEntry, ProxiesReply, ServiceDefaults } from '#codec'

/** A Destination, and what its calls depend on. */
export interface DestinationFacts {
  /** If the user named an address, the entry has only the address that matches it. */
  readonly entry: ServiceDefaults
  /** Whether the stored entry has several addresses. */
  readonly hasSeveralAddresses: boolean
  /** What the servers report about the stored entry. */
  readonly problems: readonly string[]
  /** The port that the user named, or 0. */
  readonly dialedPort: number
  /** How the caller reaches the addresses although it may not call the Destination; empty if it does not. */
  readonly bypass: string
  /** The mode of the caller's sidecars, unless their registration has one. */
  readonly callerMode: string
  /** The visible `terminating-gateway` entries. */
  readonly gatewayEntries: readonly ConfigEntry[]
  /** Whether further entries may exist. */
  readonly isPartial: boolean
  /** The connected proxies of the gateways that link the Destination. */
  readonly gatewayProxies: NonNullable<ProxiesReply['Proxies']>
}

/** An address that no Destination routes for the caller. */
export interface OutsideAddress {
  /** The setting that blocks such connections; empty if none does, and undefined if that could not be read. */
  readonly blockedBy: string | undefined
  /** Why the sidecar may have a route for the address nevertheless; empty if nothing suggests that. */
  readonly doubt: string
}

/**
 * The features that servers advertise in their gossip tags, so that releases of Hanse and Consul can run together.
 *
 * A tag must start with `ft_`, like Consul's feature flags, so that Consul servers accept and ignore it.
 *
 * Source: docs/protocol/gossip.md §15.
 */
import { OUTBOUND_ONLY_TAG, TUNNELS_TAG } from '#mesh'

interface FeatureDefinition {
  readonly tag: `ft_${string}`
  /** The first release of Hanse that advertises the feature. */
  readonly since: string
  /** Set if only servers with the required settings advertise the feature. */
  readonly needsSettings?: true
}

export const PEER_FEATURES = {
  /** Stores federation states, as Consul does since 1.8. */
  federationStates: { tag: 'ft_fs', since: '0.1.0' },
  /** Stores intentions as config entries, as Consul does since 1.9. */
  serviceIntentions: { tag: 'ft_si', since: '0.1.0' },
  /** Enforces datacenter-scoped intention sources. Only the third build of 0.1.0 does. */
  callerDatacenters: { tag: 'ft_cd', since: '0.1.0' },
  /** Enforces namespace wildcards in intentions. */
  namespaceWildcards: { tag: 'ft_nw', since: '0.2.0' },
  /** Replicates the trust record, and reports to the primary. */
  trust: { tag: 'ft_tr', since: '0.2.0' },
  /** Configures mesh gateways for instance routing. */
  instanceRouting: { tag: 'ft_ir', since: '0.3.0' },
  /** Stores and reads service records. */
  serviceRecords: { tag: 'ft_sr', since: '0.3.0' },
  /** Federates without gateways, authenticates the datacenter of every connection, and so expects ALPN. */
  authenticatesDatacenters: { tag: 'ft_da', since: '0.3.0', needsSettings: true },
  /** Configures tunnel agents, and routes to outbound-only datacenters. */
  tunnels: { tag: TUNNELS_TAG, since: '0.4.0' },
  /** Applies local config entries. */
  localEntries: { tag: 'ft_le', since: '0.5.0' },
  /** Accepts the federation states that other secondaries push. */
  pushedStates: { tag: 'ft_ps', since: '0.5.0' },
  /** Serves Destinations with wildcards, CIDRs and a target port. It shares a tag of its release, because all tags have 512 bytes. */
  destinationExtensions: { tag: 'ft_le', since: '0.5.0' },
  /** Runs a CA whose root is in Vault. */
  vaultCa: { tag: 'ft_le', since: '0.5.0' },
  /** Stores, replicates and enforces blocks. */
  blocks: { tag: 'ft_bl', since: '0.6.0' },
  /** Stores slow start, and rate limits for each caller or address. */
  trafficPolicies: { tag: 'ft_bl', since: '0.6.0' },
  /** Serves and enforces cluster peerings. */
  peering: { tag: 'ft_bl', since: '0.6.0' },
  /** Gives client agents a rotated local CA. */
  agentsFollowCa: { tag: 'ft_bl', since: '0.6.0' },
  /** Has `federation.outbound_only`. */
  outboundOnly: { tag: OUTBOUND_ONLY_TAG, since: '0.4.0', needsSettings: true },
} as const satisfies Record<string, FeatureDefinition>

export type PeerFeature = keyof typeof PEER_FEATURES

type Tags = Readonly<Record<string, string>>

/** Whether a server advertises a feature. */
export const supports = (member: { readonly tags: Tags }, feature: PeerFeature): boolean =>
  member.tags[PEER_FEATURES[feature].tag] === '1'

/** The feature tags that every server of this release advertises. */
export const RELEASE_FEATURE_TAGS: Tags = Object.fromEntries(
  Object.values<FeatureDefinition>(PEER_FEATURES).flatMap(({ tag, needsSettings }) =>
    needsSettings ? [] : [[tag, '1']],
  ),
)

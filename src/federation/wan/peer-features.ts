/**
 * The features that servers advertise in their gossip tags, so that Hanse and Consul can run together.
 *
 * A tag must start with `ft_`, like Consul's feature flags, so that Consul servers accept and ignore it.
 *
 * Source: docs/protocol/gossip.md §15.
 */
import { OUTBOUND_ONLY_TAG } from '#mesh'

export const FEATURE_TAGS = {
  /** Stores federation states, as Consul does since 1.8. */
  federationStates: 'ft_fs',
  /** Stores intentions as config entries, as Consul does since 1.9. */
  serviceIntentions: 'ft_si',
  /** Has all that Hanse adds to Consul's protocols, such as federation trust and blocks. Without it, a server counts as Consul. */
  hanseExtensions: 'ft_bl',
  /** Gives a service-defaults without `Protocol` the protocol of proxy-defaults. */
  inheritsProtocol: 'ft_ip',
  /** Federates without gateways, authenticates the datacenter of every connection, and so expects ALPN. */
  authenticatesDatacenters: 'ft_da',
  /** Has `federation.outbound_only`. */
  outboundOnly: OUTBOUND_ONLY_TAG,
} as const satisfies Record<string, `ft_${string}`>

export type PeerFeature = keyof typeof FEATURE_TAGS

type Tags = Readonly<Record<string, string>>

/** Whether a server advertises a feature. */
export const supports = (member: { readonly tags: Tags }, feature: PeerFeature): boolean =>
  member.tags[FEATURE_TAGS[feature]] === '1'

/** Servers of 0.6.0 read a tag for each extension. */
const SINGLE_EXTENSION_TAGS = ['ft_cd', 'ft_nw', 'ft_tr', 'ft_ir', 'ft_sr', 'ft_tn', 'ft_le', 'ft_ps']

/** The feature tags that every server advertises, whatever its settings. */
export const RELEASE_FEATURE_TAGS: Tags = Object.fromEntries(
  [
    FEATURE_TAGS.federationStates,
    FEATURE_TAGS.serviceIntentions,
    ...SINGLE_EXTENSION_TAGS,
    FEATURE_TAGS.hanseExtensions,
    FEATURE_TAGS.inheritsProtocol,
  ].map((tag) => [tag, '1']),
)

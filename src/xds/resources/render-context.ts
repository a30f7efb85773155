/**
 * Inputs for rendering one Envoy's resources, other than its proxy config.
 */

import type { EnvoyFeatures } from '#mesh'
import type { Nack } from '../delta/types.ts'
import type { EnvoyMessageCodec } from '../messages.ts'
import type { InboundPortGroup } from './inbound/inbound-groups.ts'
import type { StageMemo } from './stage-memo.ts'

/** The node metadata key with which a bootstrap sets `EnvoyBuild.stableListeners`. */
export const STABLE_LISTENERS_METADATA_KEY = 'hanse_stable_listeners'
/** The node metadata key with which a bootstrap sets `EnvoyBuild.linux`. */
export const LINUX_METADATA_KEY = 'hanse_linux'
/** The node metadata key with which a bootstrap sets `EnvoyBuild.ipv6Only`. */
export const IPV6_ONLY_METADATA_KEY = 'hanse_ipv6_only'
/** The node metadata key with which a bootstrap sets `EnvoyBuild.memoryLimit`. */
export const MEMORY_LIMIT_METADATA_KEY = 'hanse_memory_limit'
/** The node metadata key with which a bootstrap sets `EnvoyBuild.podRules`, separated by commas. */
export const POD_RULES_METADATA_KEY = 'hanse_pod_rules'
/** The node metadata key with which a bootstrap sets `RenderContext.hostAddresses`, separated by commas. */
export const HOST_ADDRESSES_METADATA_KEY = 'hanse_host_addresses'

export interface RenderContext {
  readonly envoy: EnvoyFeatures
  /** Some addresses that Envoy can bind. Shared resources must not depend on them. */
  readonly hostAddresses?: readonly string[] | undefined
  readonly messages: Pick<EnvoyMessageCodec, 'read' | 'patched'>
  /**
   * Renders the fallback after a NACK. It omits access logs, tracing, hybrid key exchange and optional extensions,
   * because one of them may have caused the NACK, and none of them decides who may call.
   */
  readonly isFallback?: boolean
  /** Skips the stages that act on open connections. Never set for the resources of a proxy's current config. */
  readonly omitsRevocation?: boolean
  /** Set while outbound listeners are rendered for many proxies. */
  readonly memo?: StageMemo
  /** The required extensions that have changed a resource in this or an earlier part of the sidecar. */
  readonly usedExtensions?: Set<string>
  /** The ports of a sidecar that are being rendered. Unset for a gateway, and after the groups are joined. */
  readonly group?: InboundPortGroup
  /** Called for each user-supplied setting that cannot be applied, with the affected resources. */
  readonly onProblem: (problem: Nack) => void
}

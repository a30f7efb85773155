/**
 * Encodes the clusters of lanes. Each has its lane's record as its xDS version: Envoy keeps a cluster whose content is
 * unchanged, whatever its version. A proxy has dozens of nearly equal lanes, so their bytes are not stored.
 */
import type { EnvoyMessageCodec } from '../messages.ts'
import { type Cluster, RESOURCE_KINDS } from '../resources/kinds.ts'
import type { Lane } from '../revocation/lanes/lane.ts'
import { laneCluster } from '../revocation/lanes/lane-resources.ts'
import { CompactResource } from './compact-resource.ts'
import { NO_REFERENCES } from './references.ts'
import type { ResourceTable } from './resource-table.ts'

class EncodedLane extends CompactResource {
  readonly #lane: Lane
  readonly #messages: EnvoyMessageCodec

  constructor(lane: Lane, messages: EnvoyMessageCodec) {
    super(lane.name, lane.version, NO_REFERENCES)
    this.#lane = lane
    this.#messages = messages
  }

  protected get kind() {
    return 'clusters' as const
  }

  /** The settings of a lane's cluster never change. */
  protected message(): readonly Uint8Array[] {
    return [this.#messages.bytes(RESOURCE_KINDS.clusters.message, laneCluster(this.#lane))]
  }
}

/** Returns the clusters of lanes. It omits those that cannot be encoded, so that the encoder reports them. */
export function encodeLanes(lanes: readonly Lane[], messages: EnvoyMessageCodec): ResourceTable {
  const isValid = (template: Cluster = {}) => {
    try {
      messages.bytes(RESOURCE_KINDS.clusters.message, template)
      return true
    } catch {
      return false
    }
  }
  const valid = new Set([...new Set(lanes.map(({ template }) => template))].filter(isValid))
  return new Map(
    lanes.filter(({ template }) => valid.has(template)).map((lane) => [lane.name, new EncodedLane(lane, messages)]),
  )
}

/**
 * Selects the ServiceExports (Kubernetes Multi-Cluster Services API) that a datacenter publishes in its federation
 * state.
 *
 * Source: docs/protocol/federation.md §5.
 */

import type { Logger, Metrics } from '#base'
import { encode, ServiceExport } from '#codec'
import { encodeExportAsPublished, SERVICE_EXPORT_LIMITS, serviceExportId } from '#mesh'
import type { ReadTx, State, StateReadResult } from '#state'

/** The size that a federation state can have and still fit into one store transaction. */
const MAX_STATE_BYTES = 928 * 1024
/**
 * The size budget for exports is rounded down to a multiple of this, so that registering one more service rarely
 * changes which exports fit.
 */
const STEP_BYTES = 16 * 1024

export interface PublishedServiceExports {
  readonly records: readonly ServiceExport[]
  /** The IDs of the exports that are left out, or published without their endpoints. */
  readonly omitted: readonly string[]
}

/** Returns the bytes left for exports in a federation state. Gateways, services and ports take priority. */
function spaceForExports(otherBytes: number): number {
  const free = Math.floor((MAX_STATE_BYTES - otherBytes) / STEP_BYTES) * STEP_BYTES
  return Math.max(0, Math.min(SERVICE_EXPORT_LIMITS.sharedBytes, free))
}

const comparableForms = new WeakMap<object, string>()

/**
 * Serializes exports for comparison. The result is memoized, because they are compared after every service instance
 * change.
 */
export function serializeExportsForComparison(records: readonly ServiceExport[]): string {
  const text =
    comparableForms.get(records) ?? records.map((record) => encodeExportAsPublished(record).toString('latin1')).join('')
  comparableForms.set(records, text)
  return text
}

/** A piece of an export that can be omitted separately to meet the size limit: the base record, or its endpoints. */
interface Part {
  /** The record to publish if this part fits. */
  readonly record: ServiceExport
  readonly bytes: number
  /**
   * Higher ranks are dropped first. 0: a base record. 1: the endpoints of a headless Service, which cannot be called
   * without them. 2: the endpoints of a ClusterIP Service.
   */
  readonly rank: number
}

function partsOf(record: ServiceExport): readonly Part[] {
  const bytes = encode(ServiceExport, record).length
  if (!record.Slices?.length) return [{ record, bytes, rank: 0 }]
  const bare = { ...record, Slices: null, EndpointsOmitted: true }
  const base = { record: bare, bytes: encode(ServiceExport, bare).length, rank: 0 }
  return [base, { record, bytes: bytes - base.bytes, rank: record.Headless ? 1 : 2 }]
}

/**
 * Returns the ServiceExports to publish, trimmed to `limitBytes`. The namespaces that use the most space are trimmed
 * first, so that one tenant cannot displace the others.
 */
export function serviceExportsToPublish(tx: ReadTx, limitBytes: number): PublishedServiceExports {
  const all = tx.isMultiClusterEnabled() ? tx.serviceExports.all().slice(0, SERVICE_EXPORT_LIMITS.exports) : []
  const parts = [...Map.groupBy(all.flatMap(partsOf), ({ record }) => record.Namespace).values()].flatMap((own) => {
    let used = 0
    return own
      .sort((a, b) => a.rank - b.rank || a.record.CreatedAt - b.record.CreatedAt)
      .map((part) => {
        used += part.bytes
        return { ...part, used }
      })
  })
  const kept = new Map<string, ServiceExport>()
  const omitted = new Set<string>()
  let total = 0
  // Routing does not need the endpoints of a ClusterIP Service, so add them last, after all namespaces' other data.
  const isOptional = ({ rank }: Part) => Number(rank === 2)
  for (const { record, bytes } of parts.sort((a, b) => isOptional(a) - isOptional(b) || a.used - b.used)) {
    total += bytes
    if (total > limitBytes) omitted.add(serviceExportId(record))
    else kept.set(serviceExportId(record), record)
  }
  const records = all.flatMap((record) => kept.get(serviceExportId(record)) ?? [])
  return { records, omitted: [...omitted] }
}

interface Dependencies {
  readonly state: State
  readonly log: Logger
  readonly metrics: Metrics
}

/** Caches the ServiceExports to publish until they change, and logs a warning if some exceed the size limit. */
export class PublishedServiceExportsCache {
  readonly #dependencies: Dependencies
  #last: (StateReadResult<PublishedServiceExports> & { readonly limitBytes: number }) | undefined

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Returns the ServiceExports that fit in the federation state.
   * @param otherBytes - the size of the rest of the federation state
   */
  read(otherBytes: number): StateReadResult<PublishedServiceExports> {
    const { state, log, metrics } = this.#dependencies
    const [last, limitBytes] = [this.#last, spaceForExports(otherBytes)]
    if (last?.limitBytes === limitBytes && !last.watch.fired) return last
    this.#last = { ...state.read((tx) => serviceExportsToPublish(tx, limitBytes)), limitBytes }
    const { omitted } = this.#last.value
    if (omitted.length > 0) metrics.count('hanse.catalog.limit_reached', 1, { limit: 'federated_service_exports' })
    if (omitted.length > 0 && !last?.value.omitted.length) {
      const facts = { omitted: omitted.length, first: omitted[0], limitBytes }
      log.warn(
        'too many ServiceExports to fit in the federation state, so some exports or their endpoints are not published',
        facts,
      )
    }
    return this.#last
  }
}

/**
 * The last hour of the calls that each service instance received, as its own sidecar saw them.
 *
 * An instance has one row, however many callers it has, and none while it is idle. The rows have their own quotas, so
 * pod churn never displaces the edges between services, or the pods of another namespace.
 */
import { internString } from '#base'
import type { TrafficEdgeCounters, TrafficSample } from '#codec'
import { COUNTER_INDEX_BY_FIELD, type EdgeServicePair, TrafficAccumulator } from './edge-counters.ts'
import { TrafficHistory } from './history.ts'
import { FairShareQuota, type QuotaLimits, type ServiceQuotaUsage } from './quota.ts'
import type { ReachedLimitsOptions } from './reached-limits.ts'
import { areSampleValuesInRange, fillAccumulatorFromSample, isValidTrafficPeer, nextDitherOffset } from './samples.ts'
import { PROXY_TIMEOUT_MS } from './windows.ts'

/** A pod, or a service instance outside Kubernetes. */
export interface InstanceName {
  readonly Node: string
  readonly Instance: string
}

/** An instance's counters have the form of an edge from the instance to its service. This is that edge's `Source`. */
const sourceOf = ({ Node, Instance }: InstanceName): string => JSON.stringify([Node, Instance])

/** Reads the `Source` of an instance's counters; undefined if it is malformed. */
export function parseInstanceSource(source: string): InstanceName | undefined {
  const [, Node, Instance] = /^\["([^"\\]+)","([^"\\]+)"\]$/.exec(source) ?? []
  return Node && Instance ? { Node, Instance } : undefined
}

/** The limits of an `InstanceTrafficStore`. */
export interface InstanceLimits {
  readonly instances: QuotaLimits
  readonly instanceBytes: QuotaLimits
}

interface Service {
  readonly rows: ServiceQuotaUsage
  readonly bytes: ServiceQuotaUsage
  truncatedMs: number
}

interface Row extends EdgeServicePair {
  readonly id: number
  readonly key: string
  readonly service: Service
  bytes: number
  open: number
  reportedMs: number
}

/** Stores the calls that the instances behind this server's sidecars received. */
export class InstanceTrafficStore {
  readonly #options: ReachedLimitsOptions
  readonly #quotas: Readonly<Record<'rows' | 'bytes', FairShareQuota>>
  readonly #services = new Map<string, Service>()
  /** In ascending order of ID. */
  readonly #rows = new Map<string, Row>()
  readonly #tally = new TrafficAccumulator()
  readonly #history = new TrafficHistory<Row>({
    all: () => this.#rows.values(),
    resized: (row, bytes) => this.#resized(row, bytes),
  })
  #lastId = 0
  #offset = 0.5
  /** When a service without any row was last over a limit. */
  #truncatedMs = Number.NEGATIVE_INFINITY

  constructor(options: ReachedLimitsOptions, { instances, instanceBytes }: InstanceLimits) {
    this.#options = options
    this.#quotas = { rows: new FairShareQuota(instances), bytes: new FairShareQuota(instanceBytes) }
  }

  get bytes(): number {
    return this.#quotas.bytes.used
  }

  /** Removes expired data and returns the current time. */
  expire(): number {
    const nowMs = this.#options.wallMs()
    this.#history.advance(nowMs)
    return nowMs
  }

  /** Records a sidecar's report, with one sample for each port of the service. Names must come from the catalog. */
  report(service: string, instance: InstanceName, samples: readonly TrafficSample[]): void {
    const nowMs = this.expire()
    const key = `${service}\0${instance.Node}\0${instance.Instance}`
    const tally = this.#tally
    const valid = samples.filter(areSampleValuesInRange)
    const open = Math.round(valid.reduce((sum, { OpenConnections }) => sum + OpenConnections, 0))
    for (const sample of valid) {
      this.#offset = nextDitherOffset(this.#offset)
      fillAccumulatorFromSample(tally, sample, this.#offset)
      const known = this.#rows.get(key)
      if (tally.isEmpty && !known?.open) continue
      const row = this.#admit(service, instance, key, known, nowMs)
      if (row === undefined) return
      row.open = open
      row.reportedMs = nowMs
      tally.counts[COUNTER_INDEX_BY_FIELD.OpenConnections] = open
      this.#history.add(row, tally)
    }
  }

  /** Like `TrafficStore.read()`. */
  read(bounds: readonly number[], selects: (row: EdgeServicePair) => boolean, limit: number) {
    this.expire()
    const tallies: TrafficEdgeCounters[] = []
    const rows = [...this.#rows.values()].filter(selects)
    for (const [row, step, tally] of this.#history.read(bounds, rows)) {
      if (tallies.length >= limit) return { tallies, isTruncated: true }
      // A sidecar that has stopped, or moved to another server, never reports that its connections are closed.
      if (row.reportedMs + PROXY_TIMEOUT_MS < (bounds[step + 1] ?? 0))
        tally.counts[COUNTER_INDEX_BY_FIELD.OpenConnections] = 0
      tallies.push(tally.toCounters(row, step))
    }
    const [startMs = 0] = bounds
    const isTruncated = this.#truncatedMs >= startMs || rows.some(({ service }) => service.truncatedMs >= startMs)
    return { tallies, isTruncated }
  }

  /** Returns the instance's row, which may be new, if the quotas have room for another record. */
  #admit(name: string, instance: InstanceName, key: string, known: Row | undefined, nowMs: number): Row | undefined {
    const { datacenter, onDropped } = this.#options
    const { rows, bytes } = this.#quotas
    const service = known?.service ??
      this.#services.get(name) ?? {
        rows: FairShareQuota.account(name),
        bytes: FairShareQuota.account(name),
        truncatedMs: Number.NEGATIVE_INFINITY,
      }
    if (!bytes.allows(service.bytes, 1) || !(known || rows.allows(service.rows, 1))) {
      if (service.rows.used === 0) this.#truncatedMs = nowMs
      service.truncatedMs = nowMs
      onDropped?.('limit')
      return undefined
    }
    if (known) return known
    const Source = sourceOf(instance)
    if (!isValidTrafficPeer(Source, datacenter) || !parseInstanceSource(Source)) {
      onDropped?.('invalid')
      return undefined
    }
    const row = {
      Source,
      SourceDatacenter: datacenter,
      Destination: name,
      DestinationDatacenter: datacenter,
      id: ++this.#lastId,
      key: internString(key),
      service,
      bytes: 0,
      open: 0,
      reportedMs: nowMs,
    }
    rows.charge(service.rows, 1)
    this.#services.set(name, service)
    this.#rows.set(row.key, row)
    return row
  }

  #resized(row: Row, bytes: number): void {
    const { service, key, Destination } = row
    row.bytes += bytes
    this.#quotas.bytes.charge(service.bytes, bytes)
    if (row.bytes > 0) return
    this.#rows.delete(key)
    this.#quotas.rows.charge(service.rows, -1)
    if (service.rows.used === 0) this.#services.delete(Destination)
  }
}

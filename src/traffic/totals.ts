/**
 * Cumulative Prometheus counters for the traffic of each edge (a source and destination service). The number of series
 * is limited, and excess edges share aggregate series.
 *
 * An edge never moves to a different series, so counters never decrease. A series is removed when all its edges have
 * expired from the store, after an hour without traffic.
 */
import { SECOND_MS, splitQualifiedName } from '#base'
import type { TrafficSample } from '#codec'
import {
  COUNTER_FIELDS,
  COUNTER_INDEX_BY_FIELD,
  type EdgeServicePair,
  type TrafficAccumulator,
} from './edge-counters.ts'
import { FairShareQuota, type QuotaLimits, type ServiceQuotaUsage } from './quota.ts'

/** The label value that replaces service and datacenter names once the series limit is reached. */
export const OVERFLOW_LABEL = '(other)'

/** The upper bounds of the latency histogram, in milliseconds. */
const BOUNDS_MS = [1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, Number.POSITIVE_INFINITY]

/** The counters of one set of labels. */
export class PrometheusSeries {
  readonly ends: EdgeServicePair
  readonly labels: string
  // Typed arrays of this size would each have a buffer outside the heap.
  readonly counts = COUNTER_FIELDS.map(() => 0)
  readonly buckets = BOUNDS_MS.map(() => 0)
  /** The edges that add to this series, with their open connections. */
  readonly edges = new Set<{ readonly open: number }>()
  /** Releases the quota that was charged for this series. */
  readonly refund: () => void
  sumMs = 0
  /**
   * Whether the calling service's proxy has reported. False if the series has only denials that the destination
   * reported.
   */
  hasCaller = false

  constructor(ends: EdgeServicePair, labels: string, refund: () => void) {
    this.ends = ends
    this.labels = labels
    this.refund = refund
  }

  add({ IsInbound, Latency }: TrafficSample, { counts }: TrafficAccumulator): void {
    for (let at = 0; at < counts.length; at++) this.counts[at] = (this.counts[at] ?? 0) + (counts[at] ?? 0)
    if (IsInbound) return
    this.hasCaller = true
    let at = 0
    for (const { Ms, Count } of Latency ?? []) {
      // Points usually ascend, so the search starts at the previous point's bucket.
      while (at > 0 && Ms <= BOUNDS_MS[at - 1]!) at--
      while (Ms > (BOUNDS_MS[at] ?? Ms)) at++
      this.buckets[at] = (this.buckets[at] ?? 0) + Count
      this.sumMs += Ms * Count
    }
  }
}

const quoted = (text: string): string => `"${text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')}"`

function endLabels(end: string, service: string, datacenter: string): string {
  const namespace = service === OVERFLOW_LABEL ? OVERFLOW_LABEL : splitQualifiedName(service).namespace
  return `${end}=${quoted(service)},${end}_namespace=${quoted(namespace)},${end}_datacenter=${quoted(datacenter)}`
}

const labelsOf = (ends: EdgeServicePair): string =>
  `${endLabels('source', ends.Source, ends.SourceDatacenter)},${endLabels('destination', ends.Destination, ends.DestinationDatacenter)}`

const keyOf = (ends: EdgeServicePair): string =>
  [ends.Source, ends.SourceDatacenter, ends.Destination, ends.DestinationDatacenter].join('\0')

const OVERFLOW_ENDS: EdgeServicePair = {
  Source: OVERFLOW_LABEL,
  SourceDatacenter: OVERFLOW_LABEL,
  Destination: OVERFLOW_LABEL,
  DestinationDatacenter: OVERFLOW_LABEL,
}

/** The limits of `PrometheusSeriesRegistry`. */
export interface SeriesLimits {
  /** The quota for series that are labeled with both a source and a destination service. */
  readonly edgeSeries: QuotaLimits
  /**
   * The quota for series that are created when a destination reports a denied call. It is separate from `edgeSeries`,
   * because any client that can reach a proxy's port can cause denials.
   */
  readonly deniedSeries: QuotaLimits
  /**
   * The quota for overflow series. Each overflow series belongs to one destination, and aggregates all callers that
   * have no dedicated series.
   */
  readonly destinationSeries: QuotaLimits
}

/** Assigns each edge (a source and destination service) to a Prometheus series, within the cardinality limits. */
export class PrometheusSeriesRegistry {
  readonly #quotas: Readonly<Record<keyof SeriesLimits, FairShareQuota>>
  readonly #series = new Map<string, PrometheusSeries>()

  constructor({ edgeSeries, deniedSeries, destinationSeries }: SeriesLimits) {
    this.#quotas = {
      edgeSeries: new FairShareQuota(edgeSeries),
      deniedSeries: new FairShareQuota(deniedSeries),
      destinationSeries: new FairShareQuota(destinationSeries),
    }
  }

  all(): Iterable<PrometheusSeries> {
    return this.#series.values()
  }

  /**
   * Returns the series for a new edge. At the series limit, the source labels become "(other)". The destination labels
   * are replaced only as a last resort, because alerts need per-destination totals.
   *
   * @param accounts - the reporting service's quota accounts
   * @param own - the quota to charge if the edge gets a dedicated series
   */
  acquire(
    ends: EdgeServicePair,
    accounts: Readonly<Record<keyof SeriesLimits, ServiceQuotaUsage>>,
    own: 'edgeSeries' | 'deniedSeries',
  ): PrometheusSeries {
    const toDestination = { ...ends, Source: OVERFLOW_LABEL, SourceDatacenter: OVERFLOW_LABEL }
    return (
      this.#within(ends, this.#quotas[own], accounts[own]) ??
      this.#within(toDestination, this.#quotas.destinationSeries, accounts.destinationSeries) ??
      this.#series.get(keyOf(OVERFLOW_ENDS)) ??
      this.#create(OVERFLOW_ENDS, () => {})
    )
  }

  release(series: PrometheusSeries, edge: { readonly open: number }): void {
    series.edges.delete(edge)
    if (series.edges.size > 0) return
    this.#series.delete(keyOf(series.ends))
    series.refund()
  }

  #within(ends: EdgeServicePair, quota: FairShareQuota, account: ServiceQuotaUsage): PrometheusSeries | undefined {
    const known = this.#series.get(keyOf(ends))
    if (known !== undefined || !quota.allows(account, 1)) return known
    quota.charge(account, 1)
    return this.#create(ends, () => quota.charge(account, -1))
  }

  #create(ends: EdgeServicePair, refund: () => void): PrometheusSeries {
    const series = new PrometheusSeries(ends, labelsOf(ends), refund)
    this.#series.set(keyOf(ends), series)
    return series
  }
}

/** One line of a metric: the metric name's suffix (such as `_bucket`), extra labels, and the value. */
type Line = readonly [suffix: string, labels: string, value: number]

/** The definition of one Prometheus traffic metric. */
export interface TrafficMetric {
  readonly name: string
  readonly type: 'counter' | 'gauge' | 'histogram'
  readonly help: string
  readonly lines: (series: PrometheusSeries) => readonly Line[]
}

const isHttp = (series: PrometheusSeries): boolean => series.counts[COUNTER_INDEX_BY_FIELD.Requests] !== 0
const hasCaller = (series: PrometheusSeries): boolean => series.hasCaller

function counter(
  name: string,
  at: number,
  applies: (series: PrometheusSeries) => boolean,
  help: string,
): TrafficMetric {
  return { name, type: 'counter', help, lines: (series) => (applies(series) ? [['', '', series.counts[at] ?? 0]] : []) }
}

const BUCKET_LABELS = BOUNDS_MS.map((ms) => `,le="${Number.isFinite(ms) ? ms / SECOND_MS : '+Inf'}"`)

function histogramLines(series: PrometheusSeries): Line[] {
  if (!isHttp(series)) return []
  let count = 0
  const buckets = BUCKET_LABELS.map((label, at): Line => {
    count += series.buckets[at] ?? 0
    return ['_bucket', label, Math.round(count)]
  })
  return [...buckets, ['_sum', '', series.sumMs / SECOND_MS], ['_count', '', Math.round(count)]]
}

function denialLines(series: PrometheusSeries): Line[] {
  const atCallee = series.counts[COUNTER_INDEX_BY_FIELD.DeniedAtCallee] ?? 0
  const lines: Line[] = atCallee > 0 ? [['', ',reporter="destination"', atCallee]] : []
  if (series.hasCaller)
    lines.push(['', ',reporter="source"', series.counts[COUNTER_INDEX_BY_FIELD.DeniedAtCaller] ?? 0])
  return lines
}

/** The metrics that `formatTrafficForPrometheus` writes. */
export const TRAFFIC_METRICS: readonly TrafficMetric[] = [
  counter('hanse_traffic_requests_total', COUNTER_INDEX_BY_FIELD.Requests, isHttp, 'HTTP and gRPC requests.'),
  counter(
    'hanse_traffic_errors_total',
    COUNTER_INDEX_BY_FIELD.Errors,
    isHttp,
    'Failed requests: a 5xx response, a gRPC server error, no response, or a timeout.',
  ),
  {
    name: 'hanse_traffic_request_duration_seconds',
    type: 'histogram',
    help: "Latency of requests, as the caller's proxy saw it.",
    lines: histogramLines,
  },
  {
    name: 'hanse_traffic_denied_total',
    type: 'counter',
    help: 'Requests, or TCP connections, that an intention denied.',
    lines: denialLines,
  },
  counter(
    'hanse_traffic_connections_total',
    COUNTER_INDEX_BY_FIELD.Connections,
    hasCaller,
    'Connections that were opened.',
  ),
  counter(
    'hanse_traffic_failed_connections_total',
    COUNTER_INDEX_BY_FIELD.FailedConnections,
    hasCaller,
    'Failed connection attempts.',
  ),
  {
    name: 'hanse_traffic_open_connections',
    type: 'gauge',
    help: 'Connections that are open.',
    lines: (series) => (series.hasCaller ? [['', '', [...series.edges].reduce((sum, { open }) => sum + open, 0)]] : []),
  },
  counter(
    'hanse_traffic_sent_bytes_total',
    COUNTER_INDEX_BY_FIELD.BytesSent,
    hasCaller,
    'Bytes from the caller to the callee.',
  ),
  counter(
    'hanse_traffic_received_bytes_total',
    COUNTER_INDEX_BY_FIELD.BytesReceived,
    hasCaller,
    'Bytes from the callee to the caller.',
  ),
]

/** Checks whether an ACL token has `service:read` on a service. */
export interface ServiceReadAuthorizer {
  serviceRead(name: string): boolean
  serviceReadAll(): boolean
}

/**
 * Formats the traffic metrics as Prometheus text. A series is included only if the token may read both its source and
 * its destination. Hidden series are not aggregated, because the aggregate would decrease whenever one of them expired,
 * and Prometheus would see a counter reset.
 */
export function formatTrafficForPrometheus(all: Iterable<PrometheusSeries>, reader: ServiceReadAuthorizer): string {
  const reads = (name: string) => (name === OVERFLOW_LABEL ? reader.serviceReadAll() : reader.serviceRead(name))
  const shown = [...all].filter(({ ends }) => reads(ends.Source) && reads(ends.Destination))
  let text = ''
  for (const { name, type, help, lines } of TRAFFIC_METRICS) {
    let body = ''
    for (const series of shown) {
      for (const [suffix, labels, value] of lines(series))
        body += `${name}${suffix}{${series.labels}${labels}} ${value}\n`
    }
    if (body !== '') text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${body}`
  }
  return text
}

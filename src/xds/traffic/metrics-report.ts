/**
 * Reads the cluster statistics from a message of Envoy's metrics service. The parser is hand-written, because a server
 * reads hundreds of messages a second, and most of each message is names, which only need to be recognized.
 *
 * Source: Envoy's metrics_service.proto (StreamMetricsMessage), and Prometheus' metrics.proto (MetricFamily).
 */
import type { ProxyLimit } from '#traffic'
import { type ClusterStatField, ReportLayout } from './report-layout.ts'

/**
 * One cluster's statistics in an Envoy metrics report. Counters are the increase since the previous report;
 * `openConnections` is the current number.
 */
export interface ClusterStats extends Record<ClusterStatField, number> {
  /** The cluster's name in statistics. */
  readonly name: string
  /** The number of responses whose time was measured. */
  latency: number
  /** Pairs of a quantile, from 0 to 1, and its response time in milliseconds. */
  quantiles: number[]
  /** The responses for each status. gRPC failures are summed over all methods. */
  statuses: { readonly Code: number; Count: number }[]
}

/** How often Envoy has reached a limit since its previous report. `cluster` is empty for the limit of a filter. */
export interface Overflow {
  readonly limit: ProxyLimit
  readonly cluster: string
  readonly count: number
}

/** The connections to an HTTP upstream that were not HTTP. `upstream` is the stat prefix, without `upstream.`. */
export interface ProtocolErrors {
  readonly upstream: string
  readonly count: number
}

/** What the server needs of one message. */
export interface MetricsReport {
  /** The statistics of the mesh's and the application's clusters, in the same order for the same layout. */
  readonly clusters: readonly ClusterStats[]
  readonly overflows: readonly Overflow[]
  readonly protocolErrors: readonly ProtocolErrors[]
  /** When each supplied certificate expires, in Unix milliseconds, by SDS secret. Unset if there is none. */
  readonly certificates?: ReadonlyMap<string, number> | undefined
  readonly layout: ReportLayout
}

/** Maximum number of quantiles read per cluster. Envoy sends ten. */
const MAX_QUANTILES = 16
const MAX_OVERFLOWS = 200
const MAX_CERTIFICATES = 2_000
const MAX_UPSTREAMS_WITH_ERRORS = 200
/** Statistics with other names are skipped. */
const NAME_BYTES = { min: 16, max: 1_024 }
/** Upper limit for reported values, higher than a proxy can count in one interval. */
const MAX_VALUE = 2 ** 40

/** Protobuf tags: the field number, shifted, and the wire type. */
const TAG = {
  family: 0x12,
  name: 0x0a,
  metric: 0x22,
  gauge: 0x12,
  counter: 0x1a,
  summary: 0x22,
  firstDouble: 0x09,
  secondDouble: 0x11,
  sampleCount: 0x08,
  quantile: 0x1a,
} as const

/**
 * What Envoy writes after the name of a counter: the type (18 00), a metric (22 12), its counter (1a 09) with a double
 * (09), and a timestamp. The masks clear the two bits in which a gauge differs.
 */
const PLAIN_NUMBER = { bytes: 22, metric: 0x18002212, metricMask: ~0x10000, value: 0x12120909, valueMask: ~0x80000 }
/** A quantile (1a 12) with two doubles (09, 11). */
const PLAIN_QUANTILE = { bytes: 20, start: 0x1a1209 }

function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x2c1b3c6d)
  return product ^ (product >>> 15)
}

/** Reads nested protobuf messages without copying. Each `end` parameter is the end offset of the enclosing message. */
class Cursor {
  readonly #bytes: Buffer
  readonly #view: DataView
  at = 0
  /** The offsets of the current statistic. */
  nameStart = 0
  familyEnd = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  varint(end: number): number {
    // Fast paths for tags and lengths. Keep this method short, so that V8 inlines it.
    const { at } = this
    if (at + 2 > end) return this.#longVarint(end)
    const pair = this.#view.getUint16(at, true)
    if ((pair & 0x8080) === 0x8080) return this.#longVarint(end)
    const hasSecond = (pair >> 7) & 1
    this.at = at + 1 + hasSecond
    return (pair & 0x7f) | (((pair >> 8) << 7) & -hasSecond)
  }

  #longVarint(end: number): number {
    let value = 0
    for (let scale = 1; this.at < end && scale < 2 ** 70; scale *= 128) {
      const byte = this.#bytes[this.at++]!
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
    }
    throw new Error('a protobuf varint is truncated or too long')
  }

  /** Reads a length, and returns where the field ends. */
  span(end: number): number {
    return this.#ahead(this.varint(end), end)
  }

  /** Reads the next field if it has this tag, and otherwise returns 0. Envoy writes fields in the order of their tags. */
  double(tag: number, end: number): number {
    if (this.at >= end || this.#bytes[this.at] !== tag) return 0
    this.at = this.#ahead(9, end)
    return this.#view.getFloat64(this.at - 8, true)
  }

  /**
   * Moves to the end of the name of the next statistic (a MetricFamily), which Envoy writes first. After the last one,
   * it returns false and rewinds.
   */
  nextFamily(): boolean {
    const end = this.#bytes.length
    this.at = this.familyEnd
    while (this.at < end) {
      const tag = this.varint(end)
      if (tag !== TAG.family) {
        this.skip(tag, end)
        continue
      }
      this.familyEnd = this.span(end)
      if (this.at < this.familyEnd && this.#bytes[this.at++] === TAG.name) {
        const nameEnd = this.span(this.familyEnd)
        const length = nameEnd - this.at
        this.nameStart = this.at
        this.at = nameEnd
        if (length >= NAME_BYTES.min && length <= NAME_BYTES.max) return true
      }
      this.at = this.familyEnd
    }
    this.familyEnd = 0
    return false
  }

  readNames(): string[] {
    const names: string[] = []
    while (this.nextFamily()) names.push(this.#bytes.toString('utf8', this.nameStart, this.at))
    return names
  }

  /**
   * Returns 53 bits of a hash of all names, in their order. It need not be cryptographic, because it is compared only
   * with that of the same proxy's previous report.
   */
  hashNames(): number {
    const view = this.#view
    let low = 0
    let high = 0
    while (this.nextFamily()) {
      const last = this.at - 8
      for (let at = this.nameStart; at < last; at += 8) {
        const mixed = mix(low, view.getInt32(at, true))
        low = mix(high, view.getInt32(at + 4, true))
        high = mixed
      }
      low = mix(low ^ (last - this.nameStart), view.getInt32(last, true))
      high = mix(high ^ low, view.getInt32(last + 4, true))
    }
    return (low >>> 11) * 2 ** 32 + (high >>> 0)
  }

  /** Reads the value of the current statistic, if it is a counter or a gauge. */
  number(): number {
    const { at, familyEnd } = this
    const view = this.#view
    if (familyEnd - at === PLAIN_NUMBER.bytes) {
      const isPlain =
        (view.getInt32(at) & PLAIN_NUMBER.metricMask) === PLAIN_NUMBER.metric &&
        (view.getInt32(at + 3) & PLAIN_NUMBER.valueMask) === PLAIN_NUMBER.value
      if (isPlain) return view.getFloat64(at + 7, true)
    }
    return this.double(TAG.firstDouble, this.enter(this.enter(familyEnd, TAG.metric), TAG.counter, TAG.gauge))
  }

  /** Reads the following quantiles, as long as they have the form that Envoy writes. */
  plainQuantiles(end: number, quantiles: number[]): void {
    const view = this.#view
    let { at } = this
    for (; at + PLAIN_QUANTILE.bytes <= end; at += PLAIN_QUANTILE.bytes) {
      if (view.getInt32(at) >> 8 !== PLAIN_QUANTILE.start || view.getUint8(at + 11) !== TAG.secondDouble) break
      addQuantile(quantiles, view.getFloat64(at + 3, true), view.getFloat64(at + 12, true))
    }
    this.at = at
  }

  /** Moves into the first field with one of these tags, and returns its end. A missing field counts as empty. */
  enter(end: number, wanted: number, alternative = wanted): number {
    while (this.at < end) {
      const tag = this.varint(end)
      if (tag === wanted || tag === alternative) return this.span(end)
      this.skip(tag, end)
    }
    return end
  }

  skip(tag: number, end: number): void {
    const type = tag & 7
    if (type === 0) this.varint(end)
    else if (type === 2) this.at = this.span(end)
    else if (type === 1 || type === 5) this.at = this.#ahead(type === 1 ? 8 : 4, end)
    else throw new Error(`a field has the unsupported wire type ${type}`)
  }

  #ahead(length: number, end: number): number {
    if (length > end - this.at) throw new Error('a field is truncated')
    return (this.at + length) | 0
  }
}

const noStats = (name: string): ClusterStats => ({
  name,
  responses: 0,
  errors: 0,
  timeouts: 0,
  attempts: 0,
  latency: 0,
  connections: 0,
  connectFailures: 0,
  noEndpoint: 0,
  openConnections: 0,
  bytesSent: 0,
  bytesReceived: 0,
  quantiles: [],
  statuses: [],
})

/**
 * Reads one StreamMetricsMessage.
 *
 * @param previous - the layout of the same proxy's previous report, which saves decoding the names if they are the same
 * @param domain - clusters whose names end in it count like the mesh's
 * @throws Error if the message is malformed, or has too many clusters or a value out of range
 */
export function readMetricsReport(message: Buffer, previous?: ReportLayout, domain = 'consul'): MetricsReport {
  const cursor = new Cursor(message)
  const hash = cursor.hashNames()
  const isSame = previous?.namesHash === hash && previous.domain === domain
  return readValues(cursor, isSame ? previous : new ReportLayout(cursor.readNames(), hash, domain))
}

function readValues(cursor: Cursor, layout: ReportLayout): MetricsReport {
  const { owners, clusterCount } = layout
  const clusters: ClusterStats[] = []
  const overflows: Overflow[] = []
  const protocolErrors: ProtocolErrors[] = []
  let certificates: Map<string, number> | undefined
  for (let owner = 0; owner < clusterCount; owner++) clusters.push(noStats(owners[owner]!))
  for (let position = 0; cursor.nextFamily(); position++) {
    const statistic = layout.statisticAt(position)
    if (statistic === undefined) continue
    const { kind, key } = statistic
    const owner = layout.ownerAt(position)
    if (kind === 'field' && key === 'latency') {
      readSummary(cursor, clusters[owner]!)
      continue
    }
    if (kind === 'certificate') {
      certificates ??= new Map()
      addCertificate(certificates, owners[owner]!, cursor.number())
      continue
    }
    const count = inRange(cursor.number())
    if (count === 0) continue
    if (kind === 'field') clusters[owner]![key] = count
    else if (kind === 'status' && owner < clusterCount) addStatus(clusters[owner]!, key, count)
    else if (kind === 'limit' && overflows.length < MAX_OVERFLOWS)
      overflows.push({ limit: key, cluster: owners[owner]!, count })
    else if (kind === 'protocol-errors' && protocolErrors.length < MAX_UPSTREAMS_WITH_ERRORS)
      protocolErrors.push({ upstream: owners[owner]!, count })
  }
  return { clusters, overflows, protocolErrors, certificates, layout }
}

/** Each listener and cluster reports a secret by itself, and the first expiry counts. */
function addCertificate(certificates: Map<string, number>, secret: string, seconds: number): void {
  if (!(seconds > 0 && seconds <= MAX_VALUE) || certificates.size >= MAX_CERTIFICATES) return
  certificates.set(secret, Math.min(Math.floor(seconds) * 1_000, certificates.get(secret) ?? Number.POSITIVE_INFINITY))
}

function addStatus({ statuses }: ClusterStats, Code: number, Count: number): void {
  const known = statuses.find((each) => each.Code === Code)
  if (known) known.Count += Count
  else statuses.push({ Code, Count })
}

function readSummary(cursor: Cursor, stats: ClusterStats): void {
  const end = cursor.enter(cursor.enter(cursor.familyEnd, TAG.metric), TAG.summary)
  while (cursor.at < end) {
    const tag = cursor.varint(end)
    if (tag === TAG.sampleCount) {
      stats.latency = inRange(cursor.varint(end))
      if (stats.latency === 0) return
    } else if (tag === TAG.quantile) {
      const pairEnd = cursor.span(end)
      addQuantile(stats.quantiles, cursor.double(TAG.firstDouble, pairEnd), cursor.double(TAG.secondDouble, pairEnd))
      cursor.at = pairEnd
    } else cursor.skip(tag, end)
    cursor.plainQuantiles(end, stats.quantiles)
  }
}

function addQuantile(quantiles: number[], quantile: number, ms: number): void {
  // Skip NaN quantiles, which Envoy sends for an interval without requests.
  if (Number.isNaN(ms) || quantiles.length >= 2 * MAX_QUANTILES) return
  quantiles.push(Math.min(1, inRange(quantile)), inRange(ms))
}

function inRange(value: number): number {
  if (value >= 0 && value <= MAX_VALUE) return value
  throw new Error(`the value ${value} is out of range`)
}

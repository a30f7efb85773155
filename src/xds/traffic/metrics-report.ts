/**
 * Reads the cluster statistics from a message of Envoy's metrics service. The parser is hand-written, because a server
 * reads hundreds of messages a second, and most of each message can be skipped.
 *
 * Source: Envoy's metrics_service.proto (StreamMetricsMessage), and Prometheus' metrics.proto (MetricFamily).
 */
import { lazy } from '#base'
import type { StatusCount } from '#codec'
import { isCountedStatus, isGrpcStatus, type ProxyLimit } from '#traffic'
import { LOCAL_APP_CLUSTER } from '../resources/inbound/local-cluster.ts'
import { CLUSTER_LIMIT_STATS, CLUSTER_STAT_FIELDS, INBOUND_LIMIT_STATS, PROTOCOL_ERROR_STAT } from './protocol.ts'

type Stat = (typeof CLUSTER_STAT_FIELDS)[keyof typeof CLUSTER_STAT_FIELDS]

/**
 * One cluster's statistics in an Envoy metrics report. Counters are the increase since the previous report;
 * `openConnections` is the current number.
 */
export interface ClusterStats extends Record<Stat, number> {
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

/** Maximum number of clusters in one report. */
export const MAX_CLUSTERS_PER_REPORT = 2_000
/** Maximum number of quantiles read per cluster. Envoy sends ten. */
const MAX_QUANTILES = 16
const MAX_OVERFLOWS = 200
const MAX_UPSTREAMS_WITH_ERRORS = 200
const MAX_NAME_BYTES = 1_024
/** Upper limit for reported values, higher than a proxy can count in one interval. */
const MAX_VALUE = 2 ** 40

const PREFIX = 'cluster.'
const UPSTREAM_PREFIX = 'http.upstream.'
/**
 * The grpc_stats filter counts calls in `<cluster>.grpc.<service>.<method>.<status>`. Applications control the last
 * three components, so a gRPC statistic can have the same suffix as any other statistic. This infix distinguishes them.
 */
const GRPC_INFIX = '.consul.grpc.'
/** Matches the scope of a gRPC method in a cluster that is not an upstream, such as the application's cluster. */
const LOCAL_GRPC_SCOPE = /^[^.]+\.grpc\.(?!default\.)/
const LOCAL_PREFIX = Buffer.from(PREFIX + LOCAL_APP_CLUSTER)
/** Matches the scope of one of the application's clusters, or of a gRPC method in it. */
const LOCAL_SCOPE = new RegExp(`^cluster\\.(${LOCAL_APP_CLUSTER}[^.]*)(\\.grpc\\.|$)`)
const STATUSES = Array.from({ length: 600 }, (_, code) => code).filter(isCountedStatus)
const HTTP_STATUS_STATS = STATUSES.filter((code) => !isGrpcStatus(code)).map(
  (code) => [`upstream_rq_${code}`, code] as const,
)
/**
 * The name suffixes of the statistics to read; a number stands for a status. Each traffic suffix includes the end of the
 * cluster's name. That excludes the duplicates that Envoy keeps under `<cluster>.retry`, `.external` and others.
 */
const endingsOf = (clusterEnds: readonly string[]) => [
  ...clusterEnds.flatMap((end) =>
    [...Object.entries(CLUSTER_STAT_FIELDS), ...HTTP_STATUS_STATS].map(([name, stat]) => ({
      stat,
      bytes: Buffer.from(`${end}.${name}`),
      nameBytes: name.length,
    })),
  ),
  ...Object.entries({ ...CLUSTER_LIMIT_STATS, ...INBOUND_LIMIT_STATS }).map(([name, limit]) => ({
    limit,
    isWholeName: name in INBOUND_LIMIT_STATS,
    bytes: Buffer.from(name in INBOUND_LIMIT_STATS ? name : `.${name}`),
    nameBytes: name.length,
  })),
  { isProtocolError: true, bytes: Buffer.from(`.${PROTOCOL_ERROR_STAT}`), nameBytes: PROTOCOL_ERROR_STAT.length },
  ...STATUSES.filter(isGrpcStatus).map((code) => ({
    stat: code,
    bytes: Buffer.from(`.${code}`),
    nameBytes: `${code}`.length,
  })),
]
const isGrpc = (stat: Stat | number): boolean => typeof stat === 'number' && isGrpcStatus(stat)
/** Hashes the last two bytes of a name. */
const endingKey = (name: Buffer, end: number): number => (name[end - 2]! * 31 + name[end - 1]!) & 1023

/**
 * Builds the lookup table from endingKey() to the matching suffixes. Most slots are empty. The table covers clusters
 * whose names end in `domain` or in `.consul`, the end of every trust domain.
 */
export const statSuffixes = (domain = 'consul'): StatSuffixes =>
  suffixTable([...new Set(['.consul', `.${domain.replace(/\.+$/, '').toLowerCase()}`])])

function suffixTable(clusterEnds: readonly string[]) {
  const byKey = Map.groupBy(endingsOf(clusterEnds), ({ bytes }) => endingKey(bytes, bytes.length))
  return Array.from({ length: 1024 }, (_, key) => byKey.get(key))
}
export type StatSuffixes = ReturnType<typeof suffixTable>
const serviceSuffixes = lazy(statSuffixes)
/** The names of the application's clusters have no common end. */
const localSuffixes = lazy(() => suffixTable(['']))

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

/** A statistic's name without its last part. */
interface Scope {
  readonly start: number
  readonly length: number
  readonly cluster: string | undefined
  readonly hasMethod: boolean
}

/** Reads nested protobuf messages without copying. Each `end` parameter is the end offset of the enclosing message. */
class Cursor {
  readonly #bytes: Buffer
  readonly #view: DataView
  readonly #suffixes: StatSuffixes
  readonly #scopes = new Map<number, Scope>()
  at = 0

  constructor(bytes: Buffer, suffixes: StatSuffixes) {
    this.#suffixes = suffixes
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  varint(end: number): number {
    // Fast path for one-byte varints, the most common case. Keep this method short, so that V8 inlines it.
    return this.at < end && this.#bytes[this.at]! < 0x80 ? this.#bytes[this.at++]! : this.#longVarint(end)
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

  double(end: number): number {
    this.at = this.#ahead(8, end)
    return this.#view.getFloat64(this.at - 8, true)
  }

  /**
   * Reads a statistic's name; undefined if the statistic is not needed. The suffix is checked on the raw bytes first,
   * because decoding strings is the most expensive step.
   */
  wantedName(
    end: number,
  ):
    | { readonly stat: Stat | number; readonly cluster: string }
    | Omit<Overflow, 'count'>
    | Omit<ProtocolErrors, 'count'>
    | undefined {
    const stop = this.span(end)
    const start = this.at
    const name = this.#bytes
    this.at = stop
    if (stop - start < PREFIX.length || stop - start > MAX_NAME_BYTES) return undefined
    const key = endingKey(name, stop)
    if (this.#suffixes[key] === undefined) return undefined
    const isLocal = this.#isLocal(start)
    const endings = (isLocal ? localSuffixes() : this.#suffixes)[key]!
    for (let each = 0; each < endings.length; each++) {
      const ending = endings[each]!
      const { bytes, nameBytes } = ending
      const from = stop - bytes.length
      if (from < start) continue
      // The suffixes begin alike, so a mismatch shows sooner from the end.
      let at = bytes.length - 1
      while (at >= 0 && name[from + at] === bytes[at]) at--
      if (at >= 0) continue
      if ('isProtocolError' in ending) {
        const scope = name.toString('utf8', start, from)
        return scope.startsWith(UPSTREAM_PREFIX) ? { upstream: scope.slice(UPSTREAM_PREFIX.length) } : undefined
      }
      if ('limit' in ending && ending.isWholeName)
        return from === start ? { limit: ending.limit, cluster: '' } : undefined
      const { cluster, hasMethod } = this.#scope(start, stop - nameBytes - 1 - start)
      if (cluster === undefined) return undefined
      // The name of an upstream can start like that of the application's cluster.
      const isDuplicate = isLocal && cluster.includes('.') && !cluster.endsWith('.consul')
      if ('stat' in ending)
        return !isDuplicate && isGrpc(ending.stat) === hasMethod ? { stat: ending.stat, cluster } : undefined
      return hasMethod || LOCAL_GRPC_SCOPE.test(cluster) ? undefined : { limit: ending.limit, cluster }
    }
    return undefined
  }

  #isLocal(start: number): boolean {
    let at = LOCAL_PREFIX.length - 1
    while (at >= 0 && this.#bytes[start + at] === LOCAL_PREFIX[at]) at--
    return at < 0
  }

  /** Decodes a statistic's name without its last component. Results are cached, one per hash of the bytes. */
  #scope(start: number, length: number): Scope {
    let hash = length
    for (let at = start; at + 4 <= start + length; at += 4) hash = (Math.imul(hash, 31) + this.#view.getInt32(at)) | 0
    const known = this.#scopes.get(hash)
    if (known?.length === length && this.#isSame(known.start, start, length)) return known
    const text = this.#bytes.toString('utf8', start, start + length)
    const infix = text.indexOf(GRPC_INFIX)
    const stop = infix < 0 ? text.length : infix + '.consul'.length
    const cluster = text.startsWith(PREFIX) ? text.slice(PREFIX.length, stop) : undefined
    const [, local, method] = LOCAL_SCOPE.exec(text) ?? []
    const scope = { start, length, cluster: local ?? cluster, hasMethod: infix >= 0 || Boolean(method) }
    this.#scopes.set(hash, scope)
    return scope
  }

  #isSame(left: number, right: number, length: number): boolean {
    let at = 0
    while (at + 4 <= length && this.#view.getInt32(left + at) === this.#view.getInt32(right + at)) at += 4
    while (at < length && this.#bytes[left + at] === this.#bytes[right + at]) at++
    return at === length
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

const noStats = (): ClusterStats => ({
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
 * Returns the statistics of the mesh's and the application's clusters, keyed by each cluster's stat name.
 *
 * @param overflows - receives the limits that Envoy has reached
 * @param protocolErrors - receives the upstreams whose callers did not speak HTTP
 * @throws Error if the message is malformed, or has too many clusters or a value out of range
 */
export function readMetricsReport(
  message: Buffer,
  suffixes = serviceSuffixes(),
  overflows: Overflow[] = [],
  protocolErrors: ProtocolErrors[] = [],
): Map<string, ClusterStats> {
  const clusters = new Map<string, ClusterStats>()
  const statuses: Found['statuses'] = []
  const cursor = new Cursor(message, suffixes)
  const end = message.length
  const found = { clusters, statuses, overflows, protocolErrors }
  while (cursor.at < end) {
    const tag = cursor.varint(end)
    if (tag === TAG.family) readFamily(cursor, cursor.span(end), found)
    else cursor.skip(tag, end)
  }
  // Add statuses only to clusters that other statistics have reported. Any caller can craft a gRPC method name that
  // makes an inbound statistic look like an upstream cluster's.
  for (const { cluster, Code, Count } of statuses) {
    const own = clusters.get(cluster)?.statuses
    const known = own?.find((each) => each.Code === Code)
    if (known) known.Count += Count
    else own?.push({ Code, Count })
  }
  return clusters
}

interface Found {
  readonly clusters: Map<string, ClusterStats>
  readonly statuses: (StatusCount & { readonly cluster: string })[]
  readonly overflows: Overflow[]
  readonly protocolErrors: ProtocolErrors[]
}

/**
 * Reads one statistic (a MetricFamily). Envoy writes the name first, so the rest of an unwanted statistic is not even
 * read.
 */
function readFamily(cursor: Cursor, end: number, { clusters, statuses, overflows, protocolErrors }: Found): void {
  const wanted = cursor.at < end && cursor.varint(end) === TAG.name ? cursor.wantedName(end) : undefined
  if (wanted === undefined) {
    cursor.at = end
    return
  }
  if ('limit' in wanted) {
    const count = readMetrics(cursor, end, noStats(), 'errors').errors
    if (count > 0 && overflows.length < MAX_OVERFLOWS) overflows.push({ ...wanted, count })
    return
  }
  if ('upstream' in wanted) {
    const count = readMetrics(cursor, end, noStats(), 'errors').errors
    if (count > 0 && protocolErrors.length < MAX_UPSTREAMS_WITH_ERRORS) protocolErrors.push({ ...wanted, count })
    return
  }
  const { stat, cluster } = wanted
  if (typeof stat === 'number') {
    const Count = readMetrics(cursor, end, noStats(), 'responses').responses
    if (Count > 0) statuses.push({ cluster, Code: stat, Count })
    return
  }
  let stats = clusters.get(cluster)
  if (stats === undefined) {
    if (clusters.size >= MAX_CLUSTERS_PER_REPORT)
      throw new Error(`it has more than ${MAX_CLUSTERS_PER_REPORT} clusters`)
    stats = noStats()
    clusters.set(cluster, stats)
  }
  readMetrics(cursor, end, stats, stat)
}

function readMetrics(cursor: Cursor, end: number, stats: ClusterStats, stat: Stat): ClusterStats {
  while (cursor.at < end) {
    const tag = cursor.varint(end)
    if (tag === TAG.metric) readMetric(cursor, cursor.span(end), stats, stat)
    else cursor.skip(tag, end)
  }
  return stats
}

function readMetric(cursor: Cursor, end: number, stats: ClusterStats, stat: Stat): void {
  while (cursor.at < end) {
    const tag = cursor.varint(end)
    if (stat === 'latency' && tag === TAG.summary) readSummary(cursor, cursor.span(end), stats)
    else if (stat !== 'latency' && (tag === TAG.counter || tag === TAG.gauge)) {
      stats[stat] = inRange(readDoubles(cursor, cursor.span(end))[0])
    } else cursor.skip(tag, end)
  }
}

function readSummary(cursor: Cursor, end: number, stats: ClusterStats): void {
  while (cursor.at < end) {
    const tag = cursor.varint(end)
    if (tag === TAG.sampleCount) stats.latency = inRange(cursor.varint(end))
    else if (tag === TAG.quantile && stats.quantiles.length < 2 * MAX_QUANTILES) {
      const [quantile, ms] = readDoubles(cursor, cursor.span(end))
      // Skip NaN quantiles, which Envoy sends for an interval without requests.
      if (!Number.isNaN(ms)) stats.quantiles.push(Math.min(1, inRange(quantile)), inRange(ms))
    } else cursor.skip(tag, end)
  }
}

/** Reads the first two fields of a message. */
function readDoubles(cursor: Cursor, end: number): readonly [number, number] {
  let first = 0
  let second = 0
  while (cursor.at < end) {
    const tag = cursor.varint(end)
    if (tag === TAG.firstDouble) first = cursor.double(end)
    else if (tag === TAG.secondDouble) second = cursor.double(end)
    else cursor.skip(tag, end)
  }
  return [first, second]
}

function inRange(value: number): number {
  if (value >= 0 && value <= MAX_VALUE) return value
  throw new Error(`the value ${value} is out of range`)
}

/**
 * The reports of a sidecar. envoy-statistics.txt lists what Envoy 1.40 sent as a sidecar with HTTP upstreams; it sent
 * the names with CLUSTER or UPSTREAM once for each upstream. The application's cluster gets an upstream's statistics too.
 */
import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { BoundedMap } from '#base'
import { shortStatsMatcher } from '#xds'
import { clusterOf, field, statisticValue } from '../../src/xds/traffic/testing/report-fixture.ts'

/** The response times of an average interval. */
export const TIMES = { count: 500, times: [1, 3, 6, 12, 25, 40, 95, 130, 240, 260] }
const NO_TIMES = { count: 0, times: TIMES.times.map(() => Number.NaN) }
/** The values of an average interval. Other counters stay at 0, and other gauges at 1. */
const BUSY: Readonly<Record<string, number>> = {
  upstream_rq_completed: 500,
  upstream_rq_total: 500,
  upstream_rq_200: 497,
  upstream_rq_2xx: 497,
  upstream_rq_500: 3,
  upstream_rq_5xx: 3,
  upstream_cx_total: 1,
  upstream_cx_active: 4,
  upstream_cx_tx_bytes_total: 120_000,
  upstream_cx_rx_bytes_total: 900_000,
}
/** A cluster has one of these multiples of the average in each interval. The lowest count takes one byte less. */
const LOADS = [0.2, 0.7, 0.85, 1, 1.15, 1.3, 1.8]
const FAMILY_TAG = 0x12
const KINDS = ['counter', 'gauge', 'summary']
const MAX_CACHED_UPSTREAMS = 100

const SHORT_LIST = new RegExp(`^${shortStatsMatcher([]).inclusion_list?.patterns?.[0]?.safe_regex?.regex}$`)
const nameFor = (pattern: string, upstream: string) =>
  pattern.replace('CLUSTER', upstream ? clusterOf(upstream) : 'local_app').replaceAll('UPSTREAM', upstream)

function valueAt(load: number, kind: string, pattern: string) {
  const last = pattern.slice(pattern.lastIndexOf('.') + 1)
  if (kind !== 'summary') return last in BUSY ? Math.round(BUSY[last]! * load) : Number(kind === 'gauge')
  if (load === 0 || !last.endsWith('rq_time')) return NO_TIMES
  return { count: Math.round(TIMES.count * load), times: TIMES.times.map((ms) => ms * Math.sqrt(load)) }
}

const TEMPLATES = readFileSync(new URL('envoy-statistics.txt', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => ({ kind: line.split(' ')[0]!, pattern: line.split(' ')[1]! }))
  .filter(({ pattern }) => SHORT_LIST.test(nameFor(pattern, 'api')))
  .map(({ kind, pattern }) => ({
    kind,
    pattern,
    /** The encoded value of a quiet interval, and then of each load. */
    values: [0, ...LOADS].map((load) => statisticValue(pattern, valueAt(load, kind, pattern))),
  }))

/** Returns the statistics of an upstream, or for '' the sidecar's own. */
const statisticsOf = (upstream: string) =>
  TEMPLATES.filter(({ pattern }) =>
    upstream ? /CLUSTER|UPSTREAM/.test(pattern) : !/UPSTREAM|CLUSTER\.ssl/.test(pattern),
  ).map(({ kind, pattern, values }) => {
    const name = nameFor(pattern, upstream)
    const order = KINDS.indexOf(kind) * 2 ** 32 + crc32(name)
    return { upstream, name: Buffer.from(field(1, Buffer.from(name))), values, order }
  })
type Statistics = ReturnType<typeof statisticsOf>

/** Neighbouring proxies share most of their upstreams. */
const recent = new BoundedMap<string, Statistics>({ maxEntries: MAX_CACHED_UPSTREAMS })

/** The reports of an Envoy with the short list of statistics. */
export class EnvoyReport {
  readonly #upstreams: readonly string[]
  readonly #statistics: Statistics
  readonly #maxBytes: number

  constructor(upstreams: readonly string[]) {
    this.#upstreams = ['', ...upstreams]
    // Envoy sends each kind in the order of a hash table.
    this.#statistics = this.#upstreams
      .flatMap((upstream) => recent.touchOrCreate(upstream, statisticsOf))
      .sort((left, right) => left.order - right.order)
    this.#maxBytes = this.#statistics.reduce(
      (sum, { name, values }) => sum + 3 + name.length + values.at(-1)!.length,
      0,
    )
  }

  /** Returns a StreamMetricsMessage with new values. A protobuf library would take longer than the server. */
  next(isBusy = true): Buffer {
    const loads = new Map(this.#upstreams.map((upstream) => [upstream, isBusy ? 1 + randomInt(LOADS.length) : 0]))
    const message = Buffer.allocUnsafe(this.#maxBytes)
    let at = 0
    for (const { upstream, name, values } of this.#statistics) {
      const value = values[loads.get(upstream)!]!
      const length = name.length + value.length
      message[at++] = FAMILY_TAG
      if (length >= 128) message[at++] = length | 128
      message[at++] = length >= 128 ? length >> 7 : length
      message.set(name, at)
      message.set(value, at + name.length)
      at += length
    }
    return message.subarray(0, at)
  }
}

/**
 * The report of a busy Envoy. envoy-statistics.txt lists what Envoy 1.40 sent as a sidecar with HTTP upstreams; it sent
 * the names with CLUSTER or UPSTREAM once for each upstream.
 */
import { readFileSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { shortStatsMatcher } from '#xds'
import { clusterOf, statistic, type Value } from '../src/xds/traffic/testing/report-fixture.ts'

/** The response times of one interval. */
export const TIMES = { count: 500, times: [1, 3, 6, 12, 25, 40, 95, 130, 240, 260] }
const BUSY: Readonly<Record<string, number>> = {
  ...{ upstream_rq_completed: 500, upstream_rq_total: 500, upstream_rq_5xx: 3, upstream_cx_active: 4 },
  ...{ upstream_cx_tx_bytes_total: 120_000, upstream_cx_rx_bytes_total: 900_000 },
}

const STATISTICS = readFileSync(new URL('envoy-statistics.txt', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => {
    const [kind, name = ''] = line.split(' ')
    const value: Value = kind === 'summary' ? TIMES : (BUSY[name.slice(name.lastIndexOf('.') + 1)] ?? 1)
    return { name, value, isPerUpstream: /CLUSTER|UPSTREAM/.test(name) }
  })

const SHORT_LIST = new RegExp(`^${shortStatsMatcher([]).inclusion_list?.patterns?.[0]?.safe_regex?.regex}$`)

/** The encoded statistics of each upstream, and under '' those of none. */
const encoded = new Map<string, { bytes: Uint8Array; order: number; isListed: boolean }[]>()

function statisticsOf(upstream: string) {
  const statistics =
    encoded.get(upstream) ??
    STATISTICS.filter(({ isPerUpstream }) => isPerUpstream === (upstream !== '')).map((each) => {
      const name = each.name.replace('CLUSTER', clusterOf(upstream)).replaceAll('UPSTREAM', upstream)
      return { bytes: statistic(name, each.value), order: crc32(name), isListed: SHORT_LIST.test(name) }
    })
  // Neighbouring proxies share most of their upstreams.
  if (encoded.size > 100) encoded.clear()
  encoded.set(upstream, statistics)
  return statistics
}

/** Returns a StreamMetricsMessage. Like Envoy's, it has the statistics in the order of a hash table. */
export function busyReport(upstreams: readonly string[], isShort = true): Buffer {
  const statistics = ['', ...upstreams]
    .flatMap(statisticsOf)
    .filter(({ isListed }) => isListed || !isShort)
    .sort((left, right) => left.order - right.order)
  return Buffer.concat(statistics.map(({ bytes }) => bytes))
}

/**
 * Read throughput with worker threads. Each serving thread is limited to a tenth of a core, so that the load generator
 * is never the bottleneck and a two-core machine can show how more cores would scale.
 *
 * Baseline: the main thread alone, with the same limit.
 */
import assert from 'node:assert/strict'
import { Child, median } from '../support/child.ts'
import { load, open } from '../support/http-load.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { load as loadDns, query } from './dns.ts'
import { shareOut } from './thread-shares.ts'

const CONNECTIONS = sized(512, 16)
const DNS_SOCKETS = sized(256, 8)
const RUN_MS = sized(1_000, 200)
const ROUNDS = sized(3, 1)
const SHARE = 0.1
const ANSWERING = ['node-MainThread', 'reader']
const PATH = '/v1/health/service/service-100'
const NAME = 'service-100.service.consul'
const TYPE_A = 1

/** Median responses per second. */
async function rateOf(ask: () => Promise<number>): Promise<number> {
  const rates: number[] = []
  await ask()
  for (let round = 0; round < ROUNDS; round++) {
    const startMs = performance.now()
    const answers = await ask()
    rates.push((answers * 1_000) / (performance.now() - startMs))
  }
  return median(rates)
}

async function rates(readers: number): Promise<{ readonly http: number; readonly dns: number }> {
  const child = await Child.start()
  try {
    const ports = await child.command({ kind: 'share', readers })
    if (ports.kind !== 'shared') throw new Error('the server did not open its ports')
    const connections = await open(ports.api, PATH, CONNECTIONS)
    const { threads, free } = shareOut(child.pid, ANSWERING, SHARE)
    const http = await rateOf(() => load(connections, RUN_MS))
    for (const connection of connections) connection.close()
    const message = query(NAME, TYPE_A)
    const dns = await rateOf(async () => {
      const answers = Array.from({ length: DNS_SOCKETS }, () => loadDns(ports.dns, message, RUN_MS, 1))
      return (await Promise.all(answers)).reduce((sum, count) => sum + count, 0)
    })
    free()
    assert.equal(threads, readers + 1, 'a thread has no limit')
    return { http, dns }
  } finally {
    await child.stop()
  }
}

export async function run(): Promise<BenchResult[]> {
  const alone = await rates(0)
  const results: BenchResult[] = []
  for (const [threads, ratioAtLeast] of [
    [2, 1.8],
    [4, 3.4],
  ] as const) {
    const many = await rates(threads - 1)
    const by = `by ${threads} threads with a tenth of a core each; baseline: one thread`
    results.push(
      benchResult(`GET health/service, 25 instances, answered ${by}`, '/s', many.http, alone.http, { ratioAtLeast }),
      benchResult(`DNS queries answered ${by}`, '/s', many.dns, alone.dns, { ratioAtLeast }),
    )
  }
  return results
}

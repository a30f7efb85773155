/**
 * Finds hand-written copies of the parts that src/base provides: time units, evictions, retry loops and addresses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTree } from './checkout.ts'

interface Rule {
  readonly use: string
  readonly pattern: RegExp
  /** Copies that the pattern must find. */
  readonly samples: readonly string[]
  /** The files that match for a good reason, with that reason. */
  readonly exceptions?: Readonly<Record<string, string>>
}

const RULES: readonly Rule[] = [
  {
    use: 'the time units',
    pattern: /\bconst (?:[NM]S_PER_\w+|(?:SECOND|MINUTE|HOUR|DAY)_MS) =|\b(?:3_600_000|86_400_000)\b|[*/] 1e[69]\b/,
    samples: ['const MS_PER_S = 1000', 'const ms = ns / 1e6', 'const TTL_MS = 3_600_000'],
  },
  {
    use: 'BoundedMap',
    pattern: /\.keys\(\)\.next\(\)|(?:delete|drop|forget)\((?:\.\.\.)?oldest\b/,
    samples: ['cache.keys().next().value', 'this.#drop(oldest)'],
  },
  {
    use: 'RetryLoop',
    pattern: /\bnew Backoff\(|\b(?:sleep|after)\(.*RETRY_MS|\} catch\b.*\{\n(?:.*[^}\n]\n){0,8}? *await sleep\(/,
    samples: [
      'new Backoff(RETRY, random)',
      'sleep(clock, RETRY_MS)',
      'clock.after(RETRY_MS, again)',
      '} catch {\n  log()\n  await sleep(clock, 5)',
    ],
    exceptions: {
      'src/agent/client/server-calls.ts': 'runs for every request, so it creates a backoff only after a failure',
      'src/agent/services/catalog-sync.ts': 'callers await single passes, in which each service can fail separately',
      'src/api/workers/main-link.ts': 'socket callbacks retry each client connection, within a deadline',
      'src/federation/gateways/probe.ts': 'one timer serves the backoffs of all datacenters',
      'src/federation/trust/promotion/exchange.ts': 'chooses the partners and the notice again after each exchange',
      'src/federation/trust/promotion/handover.ts': 'polls for progress, and gives up at the first error',
      'src/peering/establish.ts': 'a request waits for it, and gets the last error after a deadline',
      'src/proxy/gateway/traffic-report.ts': 'reports periodically, and does not repeat a failed report',
      'src/state/follower.ts': 'the state is stale until the reload, so the delay must not grow',
      'src/store/etcd/client.ts': 'fails over to the next etcd member without a delay, within the deadline of one call',
      'src/store/etcd/generation-tracker.ts': 'reads and writes await single attempts, and the delay must not grow',
      'src/store/etcd/leases.ts': 'waits for a lease to become free',
      'src/store/etcd/member-process.ts': 'restarts a process when it exits',
      'src/store/etcd/replacement.ts': 'renews a lease, so the delay must not grow',
    },
  },
  { use: 'withoutBrackets()', pattern: /\/\^\\\[\|\\\]\$\//, samples: [String.raw`host.replace(/^\[|\]$/g, '')`] },
]

const sources = [...readTree('src', ['.ts'])].filter(([path]) => !/^src\/base\/|\/testing\/|\.test\.ts$/.test(path))

for (const { use, pattern, samples, exceptions = {} } of RULES) {
  test(`source files use ${use} from #base instead of a copy`, () => {
    for (const sample of samples) assert.match(sample, pattern)
    const found = sources.filter(([, source]) => pattern.test(source)).map(([path]) => path)
    assert.deepEqual(found.sort(), Object.keys(exceptions).sort())
  })
}

/**
 * Per-member cost in a gossip pool of thousands, and the convergence time of a federation of a thousand datacenters.
 * Both are simulated in one process on a simulated clock (test/simulation/).
 *
 * Baseline for the per-member cost: members of the same pool that know only a tenth of it, during the same period. They
 * send and receive the same traffic, so any difference is due to the size of the member list. Push/pull inherently
 * carries the whole list and is excluded.
 */
import { FederationNetwork } from '../../test/simulation/federation-network.ts'
import { GossipNetwork } from '../../test/simulation/gossip-network.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const MEMBERS = sized(5_000, 100)
const KNOWN_BY_MOST = sized(500, 10)
/** One in this many members knows the whole pool. */
const ONE_IN = 20
const SETTLED_MS = 10_000
const MEASURED_MS = 30_000
/** A longer step is assumed to have been preempted, and is ignored. */
const INTERRUPTED_MS = 1

const DATACENTERS = sized(1_000, 20)
/** Datacenters start in batches of this size, `START_MS` apart. */
const TOGETHER = 10
const START_MS = 100
const MAX_AGREE_MS = 600_000

interface Cost {
  steps: number
  ms: number
}

function memberCost(): BenchResult {
  const pool = new GossipNetwork({ seed: 1, timing: { pushPullIntervalMs: 0 } })
  const knowsAll = (index: number) => index % ONE_IN === 0
  pool.addSettled(MEMBERS, (index) => (knowsAll(index) ? MEMBERS : KNOWN_BY_MOST))
  pool.run(SETTLED_MS)
  const all: Cost = { steps: 0, ms: 0 }
  const few: Cost = { steps: 0, ms: 0 }
  const large = new Set([...pool.nodes.values()].filter((_, index) => knowsAll(index)))
  pool.onStep = (node, tookMs) => {
    if (tookMs > INTERRUPTED_MS) return
    const cost = large.has(node) ? all : few
    cost.steps++
    cost.ms += tookMs
  }
  pool.run(MEASURED_MS)
  const perSecond = (cost: Cost, members: number) => (1_000 * cost.ms) / members / (MEASURED_MS / 1_000)
  return benchResult(
    `time of a LAN member per second in a pool of ${MEMBERS}, all of which it knows; baseline: one that knows ${KNOWN_BY_MOST}`,
    'µs',
    perSecond(all, large.size),
    perSecond(few, MEMBERS - large.size),
    { ratioAtMost: 1.3 },
  )
}

/**
 * Starts all datacenters within seconds, then moves one gateway. Measures the simulated time until every datacenter
 * knows all the others and their gateways.
 */
async function agreement(): Promise<readonly BenchResult[]> {
  const network = new FederationNetwork({ seed: 1 })
  const { clock } = network.pool
  const untilAgreed = async (): Promise<number> => {
    const sinceMs = clock.nowMs()
    const hasAgreed = await network.runUntil(() => network.missing().length === 0, MAX_AGREE_MS)
    if (!hasAgreed) throw new Error(`${DATACENTERS} datacenters did not converge`)
    return (clock.nowMs() - sinceMs) / 1_000
  }
  for (let index = 1; index <= DATACENTERS; index++) {
    network.add(`dc${index}`, 1)
    if (index % TOGETHER === 0) await network.run(START_MS)
  }
  const start = await untilAgreed()
  const [, moving] = network.datacenters.values()
  if (moving) network.moveGateway(moving)
  const move = await untilAgreed()
  network.stop()
  return [
    benchResult(`${DATACENTERS} datacenters agree after the last has started`, 's', start, undefined, {
      valueAtMost: 30,
    }),
    benchResult(`${DATACENTERS} datacenters know a gateway that has moved`, 's', move, undefined, { valueAtMost: 5 }),
  ]
}

export async function run(): Promise<readonly BenchResult[]> {
  return [memberCost(), ...(await agreement())]
}

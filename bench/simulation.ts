/**
 * What a member costs in a pool of thousands, and how long a federation of a thousand datacenters takes to agree: simulated, in one
 * process, on simulated time (test/simulation/).
 *
 * Yardstick of a member's cost: members of the same pool that know a tenth of it, in the same seconds. They send and get as much, so
 * what is more is what grows with the list. Push/pulls carry the whole list by their nature and are left out.
 */
import { FederationNetwork } from '../test/simulation/federation-network.ts'
import { GossipNetwork } from '../test/simulation/gossip-network.ts'
import { type BenchResult, benchResult } from './result.ts'

const MEMBERS = 5_000
const KNOWN_BY_MOST = 500
/** One of so many members knows all. */
const ONE_IN = 20
const SETTLED_MS = 10_000
const MEASURED_MS = 30_000
/** A step that took longer was interrupted by the machine. */
const INTERRUPTED_MS = 1

const DATACENTERS = 1_000
/** So many start at once, with such a pause after them. */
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

/** All start within seconds, then one gateway moves: simulated time until every datacenter knows all others and their gateways. */
async function agreement(): Promise<readonly BenchResult[]> {
  const network = new FederationNetwork({ seed: 1 })
  const { clock } = network.pool
  const untilAgreed = async (): Promise<number> => {
    const sinceMs = clock.nowMs()
    const hasAgreed = await network.runUntil(() => network.missing().length === 0, MAX_AGREE_MS)
    if (!hasAgreed) throw new Error(`${DATACENTERS} datacenters do not agree`)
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

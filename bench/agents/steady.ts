/**
 * Leader changes, lost locks and failed requests on slow machines, and the failover after a crash.
 *
 * Baseline: Consul, at the same time and with the same pauses. SIGSTOP pauses a server together with its etcd member.
 * `HANSE_FAULTS=throttled,crash` selects faults.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { DatacenterNode } from '../../test/support/consul.ts'
import { eventually } from '../../test/support/eventually.ts'
import { SlowMachines } from '../../test/support/slow-machines.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { LOOP_WAIT_MS, LockHolder } from './lock-holder.ts'

/** Their cycles are spread evenly, so that a fault meets every phase. */
const HOLDERS = 10
const FAULT_MS = sized(25_000, 3_000)
/** Lets an election that the fault has started end. */
const AFTERMATH_MS = sized(3_000, 0)

/** Figures by name. Those in seconds have a name that starts with "time". */
type Figures = Readonly<Record<string, number>>

interface Fault {
  readonly label: string
  inject(machines: SlowMachines): Promise<unknown>
  /** Waits for an event after the fault, whose time is a result. */
  readonly times?: (machines: SlowMachines, leader: DatacenterNode) => Readonly<Record<string, Promise<unknown>>>
}

async function dutyCycle(machines: SlowMachines, nodes: readonly DatacenterNode[], pauseMs: number, runMs: number) {
  for (let round = 0; round < Math.round(FAULT_MS / (pauseMs + runMs)); round++) {
    await machines.pause(nodes, pauseMs)
    await delay(runMs)
  }
}

/** Each machine's period is a little longer than the previous one's, so that their phases drift. */
const throttle = (machines: SlowMachines, pauseMs: number, runMs: number) =>
  Promise.all(machines.machines.map((node, at) => dutyCycle(machines, [node], pauseMs * (1 + at / 10), runMs)))

async function throttleUntil(machines: SlowMachines, node: DatacenterNode, event: Promise<void>): Promise<void> {
  const happened = event.then(() => true)
  while (!(await Promise.race([happened, delay(25)]))) await machines.pause([node], 75)
}

const FAULTS: Readonly<Record<string, Fault>> = {
  throttled: { label: 'every machine runs 10 ms in about 200 ms', inject: (all) => throttle(all, 170, 10) },
  starved: { label: 'every machine runs 0.1 s in about 1 s', inject: (all) => throttle(all, 800, 100) },
  'leader-pauses': {
    label: "the leader's machine pauses for 4 s in 6 s",
    inject: async (all) => dutyCycle(all, [await all.leader()], 4_000, 2_000),
  },
  'all-pause': {
    label: 'all machines pause for 3 s in 4 s',
    inject: (all) => dutyCycle(all, all.machines, 3_000, 1_000),
  },
  'no-quorum': {
    label: 'both followers pause for 15 s',
    async inject(all) {
      const leader = await all.leader()
      const followers = all.servers.filter((server) => server !== leader)
      await delay(sized(LOOP_WAIT_MS, 0))
      await all.pause(followers, sized(15_000, 2_000))
    },
  },
  restart: {
    label: 'the agent is killed, and starts while it runs 25 ms in 100 ms',
    async inject({ agent, product }) {
      await agent.stop('SIGKILL')
      agent.start(product)
    },
    times: (all) => ({
      'time until the agent has rejoined': all.agent.program.says(/re-joined to previously known node/i),
      'time until the agent serves': throttleUntil(all, all.agent, all.agent.serves()),
    }),
  },
  // This fault comes last, because the server stays down.
  crash: {
    label: "the leader's processes are killed",
    inject: async (all) => all.signal(await all.leader(), 'SIGKILL'),
    times: (all, former) => ({
      'time until a write succeeds': eventually('a write succeeds', () => all.agent.api('PUT', 'kv/crash', '1')),
      'time until there is a new leader': all.leader(former),
    }),
  },
}

async function measure(machines: SlowMachines, name: string, fault: Fault): Promise<Figures> {
  const leader = await machines.leader()
  const { elections, agent } = machines
  const holders = Array.from({ length: HOLDERS }, (_, at) => new LockHolder(agent.httpAddress, `${name}/${at}`))
  await Promise.all(holders.map((holder) => holder.acquire()))
  const end = new AbortController()
  const holding = holders.map((holder, at) => holder.hold((at * LOOP_WAIT_MS) / HOLDERS, end.signal))
  await fault.inject(machines)
  const injectedMs = performance.now()
  const times = await Promise.all(
    Object.entries(fault.times?.(machines, leader) ?? {}).map(([figure, event]) =>
      event.then(() => [figure, (performance.now() - injectedMs) / 1_000]),
    ),
  )
  await delay(AFTERMATH_MS)
  end.abort()
  await Promise.all(holding)
  const sum = (count: (holder: LockHolder) => number) => holders.reduce((total, holder) => total + count(holder), 0)
  return {
    'leader changes': machines.elections - elections,
    'lost locks': sum(({ lostLocks }) => lostLocks),
    demotions: sum(({ demotions }) => demotions),
    'failed requests': sum(({ failedRequests }) => failedRequests),
    ...Object.fromEntries(times),
  }
}

/** Injects each fault into both products. */
export async function run(): Promise<readonly BenchResult[]> {
  const cleanups: (() => Promise<void>)[] = []
  const context = { after: (cleanup: () => Promise<void>) => cleanups.push(cleanup) }
  const selected = process.env.HANSE_FAULTS?.split(',')
  const results: BenchResult[] = []
  try {
    const both = await Promise.all([SlowMachines.start(context, 'hanse'), SlowMachines.start(context, 'consul')])
    for (const [name, fault] of Object.entries(FAULTS)) {
      if (selected && !selected.includes(name)) continue
      await Promise.all(both.map((machines) => machines.healthy()))
      const [hanse = {}, consul = {}] = await Promise.all(both.map((machines) => measure(machines, name, fault)))
      process.stdout.write(`  ${name} ${JSON.stringify({ hanse, consul })}\n`)
      for (const [figure, value] of Object.entries(hanse)) {
        const question = `${fault.label}: ${figure}`
        const baseline = consul[figure] ?? 0
        // A count is often zero, so it has no ratio.
        results.push(
          figure.startsWith('time')
            ? benchResult(`${question}; baseline: Consul`, 's', value, baseline, { ratioAtMost: 1 })
            : benchResult(`${question}; goal: Consul's count`, 'times', value, undefined, { valueAtMost: baseline }),
        )
      }
    }
    return results
  } finally {
    await Promise.all(cleanups.map((cleanup) => cleanup()))
  }
}

/**
 * Runs the soak, and prints a line of JSON for each sample and one for each figure's growth after the first third.
 * bench/README.md describes the arguments.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { MINUTE_MS } from '#base'
import { Fleet, inParallel, numbers } from '../../test/support/fleet/fleet.ts'
import { KubeServer } from '../../test/support/kube-api.ts'
import { INSPECTED } from '../fleet/inspector.ts'
import { Reports } from '../fleet/reports.ts'
import { median } from '../support/child.ts'
import { Churn } from './churn.ts'
import { ClientAgent } from './client-agent.ts'
import { Cluster } from './cluster.ts'
import { startController } from './controller.ts'
import { enterNamespaces, stopOnExit } from './process.ts'
import { RealPod } from './real-pod.ts'
import { Sampler } from './sampler.ts'
import { retried } from './wait.ts'

const SAMPLES_PER_MEDIAN = 3

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '45' },
    rate: { type: 'string', default: '6' },
    namespaces: { type: 'string', default: '10' },
    samples: { type: 'string', default: '45' },
    snapshots: { type: 'string' },
  },
})
enterNamespaces()

const print = (line: object) => process.stdout.write(`${JSON.stringify(line)}\n`)
const fleet = new Fleet({ settings: { client_addr: '0.0.0.0' }, serverPrefix: INSPECTED })

async function soak(churn: Churn, sampler: Sampler, { created }: Cluster): Promise<void> {
  const [minutes, count] = [Number(values.minutes), Number(values.samples)]
  const third = Math.ceil(count / 3)
  const stepsPerSample = Math.ceil((minutes * Number(values.rate)) / count)
  const stepMs = (minutes * MINUTE_MS) / count / stepsPerSample
  const samples: Readonly<Record<string, number>>[] = []
  const startMs = performance.now()
  // A slow machine takes longer, but does not replace less.
  while (samples.length < count) {
    await inParallel(numbers(stepsPerSample), async (step) => {
      await delay(Math.max(0, startMs + (samples.length * stepsPerSample + step) * stepMs - performance.now()))
      await churn.add()
      await churn.remove()
    })
    // A busy Envoy may time out, and a copy of the store may catch it in the middle of a write.
    samples.push(await retried('a sample is complete', () => sampler.sample()))
    print({ minute: Number(((performance.now() - startMs) / MINUTE_MS).toFixed(1)), ...created, ...samples.at(-1) })
    if (values.snapshots && [third, count].includes(samples.length))
      await sampler.saveSnapshots(join(values.snapshots, samples.length === count ? 'end' : 'third'))
  }
  for (const figure of Object.keys(samples[0] ?? {})) {
    const [before = 0, after = 0] = [third, count].map((end) => {
      const last = samples.slice(0, end).slice(-Math.min(third, SAMPLES_PER_MEDIAN))
      return median(last.map((sample) => sample[figure] ?? 0))
    })
    print({ figure, before, after, growthPercent: Number((100 * (after / before - 1)).toFixed(1)) })
  }
}

const exit = stopOnExit(fleet.bed.programs, () => fleet.stop())
await fleet.start()
const kube = await KubeServer.start({ after: () => undefined })
const controller = startController(fleet, kube)
const agent = new ClientAgent(fleet)
const cluster = new Cluster(fleet, kube)
const real = await RealPod.start(fleet, cluster)
// No intention closes the lanes of this pod's departed callers, so they stay until they expire.
const open = await RealPod.start(fleet, cluster)
await cluster.allow(open.workload, [{ namespace: '*', name: '*' }])
const sampler = new Sampler(fleet, { envoy: real, openEnvoy: open })
await sampler.attach('server', fleet.datacenter.server!)
await sampler.attach('controller', controller)
await sampler.attach('agent', agent.program)
const churn = new Churn(cluster, agent, real)
// Only the permanent Services' pods report traffic, because the history keeps each pair of services for an hour.
new Reports(fleet, cluster.created.services, Number.POSITIVE_INFINITY)
await inParallel(numbers(Number(values.namespaces)), () => churn.add())
await soak(churn, sampler, cluster)
await exit(0)

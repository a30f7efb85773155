/**
 * Runs one fleet through the named steps, and prints a line of JSON for each. bench/README.md describes the arguments.
 */
import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'
import { Fleet, inParallel } from '../../test/support/fleet/fleet.ts'
import { KINDS } from '../../test/support/fleet/resource-pool.ts'
import { HANSE } from '../../test/support/programs.ts'
import { baselineRelease } from '../support/baseline.ts'
import { INSPECTED } from './inspector.ts'
import { MemoryLimit } from './memory-limit.ts'
import { type Figures, Meter } from './meter.ts'
import { RealPods, setUpNetwork } from './real-pods.ts'
import { crash } from './restart.ts'
import { ONE_RECEIVER, pinToLastServer, restartLostServers } from './server-loss.ts'
import { type Scenario, STEPS } from './steps.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    servers: { type: 'string', default: '1' },
    services: { type: 'string', default: '20' },
    pods: { type: 'string', default: '40' },
    upstreams: { type: 'string', default: '10' },
    rounds: { type: 'string', default: '5' },
    'warm-up': { type: 'string', default: '0' },
    window: { type: 'string', default: '300' },
    rolling: { type: 'string', default: '10' },
    connected: { type: 'string' },
    settings: { type: 'string', default: '{}' },
    memory: { type: 'string' },
    neighbor: { type: 'string', default: '0' },
    released: { type: 'boolean' },
    'own-core': { type: 'boolean', default: false },
    'one-receiver': { type: 'boolean', default: false },
    real: { type: 'boolean' },
    isolated: { type: 'boolean' },
    stdin: { type: 'boolean' },
    list: { type: 'boolean' },
    profile: { type: 'string' },
    'live-heap': { type: 'boolean', default: false },
    'heap-snapshot': { type: 'boolean' },
  },
})

function stepNamed(name: string) {
  const step = STEPS[name]
  if (step === undefined) throw new Error(`unknown step "${name}"; available: ${Object.keys(STEPS).join(', ')}`)
  return { name, step }
}

const steps = positionals.map(stepNamed)
// Installed first, because the namespace cannot reach the package registry.
const baseline = values.released ? baselineRelease() : undefined
if (values.real && !values.isolated) {
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1), '--isolated']
  process.exit(spawnSync('unshare', ['--net', ...command], { stdio: 'inherit' }).status ?? 1)
}
if (values.real) setUpNetwork()
if (values.profile) mkdirSync(values.profile, { recursive: true })

const layout = values['one-receiver'] ? ONE_RECEIVER : undefined
const program = baseline?.program ?? HANSE
const limit = values.memory ? new MemoryLimit(Number(values.memory), Number(values.neighbor)) : undefined
const isInspected = values['live-heap'] || Boolean(values.profile)
const fleet = new Fleet({
  program,
  servers: Number(values.servers),
  ...baseline,
  ...layout,
  settings: { ...layout?.settings, ...(values.real && { client_addr: '0.0.0.0' }), ...JSON.parse(values.settings) },
  serverPrefix: [...(limit?.prefix ?? []), ...(isInspected ? INSPECTED : [])],
})
const meter = new Meter(fleet, isInspected, values.profile)
const scenario: Scenario = {
  fleet,
  meter,
  services: Number(values.services),
  upstreams: values.upstreams === 'all' ? 'all' : Number(values.upstreams),
  rounds: Number(values.rounds),
  warmUpRounds: Number(values['warm-up']),
  windowMs: Number(values.window),
  hasOwnCores: values['own-core'],
  hasOneReceiver: values['one-receiver'],
  readinessChanges: 0,
  denies: 0,
  rollingPods: Number(values.rolling),
}

async function report(step: string, work: () => Promise<Figures | undefined>): Promise<void> {
  const figures = await meter.measure(step, work)
  // Before the line, which starts the other fleet's turn.
  if (step === 'stop' || step === 'crash') await restartLostServers(fleet)
  const rounded = Object.entries(figures).map(([name, value]) => [name, Number(value.toPrecision(4))])
  process.stdout.write(`${JSON.stringify({ step, ...Object.fromEntries(rounded) })}\n`)
  for (const [reason, count] of [...fleet.totals.closed].slice(0, 5))
    process.stderr.write(`  ${count} streams closed: ${reason}\n`)
  fleet.totals.closed.clear()
}

async function runStep({ name, step }: ReturnType<typeof stepNamed>): Promise<void> {
  const startMs = Date.now()
  if (scenario.reports) scenario.reports.isPaused = false
  if (name === 'restart' || name === 'upgrade') scenario.lost = await crash(fleet, name === 'upgrade' ? HANSE : program)
  await report(name, async () => ({
    ...(await step(scenario)),
    ...(name !== 'deny' && scenario.real?.callsSince(startMs)),
  }))
  if (scenario.reports) scenario.reports.isPaused = true
}

function listResources(): void {
  for (const { name, bytes } of KINDS.flatMap((kind) => [...fleet.pods][0]?.envoy?.resources(kind) ?? []))
    process.stderr.write(`${name.kind} ${name.text} ${bytes.length}\n`)
}

try {
  await fleet.start()
  await report('register', async () => {
    await fleet.populate(scenario.services, Number(values.pods), scenario.upstreams)
    await inParallel(fleet.pods, (pod) => fleet.login(pod))
    return undefined
  })
  if (layout) pinToLastServer(fleet)
  if (values.real) scenario.real = await RealPods.start(fleet, program)
  await report('connect', async () => {
    await fleet.connect([...fleet.pods].slice(0, Number(values.connected ?? values.pods)))
    await meter.settle()
    return { clusters: [...fleet.pods][0]?.envoy?.resources('clusters').length ?? 0 }
  })
  if (values.list) listResources()
  for (const step of steps) await runStep(step)
  if (values.stdin) for await (const name of createInterface(process.stdin)) await runStep(stepNamed(name))
  if (values['heap-snapshot'])
    await (await meter.inspector())?.saveHeapSnapshot(join(values.profile ?? '', 'server.heapsnapshot'))
} finally {
  scenario.reports?.stop()
  await fleet.stop()
  await limit?.remove()
}

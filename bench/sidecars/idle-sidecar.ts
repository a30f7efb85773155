/**
 * The CPU time of idle sidecars in injected pods, with this build and with the previous release. The baseline is a
 * static Envoy that terminates mTLS. All Envoys run at the same time. Requires root and HANSE_ENVOY.
 */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import { connect, type TLSSocket } from 'node:tls'
import { SIDECAR_PORTS } from '#base'
import { identityOf } from '../../test/support/envoy-service.ts'
import { eventually } from '../../test/support/eventually.ts'
import { Fleet, inParallel, numbers, serviceName } from '../../test/support/fleet/fleet.ts'
import { HANSE } from '../../test/support/programs.ts'
import { runEnvoy } from '../fleet/loopback-sidecar.ts'
import { setUpNetwork, startPod } from '../fleet/real-pods.ts'
import { baselineRelease, NO_WORSE } from '../support/baseline.ts'
import { staticIdentity } from '../support/loopback-mesh.ts'
import { memoryOf, scheduledUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { calledSidecar } from '../support/static-envoys.ts'

/** Longer than a health check is held, so that it includes the renewal of each. */
const WINDOW_SECONDS = sized(130, 1)
const SETTLE_MS = sized(6_000, 500)
const FIRST_CALLER = 1_000
const CASES = [false, true].flatMap((isConnected) => [5, sized(100, 10)].map((callers) => ({ callers, isConnected })))

/** Calls a pod, and keeps the connection open. */
async function call(fleet: Fleet, host: string, caller: string): Promise<TLSSocket> {
  const socket = connect({ host, port: SIDECAR_PORTS.public, ...(await identityOf(fleet.datacenter, caller)) })
  socket.on('error', () => undefined).write('GET /stream HTTP/1.1\r\nHost: app\r\n\r\n')
  await once(socket, 'data', { signal: AbortSignal.timeout(5_000) })
  return socket.unref()
}

/** Starts a pod for each case. @param first - the number of the first pod, because all fleets share one network */
async function startSidecars(fleet: Fleet, program: string, first: number) {
  await fleet.start()
  const pods = numbers(first + CASES.length).map((service) => fleet.addPod(service))
  for (const { service } of pods) fleet.putService(service, 'tcp')
  await fleet.write()
  return Promise.all(
    CASES.map(async (each, at) => {
      const pod = pods[first + at]!
      const callers = numbers(each.callers).map((caller) => serviceName(FIRST_CALLER + caller))
      await fleet.setIntentions(serviceName(pod.service), callers)
      const { envoy } = await startPod(fleet, pod, program)
      const isReady = async () => (await fetch(`http://${pod.ip}:${SIDECAR_PORTS.ready}/ready`)).ok
      await eventually(`the Envoy of ${pod.name} is ready`, isReady)
      const sockets: TLSSocket[] = []
      if (each.isConnected) await inParallel(callers, async (caller) => sockets.push(await call(fleet, pod.ip, caller)))
      return { ...each, pid: envoy.pid, sockets }
    }),
  )
}

async function millicoresOf(pid: number, seconds: number): Promise<number> {
  const beforeUs = scheduledUsOf(pid)
  await setTimeout(seconds * 1_000)
  return (scheduledUsOf(pid) - beforeUs) / (seconds * 1_000)
}

async function measure(seconds: number): Promise<BenchResult[]> {
  setUpNetwork()
  const [settings, release] = [{ client_addr: '0.0.0.0' }, baselineRelease()]
  const [current, released] = [new Fleet({ settings }), new Fleet({ settings, ...release })]
  try {
    const sidecars = await startSidecars(current, HANSE, 0)
    const earlier = await startSidecars(released, release.program, CASES.length)
    const config = calledSidecar(0, 1, await staticIdentity(current), 'tcp')
    const staticEnvoy = runEnvoy(current, 'static', config)
    await setTimeout(SETTLE_MS)
    const baseline = millicoresOf(staticEnvoy.pid, seconds)
    const results = sidecars.map(async ({ callers, isConnected, pid, sockets }, at) => {
      const old = earlier[at]!
      const [now, before] = await Promise.all([millicoresOf(pid, seconds), millicoresOf(old.pid, seconds)])
      if ([...sockets, ...old.sockets].some(({ closed }) => closed)) throw new Error('an idle connection has closed')
      const subject = `An idle sidecar with ${callers} ${isConnected ? 'connected' : 'allowed'} callers`
      const mib = (of: number) => memoryOf(of) / 2 ** 20
      return [
        benchResult(`${subject}: CPU, against a static Envoy`, 'millicores', now, await baseline),
        benchResult(`${subject}: CPU, against ${release.version}`, 'millicores', now, before, NO_WORSE),
        benchResult(`${subject}: memory, against ${release.version}`, 'MiB', mib(pid), mib(old.pid), NO_WORSE),
      ]
    })
    return (await Promise.all(results)).flat()
  } finally {
    await Promise.all([current.stop(), released.stop()])
  }
}

/** Measures in a child process, because the pods need a network namespace of their own. */
export async function run(seconds = WINDOW_SECONDS): Promise<readonly BenchResult[]> {
  // The namespace cannot reach the package registry.
  baselineRelease()
  const command = [process.execPath, ...process.execArgv, import.meta.filename, '--isolated', String(seconds)]
  return JSON.parse(execFileSync('unshare', ['--net', ...command], { encoding: 'utf8' }))
}

if (process.argv[2] === '--isolated') process.stdout.write(JSON.stringify(await measure(Number(process.argv[3]))))

/**
 * What it costs that an application sees its callers' addresses: the CPU time of the called sidecar, including the
 * kernel's NAT, against a pod without those rules. Requires root and HANSE_ENVOY.
 *
 * The two pods are loaded alternately in short rounds, because machine speed drifts.
 */
import { AS_APPLICATION, envoyCpuUs, PodNetwork } from '../../test/netns/pod-network.ts'
import { ENVOY } from '../../test/support/envoy.ts'
import { eventually } from '../../test/support/eventually.ts'
import { median } from '../support/child.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { application } from '../support/static-envoys.ts'

const ROUNDS = sized(15, 1)
const REQUESTS = sized(3_000, 100)
const CONCURRENCY = 16
const PORT = 8080
const LOADS = [
  { what: 'an HTTP request', protocol: 'http', calls: REQUESTS, flags: '', goal: { ratioAtMost: 1.1 } },
  {
    what: 'a request on an open TCP connection',
    protocol: 'tcp',
    calls: REQUESTS,
    flags: '',
    goal: { ratioAtMost: 1.1 },
  },
  { what: 'a new TCP connection', protocol: 'tcp', calls: sized(400, 20), flags: '-H connection:close' },
]

async function startService(network: PodNetwork, number: number, protocol: string, preservesCallerIP: boolean) {
  const [name, address, ports] = [`s${number}`, `10.96.0.${number}`, { [PORT]: protocol }]
  await network.publish(name, [address], ports)
  const pod = await network.addPod(name, { ports, preservesCallerIP })
  await pod.machine.write('app.json', `${JSON.stringify(application(PORT)).replaceAll('127.0.0.1', pod.ip)}\n`)
  await pod.machine.start(`${ENVOY} -c app.json --concurrency 1 --disable-hot-restart`)
  return { pod, url: `http://${address}:${PORT}/`, called: [] as number[], both: [] as number[] }
}

async function measure(network: PodNetwork): Promise<readonly BenchResult[]> {
  const caller = await network.addPod('caller')
  const curl = (args: string) => caller.machine.run(`${AS_APPLICATION} curl -sS --fail --fail-early ${args} >/dev/null`)
  const results: BenchResult[] = []
  for (const [at, { what, protocol, calls, flags, goal }] of LOADS.entries()) {
    const own = await startService(network, 2 * at + 1, protocol, true)
    const plain = await startService(network, 2 * at + 2, protocol, false)
    for (const { url } of [own, plain]) await eventually('a call succeeds', () => curl(url))
    for (let round = 0; round < ROUNDS; round++) {
      for (const { pod, url, called, both } of [own, plain]) {
        const [calledUs, callerUs] = [await envoyCpuUs(pod), await envoyCpuUs(caller)]
        await curl(`--no-progress-meter --parallel --parallel-max ${CONCURRENCY} ${flags} '${url}[1-${calls}]'`)
        const usedUs = (await envoyCpuUs(pod)) - calledUs
        called.push(usedUs / calls)
        both.push((usedUs + (await envoyCpuUs(caller)) - callerUs) / calls)
      }
    }
    const question = (whose: string) => `CPU time of ${whose} for ${what}, against a pod without the caller's IP`
    results.push(
      benchResult(question('the called sidecar'), 'µs', median(own.called), median(plain.called)),
      benchResult(question('both sidecars'), 'µs', median(own.both), median(plain.both), goal),
    )
  }
  return results
}

export async function run(): Promise<readonly BenchResult[]> {
  const network = new PodNetwork()
  try {
    await network.start()
    return await measure(network)
  } finally {
    await network.stop()
  }
}

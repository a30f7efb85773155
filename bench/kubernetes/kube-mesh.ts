/**
 * Mesh benchmark on two real Kubernetes clusters: the time until a new pod receives calls, the time until an intention
 * is enforced, and the memory of a sidecar.
 *
 * Baseline for the times: recorded figures of Consul, whose set-up bench/README.md describes. Baseline for the memory:
 * the same Envoy with a minimal configuration in another pod. Requires clusters: `npm run bench:kube -- kube-mesh`.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { configure, deploy } from '../../test/kube/applications.ts'
import { Clusters } from '../../test/kube/clusters.ts'
import { eventually } from '../../test/support/eventually.ts'
import { median } from '../support/child.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { gateway } from '../support/static-envoys.ts'
import { federate, isReady, KubeDatacenter, type Pod } from './kube-datacenter.ts'

const WAIT = { timeoutMs: 120_000, pollMs: 5 }
/** Faster polling of the API server would slow a pod's start. */
const POD_WAIT = { ...WAIT, pollMs: 50 }
const ROUNDS = sized(5, 1)
const URL_IN_POD = 'http://127.0.0.1:5000'
const CALLS = readFileSync(fileURLToPath(new URL('./kube-calls.ts', import.meta.url)), 'utf8')
const INTENTIONS = '/apis/consul.hashicorp.com/v1alpha1/namespaces/default/serviceintentions/api'
const API = '/apis/apps/v1/namespaces/default/deployments/api'
const PODS = '/api/v1/namespaces/default/pods?labelSelector=app%3Dapi'
const CONSUL = { newPodS: 8.5, intentionS: 0.6 }
const AGAINST_CONSUL = 'baseline: Consul 1.21, recorded'
const BARE_ENVOY = 'bare-envoy'

/** Calls that a pod makes continuously until it is stopped. */
class Calls {
  readonly #file: string

  constructor(clusters: Clusters) {
    clusters.write('calls.ts', CALLS)
    const program = `node --input-type=module-typescript - '${URL_IN_POD}'`
    const exec = `kubectl --context dc1 exec --stdin deployment/web --container main -- ${program}`
    clusters.sh(`${exec} < calls.ts > calls.txt 2>&1 & echo $!`)
    this.#file = join(clusters.folder, 'calls.txt')
  }

  /**
   * Waits until the calls have this outcome.
   * @returns the time of the first such call, in milliseconds since the epoch
   */
  async since(end: 'answered' | 'refused'): Promise<number> {
    let sinceMs = 0
    await eventually(
      `calls are ${end}`,
      () => {
        const [time = '', found] = readFileSync(this.#file, 'utf8').trim().split('\n').at(-1)?.split(' ') ?? []
        if (found !== end) throw new Error(`calls are still ${found}`)
        sinceMs = Number(time)
      },
      WAIT,
    )
    return sinceMs
  }
}

/**
 * Seconds until a new pod receives a call from the other cluster: since its Deployment was scaled, as for Consul, and
 * since it became ready. The controller may see the readiness one poll before this function does.
 */
async function newPodSeconds(calls: Calls, dc2: KubeDatacenter) {
  const scale = (replicas: number) => dc2.kube('PATCH', API, { spec: { replicas } })
  const pods = async () => (await dc2.kube<{ readonly items: readonly Pod[] }>('GET', PODS)).items
  const sinceScaled: number[] = []
  const sinceReady: number[] = []
  while (sinceReady.length < ROUNDS) {
    await scale(0)
    await calls.since('refused')
    await eventually('the old pod is gone', async () => (await pods()).length === 0, POD_WAIT)
    const scaledMs = Date.now()
    await scale(1)
    await eventually('the new pod is ready', async () => (await pods()).some(isReady), POD_WAIT)
    const readyMs = Date.now()
    const calledMs = await calls.since('answered')
    sinceScaled.push((calledMs - scaledMs) / 1_000)
    sinceReady.push(Math.max(0, calledMs - readyMs) / 1_000)
  }
  return { scaledS: median(sinceScaled), readyS: median(sinceReady) }
}

/** Seconds from Kubernetes acknowledging a changed intention until it is enforced on calls. */
async function intentionSeconds(calls: Calls, dc1: KubeDatacenter): Promise<number> {
  const took: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    for (const [action, end] of [
      ['deny', 'refused'],
      ['allow', 'answered'],
    ] as const) {
      await dc1.kube('PATCH', INTENTIONS, { spec: { sources: [{ name: 'web', action }] } })
      const writtenMs = Date.now()
      took.push(Math.max(0, (await calls.since(end)) - writtenMs) / 1_000)
    }
  }
  return median(took)
}

/** Anonymous memory of the Envoy that a container runs, in MiB. */
function memoryOf(clusters: Clusters, container: string): number {
  const status = clusters.sh(`kubectl --context dc1 exec ${container} -- cat /proc/1/status`)
  return Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1]) / 1_024
}

function startBareEnvoy(clusters: Clusters, image: string): void {
  const command = ['envoy', '--concurrency', '2', '--config-yaml', JSON.stringify(gateway(10_000, 10_001))]
  const spec = { containers: [{ name: 'envoy', image, command }] }
  clusters.write('envoy.json', { apiVersion: 'v1', kind: 'Pod', metadata: { name: BARE_ENVOY }, spec })
  clusters.sh('kubectl --context dc1 apply --filename envoy.json')
  clusters.sh(`kubectl --context dc1 wait pod/${BARE_ENVOY} --for condition=Ready --timeout 60s`)
}

async function measure(clusters: Clusters, dc1: KubeDatacenter, dc2: KubeDatacenter): Promise<readonly BenchResult[]> {
  await federate(clusters, 1)
  clusters.sh(dc2.installation.kubectl('rollout status deployment/consul-controller'))
  deploy(clusters, 'dc2', 'api')
  // An explicit upstream outlasts a deny, so it is the other cluster that refuses the calls.
  const annotations = { 'consul.hashicorp.com/connect-service-upstreams': 'api.svc.default.ns.dc2.dc:5000' }
  deploy(clusters, 'dc1', 'web', { annotations })
  await configure(clusters, 'ServiceDefaults', 'api', { protocol: 'http' })
  const sources = [{ name: 'web', action: 'allow' }]
  await configure(clusters, 'ServiceIntentions', 'api', { destination: { name: 'api' }, sources })
  clusters.sh('kubectl --context dc1 rollout status deployment/web')
  const calls = new Calls(clusters)
  await calls.since('answered')
  const intentionS = await intentionSeconds(calls, dc1)
  const { scaledS, readyS } = await newPodSeconds(calls, dc2)
  const sidecar = 'deployment/web --container envoy-sidecar'
  const path = "{.items[0].spec.initContainers[?(@.name=='envoy-sidecar')].image}"
  const image = clusters.sh(`kubectl --context dc1 get pods --selector app=web --output jsonpath="${path}"`).trim()
  startBareEnvoy(clusters, image)
  const [used, bare] = [memoryOf(clusters, sidecar), memoryOf(clusters, `pod/${BARE_ENVOY}`)]
  const enforced = `intention written → enforced in the other cluster; ${AGAINST_CONSUL}`
  return [
    benchResult(`scaled from 0 to 1 → the other cluster calls it; ${AGAINST_CONSUL}`, 's', scaledS, CONSUL.newPodS),
    benchResult('a new pod is ready → the other cluster calls it', 's', readyS, undefined, { valueAtMost: 1.5 }),
    benchResult(enforced, 's', intentionS, CONSUL.intentionS, { valueAtMost: 0.3 }),
    benchResult('anonymous memory of a sidecar', 'MiB', used, bare, { valueAtMost: bare + 3 }),
  ]
}

export async function run(): Promise<readonly BenchResult[]> {
  const clusters = new Clusters()
  const opened: KubeDatacenter[] = []
  try {
    for (const name of ['dc1', 'dc2']) opened.push(await KubeDatacenter.open(clusters, name))
    const [dc1, dc2] = opened
    if (dc1 === undefined || dc2 === undefined) throw new Error('two clusters are needed')
    return await measure(clusters, dc1, dc2)
  } finally {
    for (const datacenter of opened) datacenter.close()
    clusters.end()
  }
}

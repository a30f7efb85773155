/**
 * The time from the creation of a pod until it is ready, with a sidecar, in the recommended set-up.
 *
 * Baselines: the same pod outside the mesh, and with an init container and a native sidecar that do nothing, which shows
 * the kubelet's share. Requires a cluster: run it with `npm run bench:kube -- kube-injection`.
 */
import { setTimeout } from 'node:timers/promises'
import { SECOND_MS, SHORTHAND } from '#base'
import { deploy } from '../../test/kube/applications.ts'
import { Clusters } from '../../test/kube/clusters.ts'
import { eventually } from '../../test/support/eventually.ts'
import { median } from '../support/child.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { isReady, KubeDatacenter, type Pod } from './kube-datacenter.ts'

const WAIT = { timeoutMs: 120_000, pollMs: 50 }
const ROUNDS = sized(7, 1)
const PODS = '/api/v1/namespaces/default/pods'
const NAME = 'api'
const image = 'busybox:1.36'

/** A container that serves HTTP at once, so that its own start does not count. */
const server = (name: string, port: number, probe: 'readinessProbe' | 'startupProbe') => ({
  name,
  image,
  command: ['httpd', '-f', '-p', String(port), '-h', '/etc'],
  ports: [{ containerPort: port }],
  [probe]: { httpGet: { path: '/hostname', port }, periodSeconds: 1 },
})

const EMPTY_SIDECAR = [
  { name: 'init', image, command: ['true'] },
  { ...server('sidecar', 8_081, 'startupProbe'), restartPolicy: 'Always' },
]

async function secondsUntilReady(datacenter: KubeDatacenter, isInjected: boolean, initContainers: object[] = []) {
  const annotations = { 'consul.hashicorp.com/connect-inject': String(isInjected) }
  const startMs = performance.now()
  const { metadata } = await datacenter.kube<Pod>('POST', PODS, {
    metadata: { generateName: `${NAME}-`, labels: { app: isInjected ? NAME : 'outside' }, annotations },
    spec: { serviceAccountName: NAME, initContainers, containers: [server('main', 8_080, 'readinessProbe')] },
  })
  const path = `${PODS}/${metadata.name}`
  await eventually('the pod is ready', async () => isReady(await datacenter.kube<Pod>('GET', path)), WAIT)
  return (performance.now() - startMs) / SECOND_MS
}

async function measure(clusters: Clusters, datacenter: KubeDatacenter): Promise<readonly BenchResult[]> {
  clusters.sh(`helm install consul "$(hanse k8s chart)" --kube-context dc1 --create-namespace --namespace consul --wait \\
    --set-string global.defaults=${SHORTHAND} --set global.name=consul,server.replicas=1,connectInject.enabled=true`)
  deploy(clusters, 'dc1', NAME)
  clusters.sh(`kubectl --context dc1 rollout status deployment/${NAME}`)
  const rounds = []
  while (rounds.length < ROUNDS) {
    // The kubelet polls its containers once a second, so the rounds start at different points of that cycle.
    const offsetMs: number = (rounds.length * SECOND_MS) / ROUNDS
    const start = (isInjected: boolean, initContainers?: object[]) =>
      setTimeout(offsetMs).then(() => secondsUntilReady(datacenter, isInjected, initContainers))
    rounds.push({ plain: await start(false), empty: await start(false, EMPTY_SIDECAR), injected: await start(true) })
  }
  await datacenter.kube('DELETE', `${PODS}?labelSelector=app+in+(${NAME},outside)&gracePeriodSeconds=1`)
  const plainS = median(rounds.map(({ plain }) => plain))
  const injectedS = median(rounds.map(({ injected }) => injected))
  const emptyS = median(rounds.map(({ empty }) => empty))
  return [
    benchResult('a new injected pod is ready; baseline: the pod outside the mesh', 's', injectedS, plainS),
    benchResult(
      'time that injection adds; baseline: an init container and a sidecar that do nothing',
      's',
      injectedS - plainS,
      emptyS - plainS,
      { ratioAtMost: 1.1 },
    ),
  ]
}

export async function run(): Promise<readonly BenchResult[]> {
  const clusters = new Clusters()
  const datacenter = await KubeDatacenter.open(clusters, 'dc1')
  try {
    return await measure(clusters, datacenter)
  } finally {
    datacenter.close()
    clusters.end()
  }
}

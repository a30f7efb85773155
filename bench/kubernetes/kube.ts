/**
 * Two datacenters on real Kubernetes clusters, with three servers each: the time until they are ready and can
 * read from each other, the effect of faults on clients, and the resource usage of an installation.
 *
 * Baseline: recorded figures of Consul, whose set-up bench/README.md describes. Requires clusters: run it with
 * `npm run bench:kube`.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Clusters } from '../../test/kube/clusters.ts'
import { eventually } from '../../test/support/eventually.ts'
import { median } from '../support/child.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { componentOf, cpuBetween, FEDERATE_OUTPUT, federate, isReady, KubeDatacenter } from './kube-datacenter.ts'
import { readsWhile } from './kube-reads.ts'

const WAIT = { timeoutMs: 300_000, pollMs: 250 }
const SERVERS = 3
const ENTRIES = sized(7, 1)
const IDLE_MS = sized(30_000, 1_000)
const SETTLE_MS = sized(30_000, 0)
const GROUP = '/apis/consul.hashicorp.com/v1alpha1/namespaces/default/servicedefaults'
const GATEWAY = '/apis/apps/v1/namespaces/consul/deployments/consul-mesh-gateway'
const NOTHING = { cpuSeconds: new Map<string, number>(), anonymousMib: 0 }

type Both = readonly [KubeDatacenter, KubeDatacenter]

const secondsOf = async (work: () => Promise<unknown>): Promise<number> => {
  const startedMs = performance.now()
  await work()
  return (performance.now() - startedMs) / 1_000
}

/** Waits until all pods are ready: servers, gateways and controllers. */
const ready = (datacenter: KubeDatacenter) =>
  eventually(
    'all pods are ready',
    async () => {
      const found = await datacenter.pods()
      const count = (component: string) => found.filter((pod) => componentOf(pod) === component).length
      const exist = count('server') === SERVERS && count('mesh-gateway') > 0 && count('controller') > 0
      if (!exist || !found.every(isReady)) throw new Error(`${found.filter(isReady).length} are ready`)
    },
    WAIT,
  )

/** Waits until each datacenter can read the other's services. */
const federated = ([one, other]: Both) => {
  const reads = (from: KubeDatacenter, of: KubeDatacenter) =>
    eventually(
      `${from.installation.context} reads ${of.installation.context}`,
      async () => {
        const services = await from.consul(`catalog/services?dc=${of.installation.context}`)
        if (!services.includes('"mesh-gateway"')) throw new Error(services.toString('utf8'))
      },
      WAIT,
    )
  return Promise.all([reads(one, other), reads(other, one)])
}

/** Waits until both datacenters see all servers as alive, and no stale members. */
const allAlive = (both: Both) =>
  Promise.all(
    both.map((datacenter) =>
      eventually(
        'all servers are alive and there are no stale members',
        async () => {
          const members: readonly { readonly Status: number }[] = JSON.parse(
            (await datacenter.consul('agent/members?wan=1')).toString('utf8'),
          )
          const states = members.map(({ Status }) => Status).join()
          if (
            states !==
            Array(2 * SERVERS)
              .fill(1)
              .join()
          )
            throw new Error(states)
        },
        WAIT,
      ),
    ),
  )

/** Time from creating a custom resource until its status reports that the config entry is in effect in its cluster. */
async function syncedSeconds(datacenter: KubeDatacenter): Promise<number> {
  interface Synced {
    readonly status?: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] }
  }
  const took: number[] = []
  for (let number = 0; number < ENTRIES; number++) {
    const name = `bench-${datacenter.installation.context}-${number}`
    const object = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind: 'ServiceDefaults', metadata: { name } }
    const isSynced = async () => {
      const { status } = await datacenter.kube<Synced>('GET', `${GROUP}/${name}`)
      const synced = status?.conditions?.find(({ type }) => type === 'Synced')
      if (synced?.status !== 'True') throw new Error(JSON.stringify(status))
    }
    took.push(
      await secondsOf(async () => {
        await datacenter.kube('POST', GROUP, { ...object, spec: { protocol: 'http' } })
        await eventually('the resource is synced', isSynced, { ...WAIT, pollMs: 5 })
      }),
    )
  }
  return median(took)
}

/** Measures the memory and the share of a core that all pods use, or those of one component. */
async function idleUsage(datacenter: KubeDatacenter, component?: string) {
  const before = await datacenter.usage(component)
  const startedMs = performance.now()
  await delay(IDLE_MS)
  const after = await datacenter.usage(component)
  const tookS = (performance.now() - startedMs) / 1_000
  return { mib: after.anonymousMib, percent: (100 * cpuBetween(before, after)) / tookS }
}

/** Seconds from the step of federate() that runs Helm for a datacenter until `wait` returns. */
async function secondsFromInstall({ folder }: Clusters, name: string, wait: () => Promise<unknown>): Promise<number> {
  const hasBegun = () => readFileSync(join(folder, FEDERATE_OUTPUT), 'utf8').includes(`Installing "${name}"`)
  await eventually(`the installation of ${name} begins`, hasBegun, { ...WAIT, pollMs: 25 })
  return secondsOf(wait)
}

async function measure(clusters: Clusters, [dc1, dc2]: Both): Promise<readonly BenchResult[]> {
  const results: BenchResult[] = []
  const tell = (question: string, unit: string, value: number, consul: number | undefined, atMost?: number) => {
    // A step that fails minutes later must not lose this figure.
    process.stdout.write(`  ${question}: ${value.toFixed(2)} ${unit}\n`)
    const label = consul === undefined ? question : `${question}; baseline: Consul 1.21, recorded`
    results.push(benchResult(label, unit, value, consul, atMost === undefined ? undefined : { valueAtMost: atMost }))
  }
  const both: Both = [dc1, dc2]

  const [totalS, readyS, joinedS] = await Promise.all([
    secondsOf(() => federate(clusters, SERVERS)),
    secondsFromInstall(clusters, 'dc1', () => ready(dc1)),
    secondsFromInstall(clusters, 'dc2', () => federated(both)),
  ])
  tell('helm install → primary ready', 's', readyS, 72.3, 25)
  const joined = 'helm install of the secondary → each reads the other'
  tell(joined, 's', joinedS, 69, 25)
  tell('hanse k8s federate, without verify', 's', totalS, undefined)
  await ready(dc2)
  tell("CPU time of the secondary's pods until then", 's', cpuBetween(NOTHING, await dc2.usage()), undefined)
  await allAlive(both)

  tell('custom resource applied in the primary → SYNCED', 's', await syncedSeconds(dc1), 0.21, 0.3)
  // Consul's figure is not comparable, because it includes a write to the primary.
  tell('custom resource applied in the secondary → SYNCED', 's', await syncedSeconds(dc2), undefined, 0.3)

  await delay(SETTLE_MS)
  const all = await idleUsage(dc1)
  const ofServers = await idleUsage(dc1, 'server')
  tell('anonymous memory of all pods', 'MiB', all.mib, 225)
  tell('idle CPU of all pods, of one core', '%', all.percent, 4.9)
  tell('anonymous memory of the idle servers and their etcd members', 'MiB', ofServers.mib, undefined, 200)
  tell('CPU, of one core, of the idle servers and their etcd members', '%', ofServers.percent, undefined)
  const manifest = clusters.sh('helm get manifest consul --kube-context dc1 --namespace consul')
  tell('objects in the release, without hooks', 'objects', manifest.match(/^kind:/gm)?.length ?? 0, 63, 45)

  const deletedS = await secondsOf(async () => {
    const ending = await dc2.deletePods('server')
    // The deleted pods keep responding until they have terminated.
    const areGone = async () => {
      const left = (await dc2.pods()).filter(({ metadata }) => ending.includes(metadata.uid))
      if (left.length > 0) throw new Error(`${left.length} pods remain`)
    }
    await eventually('the deleted pods are gone', areGone, WAIT)
    await federated(both)
    await allAlive(both)
  })
  tell('all servers of a datacenter deleted → cross-datacenter reads work, no stale members', 's', deletedS, 113, 20)
  await ready(dc2)

  const secret = dc1.installation.kubectl("get secret consul-bootstrap-acl-token --output jsonpath='{.data.token}'")
  const token = Buffer.from(clusters.sh(secret), 'base64').toString('utf8')
  const gateways = async (wanted: number) => {
    const found = (await dc2.pods()).filter((pod) => componentOf(pod) === 'mesh-gateway')
    return found.length === wanted && found.every(isReady)
  }
  const restarted = () => dc2.deletePods('mesh-gateway', 1)
  const one = await readsWhile(both, token, restarted, () => gateways(1))
  tell('the only gateway restarted → longest wait for a read', 's', one.longestMs / 1_000, 19, 2)
  await dc2.kube('PATCH', GATEWAY, { spec: { replicas: 2 } })
  await eventually(
    'there are two gateways',
    async () => {
      if (!(await gateways(2))) throw new Error('not yet')
    },
    WAIT,
  )
  const two = await readsWhile(both, token, restarted, () => gateways(2))
  tell('one of two gateways restarted → failed reads; Consul: not measured', 'reads', two.failures, undefined, 0)

  for (const [which, datacenter] of [
    ['primary', dc1],
    ['secondary', dc2],
  ] as const) {
    const service = '/api/v1/namespaces/consul/services/consul-mesh-gateway'
    const move = () => datacenter.kube('PATCH', service, { spec: { type: 'NodePort' } })
    const { healedMs } = await readsWhile(both, token, move, async () => true)
    tell(
      `gateway Service of the ${which} changes its address → reads both ways; Consul: never`,
      's',
      healedMs / 1_000,
      undefined,
      5,
    )
  }
  return results
}

export async function run(): Promise<readonly BenchResult[]> {
  const clusters = new Clusters()
  const opened: KubeDatacenter[] = []
  try {
    for (const name of ['dc1', 'dc2']) opened.push(await KubeDatacenter.open(clusters, name))
    const [dc1, dc2] = opened
    if (dc1 === undefined || dc2 === undefined) throw new Error('two clusters are needed')
    return await measure(clusters, [dc1, dc2])
  } finally {
    for (const datacenter of opened) datacenter.close()
    clusters.end()
  }
}

/**
 * Cost of catalog sync with 2,000 services in each direction, compared with 200: memory, writes while idle, and the CPU
 * time and delay of one change.
 *
 * Each size has its own Hanse server and controller process. They share a real API server without nodes, so the
 * benchmark writes the EndpointSlices. The sizes take turns, so that other load affects both alike.
 */
import { execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import {
  type CatalogSyncOptions,
  ENDPOINT_SLICES,
  KubeApi,
  NAMESPACES,
  ROLES,
  SERVICES,
  syncedSlice,
} from '../../src/kubernetes/testing/catalog-sync-fixture.ts'
import { CATALOG_RESYNC_MS } from '../../src/kubernetes/testing/pod-tasks-fixture.ts'
import { BareApiServers } from '../../test/kube/bare-api-servers.ts'
import { eventually } from '../../test/support/eventually.ts'
import { TestBed } from '../../test/support/federation.ts'
import { peakMemoryOf, scheduledUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const PODS_PER_SERVICE = 5
const SERVICES_PER_NAMESPACE = 100
const CHANGES_PER_BATCH = 10
const WARM_UP_BATCHES = sized(8, 0)
const MEASURED_BATCHES = sized(21, 1)
/** Includes at least one resync. */
const IDLE_MS = sized(CATALOG_RESYNC_MS * 1.5, 1_000)

const range = (length: number) => Array.from({ length }, (_, at) => at)
const median = (values: readonly number[]) => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0
const kubectl = (words: string) =>
  execFileSync('kubectl', ['--context=bench', ...words.split(' ')], { encoding: 'utf8', maxBuffer: 2 ** 26 })

/** Counts requests, because a write that changes nothing gets no new resource version. */
function countKubernetesWrites(): number {
  const writes =
    /^apiserver_request_total\{.*resource="(?:services|events)".*verb="(?:POST|PUT|PATCH|APPLY|DELETE)".* (\d+)$/gm
  const total = [...kubectl('get --raw /metrics').matchAll(writes)].reduce((sum, [, count]) => sum + Number(count), 0)
  if (total === 0) throw new Error("the API server's metrics lack the writes of the setup")
  return total
}

/** Creates the services of one size, and waits until they are synced. */
async function startSize(size: number, bed: TestBed, kube: CatalogSyncOptions['kube'], signal: AbortSignal) {
  const api = new KubeApi({ ...kube, token: () => kube.token })
  const datacenter = await bed.make({ name: 'dc1', label: `size${size}` })
  const server = datacenter.startServer()
  await datacenter.ready()
  const { client } = datacenter
  const namespace = `mesh${size}`
  const namespaceOf = (number: number) => `team${size}x${Math.floor(number / SERVICES_PER_NAMESPACE)}`
  const teams = [...new Set(range(size).map(namespaceOf))]
  const sliceOf = (number: number, isReady: boolean) => {
    const pods = range(PODS_PER_SERVICE).map((at) => [`10.${at}.${number >> 8}.${number & 255}`, isReady || at > 0])
    return syncedSlice(namespaceOf(number), `app${number}`, Object.fromEntries(pods))
  }
  for (const name of [namespace, ...teams]) await api.create(NAMESPACES, { metadata: { name } })
  await api.create(ROLES, { metadata: { name: 'consul-catalog-sync', namespace } })
  const numbers = range(size).values()
  const fill = async () => {
    for (const number of numbers) {
      // Headless, because the API server has few ClusterIPs.
      const spec = { clusterIP: 'None', selector: { app: `app${number}` }, ports: [{ name: 'http', port: 80 }] }
      await api.create(SERVICES, { metadata: { name: `app${number}`, namespace: namespaceOf(number) }, spec })
      await api.create(ENDPOINT_SLICES, sliceOf(number, true))
      const body = { Node: `vm${number % 100}`, Address: '10.9.0.1', Service: { Service: `legacy${number}` } }
      await client.expect('PUT', '/v1/catalog/register', { body })
    }
  }
  await Promise.all(range(8).map(fill))

  const controller = fork(new URL('./sync-controller.ts', import.meta.url), {
    // The same heap size as in bin/hanse.
    execArgv: ['--disable-warning=ExperimentalWarning', '--heap-growing-percent=50', '--max-semi-space-size=4'],
  })
  signal.addEventListener('abort', () => controller.kill())
  const injection = { enabled: true, allowNamespaces: [namespace, ...teams], qualifiedNames: true }
  const settings = { namespace, injection, catalogSync: { k8sAllowNamespaces: teams } }
  controller.send({
    kube,
    servers: { address: `127.0.0.1:${datacenter.ports.http}` },
    settings,
  } satisfies CatalogSyncOptions)
  const isSynced = async () => {
    const instances = (await client.json('GET', '/v1/internal/catalog-sync?instances')) as readonly unknown[]
    if (instances.length < size * PODS_PER_SERVICE) throw new Error(`the catalog has ${instances.length} instances`)
    if ((await api.list(SERVICES, namespace)).items.length <= size) throw new Error('ExternalName Services are missing')
  }
  await eventually('all services are synced', isSynced, { timeoutMs: 600_000, pollMs: 5_000 })

  const delaysMs: number[] = []
  const change = async (number: number, isReady: boolean) => {
    const path = `/v1/health/checks/app${number}-${namespaceOf(number)}`
    let response = await client.expect('GET', path)
    const startedMs = performance.now()
    const { metadata, endpoints } = sliceOf(number, isReady)
    await api.merge(ENDPOINT_SLICES, metadata, { endpoints })
    while (response.body.includes('"critical"') === isReady) {
      if (performance.now() - startedMs > CATALOG_RESYNC_MS) throw new Error('the change did not reach the catalog')
      response = await client.expect('GET', path, {
        query: { index: String(response.headers['x-consul-index']), wait: '5s' },
      })
    }
    delaysMs.push(performance.now() - startedMs)
  }
  const pids = [controller.pid ?? 0, server.pid]
  const batchesMs: number[][] = []
  return {
    pid: controller.pid ?? 0,
    delaysMs,
    async runBatch() {
      const before = pids.map(scheduledUsOf)
      for (const at of range(CHANGES_PER_BATCH))
        await change(((batchesMs.length * CHANGES_PER_BATCH + (at >> 1)) * 37) % size, at % 2 === 1)
      batchesMs.push(pids.map((pid, at) => (scheduledUsOf(pid) - (before[at] ?? 0)) / 1_000))
    },
    /** The median leaves out the batches that include a resync, whose cost does not depend on the changes. */
    changeMs: (process: number) =>
      median(batchesMs.slice(WARM_UP_BATCHES).map((each) => each[process] ?? 0)) / CHANGES_PER_BATCH,
    async writes(): Promise<number> {
      controller.send('writes')
      return (await once(controller, 'message'))[0] + countKubernetesWrites()
    },
  }
}

export async function run(): Promise<readonly BenchResult[]> {
  const [cluster, bed, running] = [new BareApiServers(), new TestBed(), new AbortController()]
  try {
    const { server, caPem } = await cluster.start('bench', 'privileged')
    const kube = { server, caPem, token: kubectl('config view --minify --raw --output=jsonpath={..token}') }
    const large = await startSize(sized(2_000, 20), bed, kube, running.signal)
    const small = await startSize(sized(200, 10), bed, kube, running.signal)
    for (const _ of range(WARM_UP_BATCHES + MEASURED_BATCHES)) for (const size of [small, large]) await size.runBatch()
    const [writes, cpuUs] = [await large.writes(), scheduledUsOf(large.pid)]
    await delay(IDLE_MS)
    const millicores = (scheduledUsOf(large.pid) - cpuUs) / IDLE_MS
    const peakMib = peakMemoryOf(large.pid) / 2 ** 20
    return [
      benchResult('peak controller memory with 2,000 services in each direction', 'MiB', peakMib, undefined, {
        valueAtMost: 250,
      }),
      benchResult('writes while idle', 'requests', (await large.writes()) - writes, undefined, { valueAtMost: 0 }),
      benchResult('controller CPU while idle, with resyncs', 'millicores', millicores, undefined),
      ...['controller', 'server'].map((name, at) =>
        benchResult(
          `${name} CPU for a change among 2,000 Services; baseline: among 200`,
          'ms',
          large.changeMs(at),
          small.changeMs(at),
          { ratioAtMost: 1.3 },
        ),
      ),
      benchResult('readiness changes → health in the catalog, median', 'ms', median(large.delaysMs), undefined),
      benchResult('readiness changes → health in the catalog, slowest', 'ms', Math.max(...large.delaysMs), undefined, {
        valueAtMost: 2_000,
      }),
    ]
  } finally {
    running.abort()
    await bed.stop()
    await cluster.stop()
  }
}

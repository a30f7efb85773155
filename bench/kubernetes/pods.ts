/**
 * Controller cost of injected pods: the time until the catalog shows 500 pods that became ready simultaneously as
 * healthy, the CPU time per admission request, and the memory and the CPU time per change with 10,000 pods.
 *
 * The Kubernetes API is a fake in this process (test/support/kube-api.ts), because no test machine can run 500 pods.
 * The Hanse server is real.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:https'
import { setTimeout as delay } from 'node:timers/promises'
import type { HttpClient } from '#client'
import { findFreePorts } from '#local'
import { CATALOG_RESYNC_MS, type PodTasksOptions } from '../../src/kubernetes/testing/pod-tasks-fixture.ts'
import { eventually } from '../../test/support/eventually.ts'
import { TestBed } from '../../test/support/federation.ts'
import { KubeServer } from '../../test/support/kube-api.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import type { Used } from './pod-controller.ts'

const PODS = sized(500, 50)
const NODES = 20
const SERVICES = 50
const REVIEWS = sized(300, 10)
const ANNOTATIONS = { 'consul.hashicorp.com/connect-inject': 'true' }

const containers = [
  {
    ...{ name: 'main', image: 'shop:1', ports: [{ containerPort: 8_080 }] },
    readinessProbe: { httpGet: { path: '/ready', port: 8_080 } },
  },
]

/** Builds an injected pod. */
function podOf(number: number, isReady: boolean): object {
  const app = `shop-${number % SERVICES}`
  const marks = { 'consul.hashicorp.com/connect-inject-status': 'injected' }
  return {
    metadata: {
      ...{ name: `${app}-${number}`, namespace: 'shop', uid: `uid-${number}`, labels: { app, ...marks } },
      annotations: { ...ANNOTATIONS, ...marks, 'consul.hashicorp.com/transparent-proxy-status': 'enabled' },
    },
    spec: { nodeName: `n${number % NODES}`, serviceAccountName: app, containers },
    status: {
      ...{ phase: 'Running', podIP: `10.1.${number >> 8}.${number & 255}`, hostIP: '10.0.0.1' },
      conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }],
    },
  }
}

async function usageOf(controller: ChildProcess): Promise<Used> {
  const answer = once(controller, 'message')
  controller.send('usage')
  return (await answer)[0]
}

/** Sends an admission review for a new pod, as the API server does. */
async function review(port: number, uid: string): Promise<void> {
  const object = { metadata: { generateName: 'shop-', annotations: ANNOTATIONS }, spec: { containers } }
  const body = JSON.stringify({ apiVersion: 'admission.k8s.io/v1', request: { uid, namespace: 'shop', object } })
  const asked = request({ port, path: '/mutate', method: 'POST', rejectUnauthorized: false }).end(body)
  const [answer] = await once(asked, 'response')
  let text = ''
  for await (const part of answer) text += part
  if (!JSON.parse(text).response.patch) throw new Error(`the pod is not injected: ${text}`)
}

/** A fake API server, a real Hanse server, and the controller in a process of its own. */
interface Rig {
  readonly kube: KubeServer
  readonly client: HttpClient
  readonly controller: ChildProcess
  /** @returns the webhook's port */
  startController(qualifiedNames: boolean): Promise<number>
}

async function withRig<T>(work: (rig: Rig) => Promise<T>): Promise<T> {
  const ends: (() => void)[] = []
  const kube = await KubeServer.start({ after: (end) => void ends.push(end) })
  const bed = new TestBed()
  const controller = fork(new URL('./pod-controller.ts', import.meta.url), {
    // The same heap size as in bin/hanse.
    execArgv: ['--disable-warning=ExperimentalWarning', '--heap-growing-percent=50', '--max-semi-space-size=4'],
  })
  try {
    const datacenter = await bed.make({ name: 'dc1' })
    datacenter.startServer()
    await datacenter.ready()
    const startController = async (qualifiedNames: boolean) => {
      const [webhookPort = 0] = await findFreePorts(1)
      const { server, caPem } = kube.optionsOf('controller')
      const started = once(controller, 'message')
      const told: PodTasksOptions = {
        kube: { server, caPem },
        server: `127.0.0.1:${datacenter.ports.http}`,
        webhookPort,
        qualifiedNames,
      }
      controller.send(told)
      await started
      return webhookPort
    }
    return await work({ kube, client: datacenter.client, controller, startController })
  } finally {
    if (controller.connected) controller.disconnect()
    await bed.stop()
    for (const end of ends) end()
  }
}

async function measureBurst({ kube, client, controller, startController }: Rig): Promise<readonly BenchResult[]> {
  const path = '/api/v1'
  for (let number = 0; number < SERVICES; number++) {
    const name = `shop-${number}`
    const spec = { selector: { app: name }, clusterIP: `10.2.0.${number + 1}`, ports: [{ port: 80 }] }
    kube.put(`${path}/services/shop.${name}`, { metadata: { name, namespace: 'shop' }, spec } as never)
  }
  const put = (isReady: boolean) => {
    for (let number = 0; number < PODS; number++) kube.put(`${path}/pods/${number}`, podOf(number, isReady) as never)
  }
  put(false)
  const webhookPort = await startController(false)
  const count = async (state: string) => {
    const found = (await client.json('GET', `/v1/health/state/${state}`)) as readonly { CheckID: string }[]
    return found.filter(({ CheckID }) => CheckID.endsWith('-sidecar-proxy')).length
  }
  const all = (state: string) =>
    eventually(`all pods are ${state}`, async () => {
      const there = await count(state)
      if (there !== PODS) throw new Error(`only ${there} are`)
    })
  await all('critical')

  const before = await usageOf(controller)
  const startedMs = performance.now()
  put(true)
  await all('passing')
  const tookS = (performance.now() - startedMs) / 1_000
  const after = await usageOf(controller)

  for (let number = 0; number < REVIEWS; number++) await review(webhookPort, `warm-${number}`)
  const beforeReviews = await usageOf(controller)
  for (let number = 0; number < REVIEWS; number++) await review(webhookPort, `pod-${number}`)
  const afterReviews = await usageOf(controller)
  const reviewMs = (afterReviews.cpuUs - beforeReviews.cpuUs) / 1_000 / REVIEWS
  const cpuS = (after.cpuUs - before.cpuUs) / 1e6
  return [
    benchResult(`${PODS} pods are ready at once → healthy in the catalog`, 's', tookS, undefined, {
      valueAtMost: 10,
    }),
    benchResult('controller CPU during that time', 's', cpuS, undefined, { valueAtMost: 10 }),
    benchResult('controller anonymous memory', 'MiB', after.anonymousMib, undefined, { valueAtMost: 200 }),
    benchResult('CPU per admission request', 'ms', reviewMs, undefined, { valueAtMost: 20 }),
  ]
}

/** An injected pod as Kubernetes 1.34 stores it, 10.6 kB. Its Deployment and ServiceAccount are named `api`. */
const STORED_POD = JSON.parse(readFileSync(new URL('./injected-pod.json', import.meta.url), 'utf8'))
const PODS_PER_SERVICE = 5
const PODS_PER_NODE = 50
const SERVICES_PER_NAMESPACE = 100
const CHANGES_PER_BATCH = 20
const WARM_UP_BATCHES = sized(5, 0)
const MEASURED_BATCHES = sized(15, 1)

const addressOf = (network: number, number: number): string => `10.${network}.${number >> 8}.${number & 255}`
const serviceOf = (number: number) => ({
  name: `app${number}`,
  namespace: `team${Math.floor(number / SERVICES_PER_NAMESPACE)}`,
})

function putStoredPod(kube: KubeServer, number: number, isReady: boolean): void {
  const { name: app, namespace } = serviceOf(Math.floor(number / PODS_PER_SERVICE))
  const { metadata, spec, status } = STORED_POD
  const { 'consul.hashicorp.com/connect-service-port': _, ...annotations } = metadata.annotations
  const ip = addressOf(1, number)
  kube.put(`/api/v1/pods/${number}`, {
    metadata: {
      ...{
        ...metadata,
        name: `${app}-7497b49d5-${number}`,
        namespace,
        uid: metadata.uid.slice(0, -6) + (100_000 + number),
      },
      labels: { ...metadata.labels, app },
      annotations: { ...annotations, 'consul.hashicorp.com/namespaces-status': 'enabled' },
      ownerReferences: [{ ...metadata.ownerReferences[0], name: `${app}-7497b49d5` }],
    },
    spec: { ...spec, nodeName: `node-${Math.floor(number / PODS_PER_NODE)}`, serviceAccountName: 'default' },
    status: {
      ...{ ...status, podIP: ip, podIPs: [{ ip }] },
      conditions: status.conditions.map((each: { readonly type: string }) =>
        each.type === 'Ready' && !isReady ? { ...each, status: 'False' } : each,
      ),
    },
  } as never)
}

/** @param unready - the number of a pod that is not ready */
function putSlice(kube: KubeServer, service: number, unready = -1): void {
  const { name, namespace } = serviceOf(service)
  const pods = Array.from({ length: PODS_PER_SERVICE }, (_, at) => service * PODS_PER_SERVICE + at)
  kube.put(`/apis/discovery.k8s.io/v1/endpointslices/${service}`, {
    metadata: { name: `${name}-x7k2p`, namespace, labels: { 'kubernetes.io/service-name': name } },
    ports: [{ name: 'http', port: 8_080, protocol: 'TCP' }],
    endpoints: pods.map((number) => ({
      addresses: [addressOf(1, number)],
      conditions: { ready: number !== unready, serving: number !== unready, terminating: false },
      targetRef: { kind: 'Pod', namespace, name: `${name}-7497b49d5-${number}` },
    })),
  } as never)
}

/** Registers namespaced pods, and then makes single pods unready and ready again. */
async function measureScale(pods: number, { kube, client, controller, startController }: Rig) {
  const services = pods / PODS_PER_SERVICE
  for (let number = 0; number < services; number++) {
    const metadata = serviceOf(number)
    const spec = {
      selector: { app: metadata.name },
      clusterIP: addressOf(2, number),
      ports: [{ name: 'http', port: 80, targetPort: 8_080 }],
    }
    kube.put(`/api/v1/services/${number}`, { metadata, spec } as never)
    putSlice(kube, number)
  }
  for (let number = 0; number < pods; number++) putStoredPod(kube, number, true)
  await startController(true)
  // The controller writes the records after the pods.
  const records = async () =>
    ((await client.json('GET', '/v1/internal/kubernetes-services')) as readonly unknown[]).length
  for (let seconds = 0; (await records()) < services; seconds++) {
    if (seconds > 600) throw new Error('the pods were not registered')
    await delay(1_000)
  }

  const change = async (number: number, isReady: boolean) => {
    const service = Math.floor(number / PODS_PER_SERVICE)
    const { name, namespace } = serviceOf(service)
    putStoredPod(kube, number, isReady)
    putSlice(kube, service, isReady ? -1 : number)
    await eventually('the catalog has the change', async () => {
      const checks = (await client.json('GET', `/v1/health/checks/${namespace}_${name}`)) as readonly {
        Status: string
      }[]
      if (checks.every(({ Status }) => Status === 'passing') !== isReady) throw new Error('not yet')
    })
  }
  const batchesMs: number[] = []
  for (let batch = 0; batch < WARM_UP_BATCHES + MEASURED_BATCHES; batch++) {
    const before = await usageOf(controller)
    for (let at = 0; at < CHANGES_PER_BATCH; at++)
      await change(((batch * CHANGES_PER_BATCH + (at >> 1)) * 37) % pods, at % 2 === 1)
    batchesMs.push(((await usageOf(controller)).cpuUs - before.cpuUs) / 1_000)
  }
  // The median leaves out the batches that include a resync, whose cost does not depend on the changes.
  const changeMs =
    (batchesMs.slice(WARM_UP_BATCHES).sort((a, b) => a - b)[MEASURED_BATCHES >> 1] ?? 0) / CHANGES_PER_BATCH
  return { changeMs }
}

export async function run(): Promise<readonly BenchResult[]> {
  const burst = await withRig(measureBurst)
  const small = await withRig((rig) => measureScale(sized(1_000, 50), rig))
  const large = await withRig(async (rig) => {
    const { changeMs } = await measureScale(sized(10_000, 100), rig)
    // Without changes, the controller resyncs once in this time.
    const before = await usageOf(rig.controller)
    await delay(sized(CATALOG_RESYNC_MS * 1.6, 0))
    const { cpuUs, peakMib } = await usageOf(rig.controller)
    return { changeMs, peakMib, resyncS: (cpuUs - before.cpuUs) / 1e6 }
  })
  return [
    ...burst,
    benchResult('peak controller memory with 10,000 pods in 2,000 Services', 'MiB', large.peakMib, undefined, {
      valueAtMost: 200,
    }),
    benchResult(
      'controller CPU for a change of one pod among 10,000; baseline: among 1,000',
      'ms',
      large.changeMs,
      small.changeMs,
      { ratioAtMost: 1.3 },
    ),
    benchResult('controller CPU for a catalog resync with 10,000 pods', 's', large.resyncS, undefined),
  ]
}

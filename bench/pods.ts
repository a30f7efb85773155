/**
 * Controller cost of injected pods: the time until the catalog shows 500 pods that became ready simultaneously as
 * healthy, and the CPU time per admission request.
 *
 * The Kubernetes API is a fake in this process (test/support/kube-api.ts), because no test machine can run 500 pods.
 * The Hanse server is real.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:https'
import type { TestContext } from 'node:test'
import { freePorts } from '#local'
import type { PodTasksOptions } from '../src/kubernetes/testing/pod-tasks-fixture.ts'
import { eventually } from '../test/support/eventually.ts'
import { TestBed } from '../test/support/federation.ts'
import { KubeServer } from '../test/support/kube-api.ts'
import type { Used } from './pod-controller.ts'
import { type BenchResult, benchResult } from './result.ts'

const PODS = 500
const NODES = 20
const SERVICES = 50
const REVIEWS = 300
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

export async function run(): Promise<readonly BenchResult[]> {
  const ends: (() => void)[] = []
  const kube = await KubeServer.start({ after: (end: () => void) => void ends.push(end) } as unknown as TestContext)
  const bed = new TestBed()
  const controller = fork(new URL('./pod-controller.ts', import.meta.url), {
    execArgv: ['--disable-warning=ExperimentalWarning'],
  })
  try {
    const datacenter = await bed.make({ name: 'dc1' })
    datacenter.startServer()
    await datacenter.ready()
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
    const [webhookPort = 0] = await freePorts(1)
    const { server, caPem } = kube.optionsOf('controller')
    const started = once(controller, 'message')
    const told: PodTasksOptions = {
      kube: { server, caPem },
      server: `127.0.0.1:${datacenter.ports.http}`,
      webhookPort,
    }
    controller.send(told)
    await started
    const count = async (state: string) => {
      const found = (await datacenter.client.json('GET', `/v1/health/state/${state}`)) as readonly { CheckID: string }[]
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
  } finally {
    if (controller.connected) controller.disconnect()
    await bed.stop()
    for (const end of ends) end()
  }
}

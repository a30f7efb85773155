/**
 * Applies the examples of docs/reference/traffic-management.md, and checks their effect on real requests. Needs two federated clusters.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { parse } from 'yaml'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { configure, deploy } from './applications.ts'
import { APPLICATION, type Clusters } from './clusters.ts'

const WAIT = { timeoutMs: 120_000, pollMs: 200 }
const [V1, V2, REMOTE] = ['200 v1 in dc1', '200 v2 in dc1', '200 v1 in dc2']

/**
 * The `orders` application. `/slow` takes 3 s, and `/flaky…` returns 503 the first time that a pod sees the URL. The file /tmp/unready
 * fails the readiness probe, and /tmp/broken fails all other requests.
 */
const orders = (text: string): string => `
  const { existsSync } = require('fs')
  const seen = new Set()
  require('http').createServer(({ url }, response) => {
    const send = (status) => response.writeHead(status).end('${text}')
    if (url === '/') return send(existsSync('/tmp/unready') ? 503 : 200)
    if (existsSync('/tmp/broken')) return send(500)
    if (url === '/slow') return setTimeout(send, 3000, 200)
    send(url.startsWith('/flaky') && !seen.has(url) ? 503 : 200)
    seen.add(url)
  }).listen(8080)`

/** Sends requests one after another, and prints how often each status and body occurred. */
const client = (count: number, path: string, headers: object): string => `
  const counts = {}
  for (let sent = 0; sent < ${count}; sent++) {
    const response = await fetch('http://orders.virtual.consul${path}', { headers: ${JSON.stringify(headers)} })
    const result = response.status + ' ' + (await response.text())
    counts[result] = (counts[result] ?? 0) + 1
  }
  console.log(JSON.stringify(counts))`

/** Runs one subtest for each section of the page. */
export async function testTrafficManagement(t: TestContext, clusters: Clusters): Promise<void> {
  const page = new Page('docs/reference/traffic-management.md')
  const apply = (example: string): void => {
    clusters.write('example.yaml', example)
    clusters.sh('kubectl --context dc1 apply --filename example.yaml')
  }
  const inFrontend = (script: string): string => {
    clusters.write('script.mjs', script)
    const exec = 'kubectl --context dc1 exec --stdin deployment/frontend --container main'
    return clusters.sh(`${exec} -- node --input-type=module < script.mjs`)
  }
  const send = (count: number, path = '/orders', headers = {}): Readonly<Record<string, number>> =>
    JSON.parse(inFrontend(client(count, path, headers)))
  const expectOnly = (results: readonly string[], headers = {}) =>
    eventually(
      `only ${results.join(' and ')}`,
      () => assert.deepEqual(Object.keys(send(30, '/orders', headers)).sort(), results),
      WAIT,
    )
  const localPods = (selector: string): readonly string[] =>
    clusters.sh(`kubectl --context dc1 get pods --selector ${selector} --output name`).trim().split('\n')
  const runIn = (pods: readonly string[], command: string): void => {
    for (const pod of pods) clusters.sh(`kubectl --context dc1 exec ${pod} --container main -- ${command}`)
  }

  const annotationExample = page.text('annotation')
  for (const [context, version, replicas] of [
    ['dc1', 'v1', 2],
    ['dc1', 'v2', 1],
    ['dc2', 'v1', 1],
  ] as const) {
    const { annotations } = parse(annotationExample.replace('v2', version))
    const program = orders(`${version} in ${context}`)
    deploy(clusters, context, 'orders', { version, replicas, annotations, program, hasProbe: true })
  }
  deploy(clusters, 'dc1', 'frontend')
  t.after(() => {
    const selector = `--selector '${APPLICATION} in (orders, frontend)'`
    for (const context of ['dc1', 'dc2']) clusters.sh(`kubectl --context ${context} delete deployments ${selector}`)
  })

  await t.test('without routing rules, requests go to all local pods', async () => {
    await configure(clusters, 'ServiceDefaults', 'orders', { protocol: 'http' })
    await configure(clusters, 'ServiceIntentions', 'orders', {
      destination: { name: 'orders' },
      sources: [{ name: 'frontend', action: 'allow' }],
    })
    clusters.sh('kubectl --context dc1 rollout status deployment/orders-v1')
    await expectOnly([V1, V2])
  })

  await t.test('requests fail over while no local pod is ready, and then return', async () => {
    await configure(clusters, 'ServiceResolver', 'orders', { failover: { '*': { datacenters: ['dc2'] } } })
    const pods = localPods('app=orders')
    runIn(pods, 'touch /tmp/unready')
    await expectOnly([REMOTE])
    runIn(pods, 'rm /tmp/unready')
    await expectOnly([V1, V2])
  })

  await t.test('the default subset gets all requests, until a splitter sends 10% to the canary', async () => {
    apply(page.text('subsets.yaml'))
    await expectOnly([V1])
    apply(page.text('splitter.yaml'))
    await eventually('the canary gets requests', () => assert.ok(send(50)[V2]), WAIT)
    const { [V1]: stable = 0, [V2]: canary = 0 } = send(400)
    assert.equal(stable + canary, 400)
    // Five standard deviations around 40. An even spread over the three pods would give 133.
    assert.ok(canary >= 10 && canary <= 70, `the canary got ${canary} of 400 requests`)
  })

  await t.test('a header selects the canary', async () => {
    apply(page.text('router.yaml'))
    await expectOnly([V2], { 'x-canary': 'true' })
    await expectOnly([V1, V2])
  })

  await t.test('503 responses are retried, and slow requests time out', async () => {
    const statuses = (path: string) => Object.keys(send(1, path)).map((result) => result.slice(0, 3))
    assert.deepEqual(statuses('/flaky-before'), ['503'])
    const destination = { requestTimeout: '2s', numRetries: 3, retryOnConnectFailure: true, retryOnStatusCodes: [503] }
    const routes = [
      ...parse(page.text('router.yaml')).spec.routes,
      { match: { http: { pathPrefix: '/' } }, destination },
    ]
    await configure(clusters, 'ServiceRouter', 'orders', { routes })
    await eventually('a request is retried', () => assert.deepEqual(statuses(`/flaky-${Date.now()}`), ['200']), WAIT)
    assert.deepEqual(statuses('/slow'), ['504'])
  })

  await t.test('a failing pod is ejected after two errors, and requests fail over when all pods fail', async () => {
    apply(page.text('outliers.yaml'))
    // Ejection happens only once, so the test cannot poll for it: wait until Envoy has the new threshold.
    const dump =
      "console.log(await (await fetch('http://127.0.0.1:19000/config_dump?resource=dynamic_active_clusters')).text())"
    await eventually('Envoy has the threshold', () => assert.match(inFrontend(dump), /"consecutive_5xx": 2\b/), WAIT)
    const pods = localPods('app=orders,version=v1')
    runIn(pods.slice(0, 1), 'touch /tmp/broken')
    const { '500 v1 in dc1': errors = 0, ...others } = send(60)
    // Envoy ejects asynchronously, so another request may still reach the pod. The default threshold is five.
    assert.ok(errors >= 2 && errors < 5, `${errors} requests failed`)
    assert.ok(others[V1] && !others[REMOTE], JSON.stringify(others))
    runIn(pods.slice(1), 'touch /tmp/broken')
    await expectOnly([REMOTE, V2])
  })
}

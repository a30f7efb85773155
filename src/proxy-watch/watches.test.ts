/**
 * Tests memoization of proxy configs: object identity shows which parts a change rebuilds.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, seededRandom } from '#base'
import { ServiceResolver, type Upstream } from '#codec'
import type { SidecarConfig } from '#mesh'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { check, NODE, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'
import { BlockingWatch } from './watches.ts'

/** web calls api and db in its own datacenter, and db in another. */
async function meshOfThree(context: TestContext) {
  const datacenters = await federation(['dc1', 'dc2'])
  const [dc1, dc2] = [datacenters.of('dc1'), datacenters.of('dc2')]
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await registerSidecar(dc1, 'api', { port: 1 })
  await registerSidecar(dc1, 'db', { port: 2 })
  await registerSidecar(dc2, 'db', { port: 3 })
  await registerSidecar(dc1, 'web', { upstreams: ['api', 'db', 'db.dc2'] })
  const next = async (hash = ''): Promise<{ readonly proxyConfig: SidecarConfig; readonly hash: string }> => {
    const answer = await proxies.get({ id: 'web-sidecar-proxy' }, watchOptions('', hash))
    assert.ok(answer.proxyConfig.Kind === 'connect-proxy')
    return { proxyConfig: answer.proxyConfig, hash: answer.hash }
  }
  return { dc1, dc2, datacenters, next, proxies }
}

/** The ports of all healthy endpoints, by upstream. */
const healthyPorts = ({ Clusters, Upstreams }: SidecarConfig) =>
  Upstreams.map(({ Splits }) =>
    Clusters.filter(({ Name }) => Splits.some(({ Cluster }) => Cluster === Name)).flatMap(({ Targets }) =>
      Targets.flatMap(({ Endpoints }) => Endpoints.filter(({ Healthy }) => Healthy).map(({ Port }) => Port)),
    ),
  )

test("a change to one upstream's endpoints rebuilds only its cluster", async (context) => {
  const { dc1, next } = await meshOfThree(context)
  const before = await next()
  assert.deepEqual(healthyPorts(before.proxyConfig), [[1], [2], [3]])
  const [after] = await Promise.all([next(before.hash), check(dc1, 'api', 'critical')])
  assert.deepEqual(healthyPorts(after.proxyConfig), [[], [2], [3]])
  const { Clusters: old, ...rules } = before.proxyConfig
  const { Clusters: now, ...same } = after.proxyConfig
  for (const [name, value] of Object.entries(rules)) assert.equal(same[name as keyof typeof same], value, name)
  assert.deepEqual(
    now.map((cluster, index) => cluster === old[index]),
    [false, true, true],
  )
})

test("a config entry for one upstream recompiles only that upstream's chain", async (context) => {
  const { dc1, next } = await meshOfThree(context)
  const before = await next()
  const entry = ServiceResolver.of({ Name: 'api', ConnectTimeout: 9e9 })
  const [after] = await Promise.all([next(before.hash), dc1.state.write((tx) => tx.putConfigEntry(entry))])
  const [old, now] = [before.proxyConfig.Upstreams, after.proxyConfig.Upstreams]
  assert.notEqual(now[0]?.Chain, old[0]?.Chain)
  assert.equal(now[1], old[1])
  assert.equal(now[2], old[2])
})

test('instances in another datacenter are watched, and the last known ones stay in use while it is unreachable', async (context) => {
  const { dc1, dc2, datacenters, next } = await meshOfThree(context)
  const first = await next()
  const [second] = await Promise.all([next(first.hash), check(dc2, 'db', 'critical')])
  assert.deepEqual(healthyPorts(second.proxyConfig), [[1], [2], []])
  const [third] = await Promise.all([next(second.hash), check(dc2, 'db', 'passing')])
  datacenters.silent.add('dc2')
  const [fourth] = await Promise.all([next(third.hash), check(dc1, 'api', 'critical')])
  assert.deepEqual(healthyPorts(fourth.proxyConfig), [[], [2], [3]])
})

test('a proxy config stays cached and up to date for 30 seconds after its last request', async (context) => {
  const { dc1 } = await meshOfThree(context)
  const clock = new ManualClock()
  const { proxies, followed } = proxyWatcherFor(dc1, clock)
  const ask = () => proxies.get({ id: 'api-sidecar-proxy' }, watchOptions())
  const { proxyConfig } = await ask()
  clock.advance(29_000)
  assert.equal((await ask()).proxyConfig, proxyConfig)
  clock.advance(29_000)
  assert.deepEqual([...followed], ['api'])
  clock.advance(1_000)
  await eventually('nothing is watched', () => followed.size === 0)
  assert.notEqual((await ask()).proxyConfig, proxyConfig)
  proxies.close()
  await eventually('nothing is watched', () => followed.size === 0)
})

test('sidecars with the same upstreams share memoized inputs until one registration changes', async (context) => {
  const { dc1, next, proxies } = await meshOfThree(context)
  const other = async (hash = '') => {
    const answer = await proxies.get({ id: 'web-2' }, watchOptions('', hash))
    const { proxyConfig } = answer
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    return { proxyConfig, hash: answer.hash }
  }
  const register = (upstreams: (all: readonly Upstream[]) => readonly Upstream[]) =>
    dc1.state.write((tx) => {
      const web = tx.services.get(NODE, 'web-sidecar-proxy')!
      const Upstreams = upstreams(web.Proxy.Upstreams ?? [])
      const own = { DestinationServiceID: 'web-2', LocalServicePort: 81, Upstreams }
      tx.putService(NODE, { ...web, ID: 'web-2', Port: 4, Proxy: { ...web.Proxy, ...own } })
    })
  await register((all) => all)
  const [{ proxyConfig: web }, second] = await Promise.all([next(), other()])
  assert.equal(second.proxyConfig.Clusters, web.Clusters)
  for (const [index, upstream] of web.Upstreams.entries()) assert.equal(second.proxyConfig.Upstreams[index], upstream)
  const [{ Public }] = second.proxyConfig.Services
  assert.deepEqual([Public.Port, Public.LocalApp.Port], [4, 81])

  const [{ proxyConfig: changed }] = await Promise.all([other(second.hash), register((all) => all.slice(1))])
  assert.deepEqual(
    changed.Upstreams.map(({ Name }) => Name),
    ['db', 'db'],
  )
  assert.equal((await next()).proxyConfig.Clusters, web.Clusters)
  // The shared inputs are still watched for the remaining sidecar.
  const before = await next()
  const [{ proxyConfig: after }] = await Promise.all([next(before.hash), check(dc1, 'api', 'critical')])
  assert.deepEqual(healthyPorts(after), [[], [2], [3]])
})

test('BlockingWatch stops waiting for a slow response, and reports a change when it arrives', async () => {
  const clock = new ManualClock()
  const late = Promise.withResolvers<{ readonly value: string; readonly index: number }>()
  let changes = 0
  const onChange = () => void changes++
  const dependencies = { clock, random: seededRandom(1), onChange, onFailure: () => undefined }
  const question = new BlockingWatch(() => late.promise, dependencies)
  const asked = question.getWithTimeout()
  clock.advance(5_000)
  assert.equal(await asked, undefined)
  late.resolve({ value: 'here', index: 1 })
  await eventually('the change is reported', () => changes === 1)
  assert.equal(await question.getWithTimeout(), 'here')
  question.end()
})

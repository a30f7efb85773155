/**
 * The traffic routes on a datacenter of several servers, each of which knows only its own proxies' reports.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TrafficSample, TrafficSeries, TrafficSummary } from '#codec'
import { eventually } from '../support/eventually.ts'
import { type TestServer, testServers } from '../support/servers.ts'

const PATH = '/v1/internal/traffic'

const summaryAt = ({ client }: TestServer, query = '') => client.get({ path: `${PATH}?${query}`, kind: TrafficSummary })

test('traffic queries on several servers', async (context) => {
  const servers = await testServers(context)
  const [one, two] = [await servers.start('one'), await servers.start('two')]
  for (const [at, { agent }] of [one, two].entries()) {
    const sample = TrafficSample.of({ Peer: 'shop_api', Requests: 30, Latency: [{ Ms: at ? 100 : 10, Count: 30 }] })
    agent.core.traffic?.report({ service: 'shop_web', proxy: `node/web-${at}` }, [sample])
  }
  const requestsAt = async (server: TestServer) => (await summaryAt(server)).Edges?.[0]?.Figures.Requests

  await context.test('every server gives the sum of all', async () => {
    for (const at of [one, two]) await eventually('both reports count', async () => (await requestsAt(at)) === 60)
    const first = await summaryAt(one)
    assert.equal(first.Datacenters?.[0]?.Status, 'ok')
    assert.ok((first.Services?.[0]?.Figures.P95Ms ?? 0) > 95)
    assert.deepEqual(await summaryAt(two, `end=${first.EndMs}`), first)
    assert.deepEqual(await summaryAt(two, `end=${new Date(first.EndMs).toISOString()}&dc=other`), first)
  })

  await context.test('a namespace qualifies the service', async () => {
    const path = `${PATH}/series?service=api&namespace=shop&window=1h`
    await eventually('the last step has the reports', async () => {
      const { Inbound, InboundTotal } = await one.client.get({ path, kind: TrafficSeries })
      assert.deepEqual([InboundTotal.Requests, (Inbound ?? []).length > 10], [60, true])
    })
  })

  await context.test('a bad parameter is named', async () => {
    for (const [query, text] of Object.entries({
      '?window=soon': /\?window: it must be a duration/,
      '?window=-1m': /\?window/,
      '?window=1s': /window must be between 5s and 1h/,
      '?window=2000000h': /window must be between/,
      '?end=yesterday': /\?end: it must be a time/,
      '?end=1700000000': /more than an hour ago/,
      '?namespace=*': /name of one namespace/,
      '?group=service': /\?group/,
      [`?service=${'a'.repeat(300)}`]: /longer than 256 characters/,
      '/series': /Missing parameter "service"/,
    })) {
      const { status, body } = await one.client.request('GET', PATH + query)
      assert.equal(status, 400, `${query}: ${body}`)
      assert.match(body.toString(), text)
    }
  })

  await context.test('a server that does not collect is named, and answers for the others', async () => {
    const off = await servers.start('off', { traffic: { enabled: false } })
    assert.equal(off.agent.core.traffic, undefined)
    await eventually('it knows the others', async () => (await requestsAt(off)) === 60)
    const { Status, Detail } = (await summaryAt(off)).Datacenters?.[0] ?? {}
    assert.deepEqual([Status, Detail], ['partial', 'server off: traffic.enabled is false'])
  })

  await context.test('a failed server is named, and the rest is shown', async () => {
    await two.agent.shutdown()
    await eventually('only its report is missing', async () => (await requestsAt(one)) === 30)
    assert.match((await summaryAt(one)).Datacenters?.[0]?.Detail ?? '', /server two: /)
  })
})

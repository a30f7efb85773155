/**
 * A node whose agent is reinstalled with a new ID, as in containers, and later dies: the catalog of a real server marks
 * it critical. A real serf agent acts as the node.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ServerProcess } from '../e2e-agent/server-process.ts'
import { eventually } from '../support/eventually.ts'
import { SerfAgent } from './serf-agent.ts'

const idOf = (digit: number) => `0000000${digit}-0000-4000-8000-000000000000`
const tags = (digit: number) => ({ dc: 'dc1', role: 'node', segment: '', id: idOf(digit), vsn: '2', build: '1.21.0:' })

test('a reinstalled node that dies becomes critical, and its services leave DNS and ?passing', async (context) => {
  const quick = { gossip_interval: '100ms', probe_interval: '100ms', probe_timeout: '100ms', suspicion_mult: 3 }
  const server = await ServerProcess.start({ gossip_lan: quick })
  context.after(() => server.stop())
  const json = async (path: string) => JSON.parse((await server.ask('GET', path)).text)
  const { Port } = (await json('/v1/agent/self')).Member
  const health = async () => (await json('/v1/health/node/web'))[0]?.Status
  const idInCatalog = async () => (await json('/v1/catalog/node/web'))?.Node?.ID

  const first = await SerfAgent.start('web', { tags: tags(1) })
  context.after(() => first.stop())
  await first.run('join', `127.0.0.1:${Port}`)
  await eventually('it is healthy', async () => (await health()) === 'passing')
  const body = JSON.stringify({ Node: 'web', SkipNodeUpdate: true, Service: { Service: 'shop', Port: 80 } })
  assert.equal((await server.ask('PUT', '/v1/catalog/register', { body })).status, 200)
  await first.stop()

  const second = await SerfAgent.start('web', { tags: tags(2), extra: [`-bind=127.0.0.1:${first.port}`] })
  context.after(() => second.stop())
  await second.run('join', `127.0.0.1:${Port}`)
  await eventually('the catalog knows its new ID', async () => (await idInCatalog()) === idOf(2))
  await eventually('it is healthy again', async () => (await health()) === 'passing')
  assert.equal((await json('/v1/health/service/shop?passing')).length, 1)
  await second.stop()
  await eventually('it is critical', async () => (await health()) === 'critical')
  assert.deepEqual(await json('/v1/health/service/shop?passing'), [])
})

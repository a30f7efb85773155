/**
 * Namespace wildcards in intentions, federated with the last release that does not support them.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { NO_DEFAULTS } from '../support/server-defaults.ts'
import { releasedProgram } from './released.ts'

const bed = new TestBed({ defaults: NO_DEFAULTS })
after(() => bed.stop())

test('a 1fa59881 datacenter that joins keeps every deny for a namespace, until the wildcard is deleted', async () => {
  const serverProgram = releasedProgram('1fa59881')
  const gateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1' })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway], serverProgram })
  dc1.startServer()
  await dc1.ready()
  const write = async (Name: string, source: string, Action: string) => {
    const body = { Kind: 'service-intentions', Name, Sources: [{ Name: source, Action }] }
    return (await dc1.client.request('PUT', '/v1/config', { body })).status
  }
  assert.equal(await write('*', '*', 'allow'), 200)
  assert.equal(await write('prod_*', 'job', 'deny'), 200)
  assert.equal(await write('db', 'test_*', 'deny'), 200)

  dc1.startGateway(gateway)
  dc2.startServer()
  await dc2.ready()
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2])
  const decides = (source: string, destination: string, Allowed: boolean) =>
    eventually(`dc2 decides on ${source} => ${destination}`, async () => {
      const query = { source, destination }
      assert.deepEqual(await dc2.client.json('GET', '/v1/connect/intentions/check', { query }), { Allowed })
    })
  await decides('job', 'prod_api', false)
  await decides('test_web', 'db', false)
  await decides('web', 'prod_api', true)

  assert.equal(await write('api', 'prod_*', 'allow'), 409)
  await eventually('the status names the datacenter', async () => {
    const status = JSON.stringify(await dc1.client.json('GET', '/v1/internal/federation-status'))
    assert.match(status, /NAMESPACE_WILDCARDS_DENIED/)
  })
  await dc1.client.expect('DELETE', '/v1/config/service-intentions/prod_*')
  await decides('job', 'prod_api', true)
})

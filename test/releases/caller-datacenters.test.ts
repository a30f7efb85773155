/**
 * Intentions that match on the caller's datacenter, federated with a release that does not support them.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { NO_DEFAULTS } from '../support/server-defaults.ts'
import { RELEASES, releasedProgram, supportsEnvoy } from './released.ts'

const bed = new TestBed({ defaults: NO_DEFAULTS })
after(() => bed.stop())

const sources = (action: string) => [
  { Name: 'web', Datacenter: 'dc1', Action: action },
  { Name: 'web', Action: 'allow' },
]

for (const release of RELEASES.filter((each) => !supportsEnvoy(each))) {
  test(`a ${release} datacenter that joins denies callers matched by datacenter, and new such intentions are then rejected`, async (context) => {
    const serverProgram = releasedProgram(release)
    const gateway = await bed.address()
    const label = (name: string) => `${release}-${name}`
    const dc1 = await bed.make({ name: 'dc1', label: label('dc1') })
    const dc2 = await bed.make({ name: 'dc2', label: label('dc2'), primaryGateways: [gateway], serverProgram })
    context.after(() => bed.programs.stop())
    dc1.startServer()
    await dc1.ready()
    const write = (name: string, action: string) =>
      dc1.client.request('PUT', '/v1/config', {
        body: { Kind: 'service-intentions', Name: name, Sources: sources(action) },
      })
    const written = await write('api', 'allow')
    assert.equal(written.status, 200, written.body.toString())

    dc1.startGateway(gateway)
    dc2.startServer()
    await dc2.ready()
    dc2.startGateway(await bed.address())
    await readEachOther([dc1, dc2])
    const copied = async () => {
      const { Sources } = (await dc2.client.json('GET', '/v1/config/service-intentions/api')) as { Sources: object[] }
      return Sources
    }
    await eventually('the entry is replicated', async () => {
      assert.deepEqual(await copied(), [{ Name: 'web', Action: 'deny', Precedence: 9, Type: 'consul' }])
    })
    const query = { source: 'web', destination: 'api', dc: 'dc1' }
    assert.deepEqual(
      await dc2.client
        .json('GET', '/v1/connect/intentions/match', { query: { ...query, by: 'destination', name: 'api' } })
        .then((found) => (found as { api: { Action: string }[] }).api.map(({ Action }) => Action)),
      ['deny'],
    )

    const refused = await write('db', 'allow')
    assert.equal(refused.status, 409, refused.body.toString())
    assert.match(refused.body.toString(), /cannot enforce it: ".*" in "dc2" \(an earlier release\)/)
    assert.equal((await write('api', 'deny')).status, 200)
    await eventually('the status names the datacenter', async () => {
      const { Problems } = (await dc1.client.json('GET', '/v1/internal/federation-status')) as {
        Problems: { Code: string }[]
      }
      assert.ok(Problems.some(({ Code }) => Code === 'CALLERS_DENIED'))
    })
  })
}

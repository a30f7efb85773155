/**
 * The rollback to 0.3.0 of a server that Kubernetes clusters use as an external server, as docs/upgrading/rollback.md says.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { KUBERNETES_CLUSTERS_RESOURCE } from '#client'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { CLUSTER_RECORDS } from './mesh-data.ts'
import { releasedProgram } from './released.ts'

const bed = new TestBed({ defaults: '0.3' })
after(() => bed.stop())

test('0.3.0 starts only after the named clusters are removed, and keeps the records of its own cluster', async () => {
  const released = releasedProgram('65b1d807')
  const dc1 = await bed.make({ name: 'dc1' })
  const { client } = dc1
  const restart = async (program?: string) => {
    await dc1.server?.stop()
    return dc1.startServer(program)
  }
  await restart()
  await dc1.ready()
  const claim = { Name: 'blue', UID: 'uid', Release: 'consul/consul' }
  await client.expect('PUT', KUBERNETES_CLUSTERS_RESOURCE.path, { body: claim })
  for (const [route, body] of Object.entries(CLUSTER_RECORDS)) {
    for (const cluster of ['', 'blue'])
      await client.expect('PUT', `/v1/internal/${route}`, { body, query: { cluster } })
  }

  const early = await restart(released)
  await eventually('0.3.0 reports the record', async () => assert.match(early.output, /stored under the wrong key/))

  await restart()
  await dc1.ready()
  const removal = await bed.programs.hanse(['operator', 'kubernetes', 'remove', 'blue', `-http-addr=${client.address}`])
  assert.equal(removal.code, 0, removal.output)
  await restart(released)
  await dc1.ready()
  for (const route of Object.keys(CLUSTER_RECORDS))
    assert.match(String((await client.expect('GET', `/v1/internal/${route}`)).body), /"shop/, route)
})

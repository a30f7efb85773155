/**
 * ACL tokens created in the primary datacenter are valid in the secondaries immediately, with mixed releases and right after a
 * CA root rotation. No secondary mistakes its primary for a different datacenter.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { PREVIOUS_INSTALLATIONS } from './installations.ts'
import { releasedProgram } from './released.ts'

const MANAGEMENT = randomUUID()
const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
const copying = { ...acl, tokens: { replication: MANAGEMENT }, enable_token_replication: true }
const asking = { ...acl, tokens: { replication: MANAGEMENT } }

const statusOf = async (where: Datacenter, token: string) =>
  (await where.as(token).request('GET', '/v1/operator/raft/configuration')).status

async function activeRoot({ client }: Datacenter): Promise<string> {
  const { ActiveRootID } = (await client.json('GET', '/v1/connect/ca/roots')) as { ActiveRootID: string }
  return ActiveRootID
}

for (const installation of PREVIOUS_INSTALLATIONS) {
  test(`a new token is valid in the secondaries immediately, across an upgrade of the primary from ${installation.name} and a rollback`, async (context) => {
    const bed = new TestBed({ defaults: installation.defaults })
    context.after(() => bed.stop())
    const serverProgram = releasedProgram(installation.release)
    const gateway = await bed.address()
    const options = { name: 'dc1', token: MANAGEMENT, settings: { acl } }
    let dc1 = await bed.make({ ...options, serverProgram })
    const start = async () => {
      dc1.startServer()
      await dc1.ready()
      dc1.startGateway(gateway)
    }
    await start()
    const joining = { primaryGateways: [gateway], token: MANAGEMENT }
    const secondaries = [
      await bed.make({ name: 'dc2', ...joining, settings: { acl: copying } }),
      await bed.make({ name: 'dc3', ...joining, settings: { acl: asking } }),
      await bed.make({ name: 'dc4', ...joining, settings: { acl: asking }, serverProgram }),
    ]
    for (const each of secondaries) each.startServer()
    for (const each of secondaries) {
      await each.ready()
      await eventually(`${each.name} reaches the primary`, async () =>
        assert.equal(await statusOf(each, MANAGEMENT), 200),
      )
    }
    const areGood = async (when: string) => {
      const SecretID = randomUUID()
      const body = { SecretID, Policies: [{ Name: 'global-management' }] }
      await dc1.client.json('PUT', '/v1/acl/token', { body })
      for (const each of secondaries) {
        const answer = await each.as(SecretID).request('GET', '/v1/operator/raft/configuration')
        assert.equal(answer.status, 200, `${when}, in ${each.name}: ${answer.body}`)
      }
    }
    const changeRoot = (PrivateKeyBits: number) =>
      dc1.client.expect('PUT', '/v1/connect/ca/configuration', {
        body: { Provider: 'consul', Config: { PrivateKeyType: 'ec', PrivateKeyBits } },
      })

    const restart = async (how: { readonly label?: string; readonly serverProgram?: string }) => {
      await dc1.gateway?.stop()
      await dc1.server?.stop()
      dc1 = await bed.make({ ...options, ports: dc1.ports, ...how })
      await start()
    }
    const isBack = () =>
      eventually('the primary is back', async () => {
        for (const each of secondaries) await each.reads('dc1')
      })

    await areGood('at first')
    await changeRoot(384)
    await areGood('after a root rotation')
    const { body: snapshot } = await dc1.client.expect('GET', '/v1/snapshot')

    await restart({})
    await isBack()
    await areGood('after the upgrade')
    await changeRoot(256)
    await areGood('after the upgrade and a root rotation')

    await restart({ label: 'back', serverProgram })
    await dc1.client.expect('PUT', '/v1/snapshot', { body: snapshot })
    await isBack()
    await areGood('after the rollback')
    await changeRoot(521)
    await areGood('after the rollback and a root rotation')
    // Secondaries recognize the primary again by its CA root (see docs/upgrading/rollback.md).
    for (const each of secondaries) {
      await eventually(`${each.name} has the root`, async () =>
        assert.equal(await activeRoot(each), await activeRoot(dc1)),
      )
    }
    await restart({ label: 'back' })
    await isBack()
    await areGood('after the second upgrade')
  })
}

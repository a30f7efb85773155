/**
 * `hanse federation promote` without ACLs: concurrent promotions, and an edit of `primary_datacenter` after a
 * promotion.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { primaryOf, replicatesEverywhere, untilFollowing } from '../support/promotion.ts'

const bed = new TestBed()
const gateways = new Map<string, string>()
let dc1: Datacenter
let dc2: Datacenter
let dc3: Datacenter

before(async () => {
  for (const name of ['dc1', 'dc2', 'dc3']) gateways.set(name, await bed.address())
  const primaryGateways = [gateways.get('dc1') ?? '']
  dc1 = await bed.make({ name: 'dc1' })
  dc2 = await bed.make({ name: 'dc2', primaryGateways })
  dc3 = await bed.make({ name: 'dc3', primaryGateways })
  await Promise.all([dc1, dc2, dc3].map(start))
  for (const each of [dc1, dc2, dc3]) each.startGateway(gateways.get(each.name) ?? '')
  await readEachOther([dc1, dc2, dc3])
  await replicatesEverywhere('first', [dc1, dc2, dc3])
})
after(() => bed.stop())

function start(datacenter: Datacenter): Promise<number> {
  datacenter.startServer()
  return datacenter.ready()
}

const promote = ({ client, name }: Datacenter, flags = {}) =>
  client.request('PUT', '/v1/federation/promote', { body: { Candidate: name, ...flags } })

/** Waits until all datacenters follow the same primary, and that primary is one of `candidates`. */
async function agreedPrimary(datacenters: readonly Datacenter[], candidates: readonly string[]): Promise<string> {
  let names: string[] = []
  await eventually('all follow one primary', async () => {
    names = [...new Set(await Promise.all(datacenters.map(primaryOf)))]
    assert.ok(names.length === 1 && candidates.includes(names[0] ?? ''), names.join())
  })
  return names[0] ?? ''
}

test('of two concurrent planned promotions, the primary accepts one', async () => {
  const answers = await Promise.all([promote(dc2), promote(dc3)])
  assert.deepEqual(answers.map(({ status }) => status).sort(), [200, 409], answers.map(({ body }) => body).join())
  await untilFollowing(answers[0].status === 200 ? 'dc2' : 'dc3', [dc1, dc2, dc3])
  await replicatesEverywhere('planned', [dc1, dc2, dc3])
})

test('the role can go back to the first primary', async () => {
  const { status, body } = await promote(dc1)
  assert.equal(status, 200, `${body}`)
  await untilFollowing('dc1', [dc1, dc2, dc3])
  await replicatesEverywhere('back', [dc1, dc2, dc3])
})

let primary: Datacenter
let secondary: Datacenter

test('two secondaries that are promoted while they cannot reach each other end with one primary', async () => {
  await dc1.server?.stop('SIGKILL')
  await Promise.all([dc2, dc3].map(({ gateway }) => gateway?.stop('SIGKILL')))
  for (const { status, body } of await Promise.all([dc2, dc3].map((each) => promote(each, { PrimaryLost: true })))) {
    assert.equal(status, 200, `${body}`)
  }
  assert.deepEqual(await Promise.all([dc2, dc3].map(primaryOf)), ['dc2', 'dc3'])
  for (const each of [dc2, dc3]) each.startGateway(gateways.get(each.name) ?? '')
  const winner = await agreedPrimary([dc2, dc3], ['dc2', 'dc3'])
  primary = winner === 'dc2' ? dc2 : dc3
  secondary = winner === 'dc2' ? dc3 : dc2
  await replicatesEverywhere('concurrent', [dc2, dc3])
})

test('a server with an outdated configuration and without the cached name finds the primary in the store', async () => {
  await secondary.server?.stop()
  rmSync(join(bed.root, secondary.name, 'data', 'primary.json'))
  await start(secondary)
  assert.equal(await primaryOf(secondary), primary.name)
})

test('an edit of primary_datacenter overrules the promotion, and the trust record follows', async () => {
  await Promise.all([dc2, dc3].map(({ server }) => server?.stop()))
  const { name } = secondary
  const edited = [
    await bed.make({ name, primary: name, ports: secondary.ports }),
    await bed.make({
      name: primary.name,
      primary: name,
      primaryGateways: [gateways.get(name) ?? ''],
      ports: primary.ports,
    }),
  ]
  await Promise.all(edited.map(start))
  await untilFollowing(name, edited)
  // Without the command, the former primary needs the operator's confirmation before it replicates.
  const { TrustDomain } = (await secondary.client.json('GET', '/v1/connect/ca/roots')) as { TrustDomain: string }
  const query = { cluster: TrustDomain.replace('.consul', '') }
  await eventually('it accepts', () => primary.client.expect('PUT', '/v1/internal/federation-primary', { query }))
  await replicatesEverywhere('edited', edited)
  await eventually('both have the record of the configured primary', async () => {
    for (const { client } of edited) {
      assert.equal(((await client.json('GET', '/v1/federation/members')) as { Primary: string }).Primary, name)
    }
  })
})

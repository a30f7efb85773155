/**
 * `hanse federation promote` in three datacenters with ACLs, while their services call each other. dc2 has joined with
 * the federation secret, and dc3 by invitation. The commands are those of docs/operations/promote.md and
 * lost-primary.md.
 */

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { tokenLookupHash } from '#base'
import { ZERO_TIME } from '#codec'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { startInvited } from '../support/invited.ts'
import { Page, withoutContext } from '../support/pages.ts'
import {
  CallingServices,
  entryNames,
  hanseAt,
  replicatesEverywhere,
  untilFollowing,
  writeEntry,
} from '../support/promotion.ts'

const MANAGEMENT = 'aaaaaaaa-1111-4000-8000-00000000000a'
const REPLICATION = 'bbbbbbbb-2222-4000-8000-00000000000b'
const REPLICATION_RULES = `
  acl = "write"
  operator = "write"
  agent_prefix "" { policy = "read" }
  node_prefix "" { policy = "write" }
  service_prefix "" { policy = "read" intentions = "read" }`

const page = new Page('docs/operations/promote.md')
const lostPrimary = new Page('docs/operations/lost-primary.md')
const PREPARE = withoutContext(lostPrimary.command('prepare'))
const PLANNED = withoutContext(page.example('promote').command)
const AFTER_LOSS = withoutContext(lostPrimary.example('promote').command)
/** The page on a lost primary starts from dc1, but this test has promoted dc2 by then. */
const asIfFromDc1 = (output: string) =>
  output.replaceAll(/dc[12]/g, (name) => (name === 'dc1' ? 'dc2' : 'dc1')).replace('epoch 2', 'epoch 1')

const bed = new TestBed()
const [keyFile, tokenFile] = [join(bed.root, 'promotion.key'), join(bed.root, 'promoted.token')]
const WITH_KEY = AFTER_LOSS.replace('promotion.key', keyFile).replace('management.token', tokenFile)
const services = new CallingServices()
let dc1: Datacenter
let dc2: Datacenter
let dc3: Datacenter
let all: readonly Datacenter[]

interface Members {
  readonly Epoch: number
  readonly Rotation: { readonly FinishedAt: string } | null
  readonly ServerCAs: readonly { readonly ID: string }[]
  readonly Members: readonly { readonly Datacenter: string; readonly Lost: boolean }[]
}

const membersAt = async ({ client }: Datacenter) => (await client.json('GET', '/v1/federation/members')) as Members

async function makeToken({ client }: Datacenter, body: object): Promise<string> {
  return ((await client.json('PUT', '/v1/acl/token', { body })) as { SecretID: string }).SecretID
}

async function activeRoot({ client }: Datacenter): Promise<string> {
  return ((await client.json('GET', '/v1/connect/ca/roots')) as { ActiveRootID: string }).ActiveRootID
}

function untilRotated(primary: Datacenter): Promise<number> {
  return eventually(`${primary.name} has replaced the CAs`, async () => {
    const { Rotation: rotation } = await membersAt(primary)
    assert.ok(rotation && rotation.FinishedAt !== ZERO_TIME, JSON.stringify(rotation))
  })
}

async function refuses(where: Datacenter, line: string, reason: RegExp, token = MANAGEMENT): Promise<void> {
  const { Epoch } = await membersAt(where)
  const { code, output } = await hanseAt(bed, where, line, token)
  assert.equal(code, 1, output)
  assert.match(output, reason)
  assert.equal((await membersAt(where)).Epoch, Epoch)
}

async function promotes(where: Datacenter, line: string): Promise<string> {
  const { code, output } = await hanseAt(bed, where, line, MANAGEMENT)
  assert.equal(code, 0, output)
  return output
}

before(async () => {
  const gateway = await bed.address()
  const acl = { enabled: true, default_policy: 'deny' }
  const ofPrimary = { ...acl, tokens: { initial_management: MANAGEMENT } }
  const ofSecondary = { ...acl, enable_token_replication: true, tokens: { replication: REPLICATION } }
  dc1 = await bed.make({ name: 'dc1', token: MANAGEMENT, settings: { acl: ofPrimary } })
  dc2 = await bed.make({ name: 'dc2', token: MANAGEMENT, primaryGateways: [gateway], settings: { acl: ofSecondary } })
  for (const each of [dc1, dc2]) each.startServer()
  await dc1.ready()
  await dc1.client.json('PUT', '/v1/acl/policy', { body: { Name: 'replication', Rules: REPLICATION_RULES } })
  await makeToken(dc1, { SecretID: REPLICATION, Policies: [{ Name: 'replication' }] })
  dc1.startGateway(gateway)
  await eventually('dc2 resolves tokens', () => dc2.client.expect('GET', '/v1/acl/token/self'))
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2])
  dc3 = await startInvited(bed, dc1, { name: 'dc3' })
  // From here on, the test acts in dc3 with the global management token too.
  dc3.client.close()
  Object.assign(dc3, { client: dc3.as(MANAGEMENT) })
  all = [dc1, dc2, dc3]
  await readEachOther(all)
  const query = { source: 'app', destination: 'app' }
  await dc1.client.json('PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'allow' } })
  const token = await makeToken(dc1, { ServiceIdentities: [{ ServiceName: 'app' }] })
  await replicatesEverywhere('first', all)
  await services.start(all, async () => token)
})
after(() => {
  services.stop()
  return bed.stop()
})

test('bad requests are refused with their cause, and change nothing', async () => {
  const put = async (token: string, body: object) => {
    const client = dc2.as(token)
    const { status, body: text } = await client.request('PUT', '/v1/federation/promote', { body })
    client.close()
    return `${status} ${text}`
  }
  const local = await makeToken(dc2, { Local: true, Policies: [{ Name: 'global-management' }] })
  assert.match(await put(local, { Candidate: 'dc2' }), /^403 .*is local/)
  assert.match(await put('', { Candidate: 'dc2' }), /^403 .*acl:write/)
  assert.match(await put(MANAGEMENT, { Candidate: 'dc9' }), /^400 .*"dc9": it is not a member/)
  assert.match(await put(MANAGEMENT, { Candidate: 'dc2', Force: true }), /^400 .*only with -primary-lost/)
  const expiring = await makeToken(dc1, { ExpirationTTL: '1h', Policies: [{ Name: 'global-management' }] })
  await refuses(dc1, 'hanse federation promote -primary-lost dc3', /the token has an expiration time/, expiring)
  await refuses(
    dc2,
    `hanse federation promote -primary-lost dc3 -force`,
    /primary "dc1" is not lost, because it still responds to "dc3"/,
  )
  await untilFollowing('dc1', all)
})

test('a planned promotion loses no acknowledged write, and no call fails', () =>
  services.whileCalling(all, async () => {
    const root = await activeRoot(dc1)
    const acknowledged: string[] = []
    let isOver = false
    const writing = (async () => {
      for (let count = 0; !isOver; count++) {
        const name = `during-${count}`
        await writeEntry(dc1, name).then(
          () => acknowledged.push(name),
          () => undefined,
        )
        await delay(20)
      }
    })()
    const output = await promotes(dc3, PLANNED).finally(() => {
      isOver = true
    })
    await writing
    assert.match(output, /"dc2" is now the primary, in place of "dc1" \(epoch 1\)\.\nFollowing it: dc1, dc3\n/)
    // The page's federation has no dc3.
    page.example('promote').assertPrinted(output.replace(', dc3', ''))
    await untilFollowing('dc2', all)
    const members = page.example('members')
    members.assertPrinted(await promotes(dc2, withoutContext(members.command)))
    const kept = await entryNames(dc2)
    assert.ok(acknowledged.length > 0)
    assert.deepEqual(
      acknowledged.filter((name) => !kept.includes(name)),
      [],
    )
    await replicatesEverywhere('planned', all)
    await untilRotated(dc2)
    for (const each of all) assert.notEqual(await activeRoot(each), root, each.name)
  }))

test('the new primary cannot be bootstrapped again, and its tokens are valid everywhere', async () => {
  assert.equal((await dc2.client.request('PUT', '/v1/acl/bootstrap')).status, 403)
  const token = await makeToken(dc1, { Policies: [{ Name: 'replication' }] })
  for (const each of all) {
    const client = each.as(token)
    await eventually(`${each.name} accepts the token`, () => client.expect('GET', '/v1/agent/self'))
    client.close()
  }
  for (const each of all) {
    await eventually(`${each.name} reports no problem`, async () => assert.deepEqual(await each.problems(), []))
  }
  assert.match(await promotes(dc1, PLANNED), /"dc2" is already the primary \(epoch 1\)/)
})

test('the promotion key is no token, cannot replace a running primary, and is revoked by the next one', async () => {
  const [line = ''] = PREPARE.split(' > ')
  const shown = lostPrimary.example('status')
  const status = async () => (await hanseAt(bed, dc2, withoutContext(shown.command), MANAGEMENT)).output
  assert.match(await status(), /Promotion is not prepared/)
  await refuses(dc1, line, /"dc1" is not the primary/)
  const [revoked, key] = [await promotes(dc2, line), await promotes(dc2, line)]
  shown.assertPrinted(asIfFromDc1(await status()))
  writeFileSync(keyFile, key)
  await eventually('dc3 has the key', () => refuses(dc3, WITH_KEY, /"dc2" is not lost/, ''))
  await refuses(dc2, line, /ACL not found/, key.trim())
  writeFileSync(keyFile, revoked)
  await refuses(dc3, WITH_KEY, /neither its promotion key/, '')
  writeFileSync(keyFile, key)

  // A compromised member has the public part.
  const body = { Candidate: 'dc3', SignerHash: tokenLookupHash(key.trim()), Signature: 'x', OptionsSignature: 'x' }
  const forged = await dc3.client.request('PUT', '/v1/federation/promote/signed', { body })
  assert.match(`${forged.status} ${forged.body}`, /^403 .*signature of the request is invalid/)
})

test('after the loss of the primary, a secondary that lags is refused', async () => {
  await dc1.server?.stop()
  await writeEntry(dc3, 'missed-by-dc1')
  await eventually('dc3 has the entry', async () => (await entryNames(dc3)).includes('missed-by-dc1'))
  await dc2.server?.stop('SIGKILL')
  dc1.startServer()
  await dc1.ready()
  await readEachOther([dc1, dc3])
  await refuses(dc3, 'hanse federation promote -primary-lost dc1', /it lags behind: "dc3" has /)
  await refuses(dc3, 'hanse federation promote dc3', /"dc2" did not respond.*-primary-lost/)
  await services.untilWorking([dc1, dc3])
})

test('an invited member replaces the lost primary, which is fenced when it returns', () =>
  services.whileCalling([dc1, dc3], async () => {
    const root = await activeRoot(dc3)
    const [serverCa] = (await membersAt(dc3)).ServerCAs
    const { output } = await hanseAt(bed, dc3, WITH_KEY)
    lostPrimary.example('promote').assertPrinted(asIfFromDc1(output.replace(tokenFile, 'management.token')))
    await untilFollowing('dc3', [dc1, dc3])
    await replicatesEverywhere('lost', [dc1, dc3])
    const token = readFileSync(tokenFile, 'utf8').trim()
    assert.equal((await hanseAt(bed, dc1, 'hanse acl policy create -name after-the-loss', token)).code, 0)
    await refuses(dc3, WITH_KEY.replace(tokenFile, `${tokenFile}.2`), /created another management token/, '')
    await untilRotated(dc3)
    assert.notEqual(await activeRoot(dc1), root)

    dc2.startServer()
    await dc2.ready()
    await untilFollowing('dc3', [dc2])
    await replicatesEverywhere('returned', all)
    await eventually('the server CA of the old primary is withdrawn', async () => {
      const { Members, ServerCAs } = await membersAt(dc3)
      assert.ok(Members.every(({ Lost }) => !Lost))
      assert.ok(ServerCAs.length === 1 && ServerCAs[0]?.ID !== serverCa?.ID, JSON.stringify(ServerCAs))
    })
    await services.untilWorking(all)
    await readEachOther(all)
  }))

test('the reference on recovery has the same commands', () => {
  assert.deepEqual(new Page('docs/reference/recovery.md').commands('promote'), [PREPARE, AFTER_LOSS])
})

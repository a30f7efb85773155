/**
 * Tests the reconciler of `global.federation.members` against real servers with ACLs.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { HOUR_MS, silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient } from '#client'
import { parseInvitation } from '#federation'
import type { Datacenter } from '../../../../test/support/datacenter.ts'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { invite, joined, makeInvited, memberOf } from '../../../../test/support/invited.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { untilFollowing } from '../../../../test/support/promotion.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { decodeSecretValue, encodeSecretData, type Secret } from '../../api/resources.ts'
import { KubeSecretStore } from '../secrets/secrets.ts'
import { ControllerSettings } from '../settings.ts'
import { DeclaredMemberReconciler } from './declared-members.ts'
import { DECLARED_MEMBERS_PATH, readDeclaredInvitations } from './trust-api.ts'

const RELEASE = { name: 'consul', release: 'consul', namespace: 'consul' }
const secretOf = (member: string) => `consul-invitation-${member}`
const pathOf = (member: string) => `/api/v1/namespaces/consul/secrets/${secretOf(member)}`

const bed = new TestBed()
const end = new AbortController()
const time = { skippedMs: 0 }
let kube: KubeServer
let secrets: KubeSecretStore
let dc1: Datacenter
let dc2: Datacenter
let invitationFile: string

async function startPrimary(): Promise<Datacenter> {
  const token = randomUUID()
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token, agent: token } }
  const root = mkdtempSync(join(bed.root, 'primary-'))
  const primary = await bed.make({ name: 'dc1', root, token, settings: { acl } })
  primary.startServer()
  await primary.ready()
  return primary
}

before(async () => {
  kube = await KubeServer.start({ after: (cleanup) => end.signal.addEventListener('abort', cleanup) })
  const api = new KubeApi(kube.optionsOf('controller'))
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  secrets = new KubeSecretStore(RELEASE, ['dc1', 'dc2', 'dc3', 'eu-1'].map(secretOf), dependencies)
  dc1 = await startPrimary()
})

after(() => {
  end.abort()
  return bed.stop()
})

const held = (member: string) => decodeSecretValue(kube.objects.get(pathOf(member)) as Secret | undefined, 'invitation')
const idOf = (text = '') => parseInvitation(text, 'test').id
const pendingIds = async () =>
  (await readDeclaredInvitations(dc1.client))?.Invitations?.map(({ ID }) => ID).sort() ?? []

function controllerOf(members: readonly object[], { name: datacenter, client } = dc1, reader = client) {
  const settings = ControllerSettings.fromJson({ ...RELEASE, datacenter, members }, '', { unknownKeys: 'refuse' })
  const clock = { ...systemClock, wallMs: () => systemClock.wallMs() + time.skippedMs }
  const clients = { component: () => reader, management: () => client }
  return new DeclaredMemberReconciler(settings, { ...clients, secrets, clock, log: silentLogger })
}

const untilCached = () =>
  eventually('the controller sees the Secrets', () =>
    ['dc2', 'dc3', 'eu-1'].every(
      (each) => secrets.value({ secretName: secretOf(each), secretKey: 'invitation' }) === held(each),
    ),
  )

/** Runs a new controller once, so that nothing depends on a controller's memory. */
async function reconcile(members: readonly object[], datacenter = dc1): Promise<void> {
  await untilCached()
  await controllerOf(members, datacenter).reconcile()
}

const DC2 = { name: 'dc2', configWrite: ['shop_'] }

test('an invitation appears once a gateway has an address, and is then left alone', async () => {
  await eventually('the cause is named', () => assert.rejects(reconcile([DC2]), /no healthy mesh gateway/))
  dc1.startGateway(await bed.address())
  await eventually('dc2 is invited', () => reconcile([{ name: 'dc1' }, DC2]))
  const secret = kube.objects.get(pathOf('dc2'))
  await reconcile([{ name: 'dc1' }, DC2])
  assert.equal(kube.objects.get(pathOf('dc2')), secret)
  assert.deepEqual(await pendingIds(), [idOf(held('dc2'))])
  assert.equal(held('dc1'), undefined)
})

test('an unusable invitation is replaced and revoked', async () => {
  const replacedAfter = async (change: () => unknown) => {
    const before = held('dc2')
    await change()
    await eventually('the invitation is replaced', async () => {
      await reconcile([DC2])
      assert.notEqual(held('dc2'), before)
    })
    assert.deepEqual(await pendingIds(), [idOf(held('dc2'))])
  }
  await replacedAfter(() => kube.delete(pathOf('dc2')))
  await replacedAfter(() => invite(dc1, 'dc2'))

  const address = await bed.address()
  await replacedAfter(async () => {
    await dc1.gateway?.stop()
    dc1.startGateway(address)
  })
  assert.deepEqual(parseInvitation(held('dc2') ?? '', 'test').gateways, [address])

  const { caId } = parseInvitation(held('dc2') ?? '', 'test')
  await replacedAfter(() => dc1.client.expect('PUT', '/v1/federation/rotation', { body: { Target: 'server-ca' } }))
  assert.notEqual(parseInvitation(held('dc2') ?? '', 'test').caId, caId)
})

test('failing members do not block the others, and a removed entry loses its invitation', async () => {
  const metadata = { name: secretOf('dc3'), namespace: 'consul', managedFields: [{ manager: 'kubectl' }] }
  kube.put(pathOf('dc3'), { metadata, data: encodeSecretData({ invitation: 'mine' }) })
  await untilCached()
  const controller = controllerOf([{ name: 'edge', outboundOnly: true }, { name: 'dc3' }, { name: 'eu_1' }, DC2])
  await assert.rejects(controller.reconcile(), /several entries.*"edge".*accepts tunnels.*"consul-invitation-dc3"/)
  assert.equal(parseInvitation(held('eu-1') ?? '', 'test').datacenter, 'eu_1')
  const pending = await pendingIds()
  await assert.rejects(controller.reconcile())
  assert.deepEqual(await pendingIds(), pending)
  assert.equal(held('dc3'), 'mine')
  kube.delete(pathOf('dc3'))

  await reconcile([DC2])
  assert.deepEqual(await pendingIds(), [idOf(held('dc2'))])
})

test('the previous invitation works after a renewal, and none works after the join', async () => {
  time.skippedMs = 13 * HOUR_MS
  await reconcile([DC2])
  const delivered = held('dc2') ?? ''
  await reconcile([DC2])
  time.skippedMs = 0
  const renewed = held('dc2') ?? ''
  assert.deepEqual(await pendingIds(), [idOf(delivered), idOf(renewed)].sort())
  ;({ datacenter: dc2, invitationFile } = await makeInvited(bed, delivered, { name: 'dc2' }))
  dc2.startServer()
  await joined(dc2, dc1)
  dc2.startGateway(await bed.address())
  assert.deepEqual(await pendingIds(), [])
  await reconcile([DC2])
  assert.equal(held('dc2'), renewed)

  const { ID } = await memberOf(dc1, 'dc2')
  writeFileSync(invitationFile, renewed)
  await dc2.server?.stop()
  dc2.startServer()
  await eventually('dc2 ignores it', () =>
    assert.match(dc2.server?.output ?? '', /ignoring federation.invitation_file/),
  )
  await joined(dc2, dc1)
  assert.equal((await memberOf(dc1, 'dc2')).ID, ID)
})

test('the list sets the grants of a listed member, and a removed entry changes nothing', async () => {
  const grants = async () => (await memberOf(dc1, 'dc2')).ConfigWritePrefixes
  assert.deepEqual(await grants(), ['shop_'])
  await dc1.client.expect('PUT', '/v1/federation/grant', { body: { Datacenter: 'dc2', ConfigWritePrefixes: [''] } })
  await reconcile([])
  assert.deepEqual(await grants(), [''])
  await reconcile([{ name: 'dc2' }])
  assert.deepEqual(await grants(), [])
  await assert.rejects(reconcile([{ name: 'dc2', configWrite: ['*'] }]), /Cannot change the permissions/)
})

test('servers that cannot list the members fail no release, and cost no member its grants', async (context) => {
  const follower = createServer(({ url }, response) => {
    if (!url?.startsWith(DECLARED_MEMBERS_PATH)) response.writeHead(404).end()
    else response.writeHead(500).end("rpc: can't find method Federation.DeclaredInvitations")
  })
  await once(follower.listen(0, '127.0.0.1'), 'listening')
  const reader = new HttpClient({ address: `127.0.0.1:${(follower.address() as AddressInfo).port}` })
  context.after(() => {
    reader.close()
    follower.close()
  })
  await reconcile([DC2])
  await controllerOf([], dc1, reader).reconcile()
  await controllerOf([DC2], dc1, reader).reconcile()
  assert.deepEqual((await memberOf(dc1, 'dc2')).ConfigWritePrefixes, ['shop_'])
})

test('a primary that was reinstalled without its data cannot take over a member', async () => {
  const empty = await startPrimary()
  empty.startGateway(await bed.address())
  await eventually('it invites dc2', () => reconcile([DC2], empty))
  const body = { Invitation: held('dc2') }
  await assert.rejects(dc2.client.expect('PUT', '/v1/federation/join', { body }), /has joined before/)

  const byCommand = await invite(empty, 'dc2')
  await secrets.write(secretOf('dc2'), { invitation: byCommand })
  await reconcile([DC2], empty)
  assert.equal(held('dc2'), byCommand)
  await Promise.all([empty.gateway?.stop(), empty.server?.stop()])
})

test('only the current primary acts, even with a local token, and it does not invite an evicted member', async () => {
  const members = [{ name: 'dc1' }, { name: 'dc2' }, { name: 'dc3' }]
  await reconcile(members, dc2)
  assert.equal(held('dc3'), undefined)
  const declare = (where: Datacenter, Datacenter: string) =>
    where.client.expect('PUT', DECLARED_MEMBERS_PATH, { body: { Datacenter } })
  await assert.rejects(declare(dc2, 'dc3'), /is not the primary/)

  await eventually('dc2 is promoted', () =>
    dc1.client.expect('PUT', '/v1/federation/promote', { body: { Candidate: 'dc2' } }),
  )
  await untilFollowing('dc2', [dc1, dc2])
  await reconcile(members, dc1)
  assert.equal(held('dc3'), undefined)
  await eventually('dc2 invites dc3', () => reconcile(members, dc2))
  assert.equal(parseInvitation(held('dc3') ?? '', 'test').primary, 'dc2')

  // The local token could create a global one anyway.
  const body = { Policies: [{ Name: 'global-management' }] }
  const { SecretID: token } = (await dc2.client.json('PUT', '/v1/acl/token', { body })) as { SecretID: string }
  await dc2.client.expect('PUT', '/v1/federation/evict', { token, body: { Datacenter: 'dc1' } })
  await assert.rejects(reconcile(members, dc2), /"dc1": it was evicted/)
  await assert.rejects(declare(dc2, 'dc1'), /has left or was evicted/)
  assert.equal(held('dc1'), undefined)
})

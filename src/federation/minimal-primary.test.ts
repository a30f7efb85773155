/**
 * Tests replication from a fake primary that replays the recorded replies of a minimal primary, which a real Consul
 * secondary accepted.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { seededRandom } from '#base'
import {
  certificatesFromPem,
  DCSpecificRequest,
  decode,
  ServiceDumpRequest,
  string,
  struct,
  summarizeCertificate,
  uint,
} from '#codec'
import {
  ACLS_DISABLED_SETTINGS,
  connectCa,
  type ForwardedRpcRequest,
  internal,
  RpcEndpoints,
  type RpcRouter,
} from '#endpoints'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { eventually } from '../../test/support/eventually.ts'
import { createReplicators, dependencies, tokenReplicationAcl } from './replication/testing/replication-fixture.ts'

interface Recorded {
  readonly method: string
  readonly reply_body_hex: string
}
const file = new URL('../../test/vectors/minimal-primary-replies.json', import.meta.url)
const { vectors }: { vectors: readonly Recorded[] } = JSON.parse(readFileSync(file, 'utf8'))
const replies = new Map(vectors.map(({ method, reply_body_hex }) => [method, Buffer.from(reply_body_hex, 'hex')]))

const MANAGEMENT = '00000000-0000-0000-0000-00000000aaaa'
const REPLICATION = '00000000-0000-0000-0000-00000000bbbb'
const TRUST_DOMAIN = '55555555-aaaa-bbbb-cccc-555555555555.consul'

/** The field that makes a request a blocking query. */
const Asked = struct('Asked', { MinQueryIndex: uint })

/** Replays recorded replies. Blocking queries never return. */
function recordedPrimary() {
  const asked: ForwardedRpcRequest[] = []
  const router: RpcRouter = {
    datacenter: 'dc2',
    primaryDatacenter: 'dcp',
    aliveServers: () => [],
    datacenters: () => ['dc2', 'dcp'],
    datacenterMaps: () => [],
    open: async () => assert.fail('no stream here'),
    forward: async (request) => {
      asked.push(request)
      const reply = replies.get(request.method)
      assert.ok(reply, `${request.method} is not recorded`)
      const { MinQueryIndex } = decode(Asked, request.body)
      if (MinQueryIndex > 0) await new Promise(() => {})
      return reply
    },
  }
  return { asked, router }
}

const nowhere = async () => assert.fail('no gossip here')

test('a secondary replicates everything from the minimal primary, and the tokens are valid', async (context) => {
  const base = { ...dependencies, random: seededRandom(1) }
  const engine = await openMemoryStore()
  const state = await State.open({ ...base, engine, datacenter: 'dc2' })
  const { asked, router } = recordedPrimary()
  const copied = { worked: 0, failed: 0 }
  const endpoints = new RpcEndpoints({
    ...base,
    datacenter: 'dc2',
    primaryDatacenter: 'dcp',
    state,
    router,
    random: seededRandom(1),
    ports: {
      keyring: { lan: { list: nowhere, install: nowhere, use: nowhere, remove: nowhere } },
      leaderAddress: () => '',
      peers: () => [],
    },
    acl: { ...ACLS_DISABLED_SETTINGS, ...tokenReplicationAcl(REPLICATION) },
  })
  const locator = { replicationSucceeded: () => void copied.worked++, replicationFailed: () => void copied.failed++ }
  const copies = createReplicators(state, { ...base, locator }, 'dcp')
  copies.start(endpoints)
  context.after(async () => {
    copies.stop()
    await state.close()
    await engine.close()
  })
  await eventually('all types are replicated, or one has failed', () => copied.worked >= 5 || copied.failed > 0)
  assert.deepEqual(copied, { worked: 5, failed: 0 }, JSON.stringify(copies.status))

  const held = state.read((tx) => ({
    policies: tx.aclPolicies.all().map(({ Name }) => Name),
    tokens: tx.aclTokens.all().map(({ Description, SecretID }) => [Description, SecretID]),
    roles: tx.aclRoles.all(),
    states: tx.federationStates.all(),
    defaults: tx.federationEntries.get('service-defaults', 'from-handmade-primary'),
    global: tx.federationEntries.get('proxy-defaults', 'global'),
  })).value
  assert.deepEqual(held.policies, ['global-management'])
  assert.deepEqual(held.tokens.sort(), [
    ['mgmt from handmade primary', MANAGEMENT],
    ['repl', REPLICATION],
  ])
  assert.deepEqual([held.roles, held.states], [[], []])
  assert.ok(held.defaults?.Kind === 'service-defaults' && held.defaults.Protocol === 'http')
  assert.ok(held.global?.Kind === 'proxy-defaults' && held.global.MeshGateway.Mode === 'local')
  const rights = await endpoints.permissionsOf(MANAGEMENT)
  assert.ok(rights.allows.keyWrite('any') && rights.allows.operatorWrite())
  // The token was replicated, so the primary is not queried for it.
  assert.ok(!asked.some(({ method }) => method === 'ACL.TokenRead'))

  const inPrimary = { Datacenter: 'dcp', Token: MANAGEMENT }
  const roots = await endpoints.call(connectCa.roots, DCSpecificRequest.of(inPrimary))
  assert.equal(roots.TrustDomain, TRUST_DOMAIN)
  const [root] = certificatesFromPem(roots.Roots?.[0]?.RootCert ?? '', 'recorded')
  assert.ok(root)
  assert.deepEqual(summarizeCertificate(root).uris, [`spiffe://${TRUST_DOMAIN}`])
  const dump = await endpoints.call(internal.serviceDump, ServiceDumpRequest.of({ ...inPrimary, UseServiceKind: true }))
  assert.deepEqual([dump.Index, dump.Nodes], [5, []])
  assert.equal(decode(string, replies.get('Status.Leader') ?? Buffer.alloc(0)), '127.0.0.1:25843')
})

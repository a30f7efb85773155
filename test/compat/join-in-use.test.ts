/**
 * A datacenter with its own CA, intentions, tokens and running proxies joins by invitation, is evicted, and joins again.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { approveMerge } from '#acl'
import { ACLToken, IndexedCARoots, MergeApproval, MergePlan } from '#codec'
import { findFreePorts } from '#local'
import { type Datacenter, newCa, newGossipKey } from '../support/datacenter.ts'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { echoApplication, HeldConnection, worksOnce } from '../support/held-connection.ts'
import { callContinuously, invite } from '../support/invited.ts'

const LOOPBACK = '127.0.0.1'
const TOKENS = { dc1: randomUUID(), dc2: randomUUID() }
const FOLLOW = '/v1/internal/federation-primary'
const SLOW = { timeoutMs: 120_000 }

const put = ({ client }: Datacenter, path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
const rootsOf = ({ client }: Datacenter) => client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
const createToken = ({ client }: Datacenter, body: object) =>
  client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
const intend = (where: Datacenter, Name: string, Action: string) =>
  put(where, 'config', { Kind: 'service-intentions', Name, Sources: [{ Name: '*', Action }] })
const protocolOf = (service: string) => (service === 'api' ? 'http' : 'tcp')

async function startAlone(bed: TestBed, name: keyof typeof TOKENS, label: string = name): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const [ports, token] = [{ http, dns, server, serf_lan, serf_wan, grpc }, TOKENS[name]]
  const settings = { acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: token } } }
  const made = await bed.make({
    name,
    label,
    primary: name,
    ca: newCa(),
    gossipKey: newGossipKey(),
    token,
    ports,
    settings,
  })
  made.startServer()
  await made.ready()
  made.startGateway(await bed.address())
  return made
}

/** Starts a service with an Envoy, or else a built-in sidecar. @returns a function that connects to an upstream */
async function startService(bed: TestBed, datacenter: Datacenter, Name: string, upstreams: string[], binary?: string) {
  const application = protocolOf(Name) === 'http' ? createServer((_, response) => response.end()) : echoApplication()
  await once(application.listen(0, LOOPBACK).unref(), 'listening')
  const [port = 0, ...ports] = await findFreePorts(1 + upstreams.length)
  const Upstreams = upstreams.map((DestinationName, at) => {
    return { DestinationName, Datacenter: 'dc2', LocalBindPort: ports[at], MeshGateway: { Mode: 'local' } }
  })
  const Checks = [{ Name: 'up', TTL: '1h', Status: 'passing' }]
  const Connect = { SidecarService: { Port: port, Checks, Proxy: { Upstreams } } }
  const Port = (application.address() as AddressInfo).port
  await put(datacenter, 'agent/service/register', { Name, Address: LOOPBACK, Port, Connect })
  const { SecretID: token } = await createToken(datacenter, { ServiceIdentities: [{ ServiceName: Name }] })
  const id = `${Name}-sidecar-proxy`
  if (!binary) datacenter.startSidecar(Name, token)
  const envoy = binary ? await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, token, binary }) : undefined
  const open = (name: string) =>
    new HeldConnection(connect(ports[upstreams.indexOf(name)] ?? 0, LOOPBACK), protocolOf(name))
  const calls = upstreams.map((name) => async () => assert.ok(await worksOnce(open(name)), `${Name} calls ${name}`))
  return { open, calls, envoy }
}

test('a datacenter in use joins by invitation, and no call fails', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const [dc1, dc2] = await Promise.all([startAlone(bed, 'dc1'), startAlone(bed, 'dc2')])
  const invitation = await invite(dc1, 'dc2')
  await put(dc2, 'config', { Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  for (const name of ['api', 'queue', 'db']) await intend(dc2, name, 'allow')
  await put(dc2, 'acl/policy', { Name: 'keys', Rules: 'key_prefix "" { policy = "write" }' })
  await put(dc2, 'acl/role', { Name: 'writer', Policies: [{ Name: 'keys' }] })
  await put(dc2, 'acl/token/00000000-0000-0000-0000-000000000002', { Roles: [{ Name: 'writer' }] })
  const writer = await createToken(dc2, { Roles: [{ Name: 'writer' }] })
  const [api, queue, ...others] = await Promise.all([
    startService(bed, dc2, 'api', ['queue', 'db'], ENVOY),
    startService(bed, dc2, 'queue', ['api'], ENVOY),
    startService(bed, dc2, 'db', ['api'], OLD_ENVOY),
    startService(bed, dc2, 'builtin', ['api', 'builtin']),
  ])
  await intend(dc2, 'builtin', 'allow')
  const calls = [api, queue, ...others].flatMap((each) => each.calls)
  for (const call of calls) await eventually('the call works', call, SLOW)
  await eventually('dc1 enforces issuers', async () => assert.ok((await rootsOf(dc1)).IssuerPolicy?.Enforced), SLOW)
  const held = api.open('queue')
  t.after(() => held.socket.destroy())
  assert.ok(await held.works())
  const withoutFailures = async (work: () => Promise<unknown>) => {
    const stop = callContinuously(calls)
    await work().finally(async () => assert.deepEqual(await stop(), []))
    assert.ok(await held.works())
  }
  const untilSameTrust = (primary = dc1) =>
    eventually(
      'dc2 trusts what dc1 trusts',
      async () => {
        const [theirs, ours] = [await rootsOf(primary), await rootsOf(dc2)].map(
          ({ TrustDomain, Roots, IssuerPolicy }) => {
            return [TrustDomain, Roots?.map(({ ID }) => ID), IssuerPolicy]
          },
        )
        assert.deepEqual(ours, theirs)
      },
      SLOW,
    )
  const readPlan = () => dc2.client.get({ path: FOLLOW, kind: MergePlan })

  await t.test('while it waits for a decision, also after a second invitation', () =>
    withoutFailures(async () => {
      await put(dc2, 'federation/join', { Invitation: invitation })
      await put(dc2, 'federation/join', { Invitation: await invite(dc1, 'dc2') })
      const waits = async () => assert.ok((await dc2.problems()).some(({ Code }) => Code === 'OWN_DATA'))
      await eventually('dc2 reports its data', waits, SLOW)
    }),
  )

  await t.test('the primary accepts only what one of its operators has signed', async () => {
    const [plan, weak, now] = [await readPlan(), await createToken(dc1, {}), Date.now()]
    for (const [approval, reason] of [
      [approveMerge(TOKENS.dc2, plan, now), /not approved with a global token/],
      [approveMerge(weak.SecretID, plan, now), /lacks acl:write/],
      [approveMerge(TOKENS.dc1, plan, 1), /has expired/],
      [approveMerge(TOKENS.dc1, { ...plan, Entries: [] }, now), /does not cover/],
      [approveMerge(TOKENS.dc1, { ...plan, Datacenter: 'dc3' }, now), /does not cover/],
    ] as const) {
      const [query, body] = [{ cluster: plan.ClusterID, keep: true }, { Approval: MergeApproval.toJson(approval) }]
      await assert.rejects(dc2.client.expect('PUT', FOLLOW, { query, body }), reason)
    }
    assert.deepEqual(await dc1.client.json('GET', '/v1/config/service-intentions'), [])
  })

  const remote = await startService(bed, dc1, 'remote', ['api'])
  await t.test('while it merges its data and moves to the CA of the federation', () =>
    withoutFailures(async () => {
      const file = join(bed.root, 'global.token')
      writeFileSync(file, TOKENS.dc1)
      const { code, output } = await bed.programs.hanse(
        [
          'federation',
          'follow-primary',
          '-keep',
          '-invited',
          '-primary-token-file',
          file,
          (await readPlan()).ClusterID,
        ],
        { CONSUL_HTTP_ADDR: `${LOOPBACK}:${dc2.ports.http}`, CONSUL_HTTP_TOKEN: TOKENS.dc2 },
      )
      assert.equal(code, 0, output)
      assert.match(output, /"Kind":"service-intentions","Name":"queue"/)
      await untilSameTrust()
      await eventually('dc1 calls dc2', remote.calls[0]!, SLOW)
      for (const { envoy } of [api, queue])
        assert.match(String((await envoy?.admin.expect('GET', '/stats'))?.body), /total_filter_chains_draining: 0/)
    }),
  )

  await t.test('its tokens work as before, and only in it', async () => {
    for (const token of [writer.SecretID, TOKENS.dc2, 'anonymous']) {
      const write = async (where: Datacenter) => (await where.client.request('PUT', '/v1/kv/a', { token })).status
      assert.deepEqual([await write(dc2), await write(dc1)], [200, 403])
    }
  })

  await t.test('while it is evicted, and joins again in one step', () =>
    withoutFailures(async () => {
      await put(dc1, 'federation/evict', { Datacenter: 'dc2' })
      await put(dc2, 'federation/join', { Invitation: await invite(dc1, 'dc2') })
      await untilSameTrust()
      await eventually('dc1 calls dc2', remote.calls[0]!, SLOW)
    }),
  )

  await dc1.server?.stop()
  const emptied = await startAlone(bed, 'dc1', 'emptied')
  await t.test('while it moves to a primary that has lost its data', () =>
    withoutFailures(async () => {
      await put(dc2, 'federation/join', { Invitation: await invite(emptied, 'dc2') })
      await eventually('dc2 waits for a decision', async () => assert.notEqual((await readPlan()).ClusterID, ''), SLOW)
      const plan = await readPlan()
      const body = { Approval: MergeApproval.toJson(approveMerge(TOKENS.dc1, plan, Date.now())) }
      await dc2.client.expect('PUT', FOLLOW, { query: { cluster: plan.ClusterID, keep: true }, body })
      await untilSameTrust(emptied)
    }),
  )

  await t.test('a deny closes a connection from before the join', async () => {
    await intend(emptied, 'queue', 'deny')
    await eventually('it is closed', async () => assert.ok(held.isClosed))
  })
})

/**
 * Tests the output and the exit status of `hanse federation status`.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withoutEmptyTunnels } from '#client'
import { type CertificateStatus, type DatacenterStatus, type FederationStatus, toStatusReply } from '#federation'
import { runCommand } from '../testing/run-command.ts'

const SINCE = '2026-11-23T08:37:43.000Z'
const DC1: DatacenterStatus = {
  Name: 'dc1',
  Primary: true,
  Local: false,
  State: 'ok',
  Since: SINCE,
  Unknown: [],
  Gateways: [{ Unknown: [], Address: '10.0.1.1:8443', Healthy: true, Source: 'federation-state', LastError: '' }],
  Gossip: { Alive: 1, Failed: 0, Left: 0 },
  RPC: { OK: true, LastSuccessSeconds: 0.2, LastError: '', Since: SINCE },
  Replication: {
    'federation-states': {
      Running: true,
      Index: 12,
      LastSuccess: SINCE,
      LastError: '',
      Unreadable: [],
      Unknown: [],
      LagSeconds: 0,
    },
  },
  Problems: [],
}
const DC2: DatacenterStatus = {
  ...DC1,
  Name: 'dc2',
  Primary: false,
  Local: true,
  Unknown: [],
  Gateways: [{ Unknown: [], Address: '10.0.2.1:8443', Healthy: true, Source: 'local', LastError: '' }],
  Replication: null,
}
const DC3: DatacenterStatus = {
  ...DC2,
  Name: 'dc3',
  Local: false,
  State: 'unreachable',
  Since: '',
  Unknown: [],
  Gateways: [
    {
      Unknown: [],
      Address: '10.0.3.1:8443',
      Healthy: false,
      Source: 'federation-state',
      LastError: 'connection refused',
    },
  ],
  Gossip: { Alive: 0, Failed: 1, Left: 2 },
  RPC: { OK: false, LastSuccessSeconds: 14.26, LastError: 'connection refused', Since: SINCE },
  Problems: [
    {
      Code: 'GATEWAYS_UNREACHABLE',
      Message: 'Mesh gateways of "dc3": none of 1 answers',
      Hint: 'see whether "10.0.3.1:8443" is reachable from here',
    },
  ],
}
const SERVER: CertificateStatus = {
  Kind: 'server',
  Name: 'server.dc2.consul',
  KeyID: 'aa:bb',
  NotBefore: SINCE,
  NotAfter: '2026-12-23T08:37:43.000Z',
  RemainingSeconds: 29.5 * 86_400,
  State: 'ok',
  Active: true,
  Warning: '',
}
const status = (Datacenters: readonly DatacenterStatus[], more: Partial<FederationStatus> = {}) =>
  toStatusReply({
    Runway: null,
    Unknown: [],
    Traffic: {},
    Changes: [],
    ChangesSince: SINCE,
    Datacenter: 'dc2',
    PrimaryDatacenter: 'dc1',
    Domain: 'consul',
    Node: 's2',
    GossipEncrypted: true,
    Datacenters,
    Certificates: [],
    Promotion: null,
    Protections: [],
    Problems: [],
    ...more,
  })
const ask = (body: unknown, words: readonly string[] = []) =>
  runCommand(['federation', 'status', ...words], { answers: { 'GET /v1/internal/federation-status': { body } } })

test('federation status: a healthy federation exits with status 0', async () => {
  const { status: exit, stdout, stderr } = await ask(status([DC1, DC2]))
  assert.equal(stderr, '')
  assert.equal(
    stdout,
    `Federation of primary datacenter dc1, domain consul, gossip encrypted
As seen by s2 in dc2

Datacenter  Role               State  Since                     Gateways  Gossip   RPC    Replication
dc1         primary            ok     2026-11-23T08:37:43.000Z  1/1       1 alive  ok     ok
dc2         secondary (local)  ok     2026-11-23T08:37:43.000Z  1/1       1 alive  local  -

Datacenter  Gateway        Health   Known From        Last Error
dc1         10.0.1.1:8443  healthy  federation-state  -
dc2         10.0.2.1:8443  healthy  local             -

Replicated From  Type               State    Index  Last Success              Behind  Last Error
dc1              federation-states  running  12     2026-11-23T08:37:43.000Z  0 s     -
`,
  )
  assert.equal(exit, 0)
})

test('federation status: shows what is broken, since when, and a hint; status 1', async () => {
  const { status: exit, stdout } = await ask(status([DC1, DC2, DC3]))
  assert.equal(exit, 1)
  assert.match(
    stdout,
    /\ndc3 +secondary +unreachable +- +0\/1 +0 alive, 1 failed, 2 left +failing, worked 14\.3 s ago +-\n/,
  )
  assert.match(stdout, /\ndc3 +10\.0\.3\.1:8443 +unhealthy +federation-state +connection refused\n/)
  assert.ok(
    stdout.endsWith(`
RPC to dc3 failing since ${SINCE}: connection refused

Problems:
  dc3: Mesh gateways of "dc3": none of 1 answers (GATEWAYS_UNREACHABLE)
    hint: see whether "10.0.3.1:8443" is reachable from here
`),
    stdout,
  )
})

test('federation status: a degraded datacenter, a datacenter problem and a global problem each give status 1', async () => {
  const problem = { Code: 'GOSSIP_KEY', Message: 'Gossip key (setting "encrypt"): on one side only', Hint: '' }
  assert.equal((await ask(status([{ ...DC1, State: 'degraded' }]))).status, 1)
  assert.equal((await ask(status([{ ...DC1, Problems: [problem] }]))).status, 1)
  const general = await ask(status([DC1], { Problems: [problem], GossipEncrypted: false }))
  assert.equal(general.status, 1)
  assert.match(general.stdout, /gossip not encrypted\n/)
  assert.ok(general.stdout.endsWith('\nProblems:\n  Gossip key (setting "encrypt"): on one side only (GOSSIP_KEY)\n'))
})

test('federation status: shows lagging or stopped replication', async () => {
  const types = DC1.Replication?.['federation-states']
  assert.ok(types)
  const failed = { ...types, LastError: 'no gateway answers' }
  const lagging = { ...DC1, Replication: { 'federation-states': { ...failed, LagSeconds: 14 } } }
  const { stdout } = await ask(status([lagging]))
  assert.match(stdout, / 14 s behind\n/)
  assert.match(stdout, / 14 s +no gateway answers\n/)
  const recovered = { ...DC1, Replication: { 'federation-states': failed } }
  assert.doesNotMatch((await ask(status([recovered]))).stdout, /no gateway answers/)
  const stopped = { ...DC1, Replication: { 'federation-states': { ...types, Running: false } } }
  assert.match((await ask(status([stopped]))).stdout, / stopped\n/)
})

test('federation status: an RPC path that never worked, no gateways, missing lists', async () => {
  const RPC = { OK: false, LastSuccessSeconds: null, LastError: '', Since: '' }
  const { stdout } = await ask({ ...status([]), Datacenters: [{ Name: 'dc9', RPC }], Problems: null })
  assert.match(stdout, /\ndc9 +secondary +- +0\/0 +0 alive +failing +-\n\nNo mesh gateways are known\.\n$/)
})

test('federation status: shows gateway traffic and the latest changes', async () => {
  const change = (minute: number) => ({
    At: `2026-11-23T08:0${minute}:00.000Z`,
    Code: 'LINK_MADE',
    Message: `change ${minute}`,
  })
  const { stdout } = await ask(
    status([DC1], {
      Traffic: { dc1: { Connections: 3, SentPerSecond: 1_234, ReceivedPerSecond: 99, Unknown: [] } },
      Changes: [6, 5, 4, 3, 2, 1].map(change),
    }),
  )
  assert.match(stdout, /\nThrough Gateways To +Connections +Sent +Received\ndc1 +3 +1\.2 kB\/s +0\.1 kB\/s\n/)
  assert.match(stdout, /\nChanged At +What\n2026-11-23T08:06:00.000Z +change 6\n/)
  assert.doesNotMatch(stdout, /change 1/)
})

test("federation status -format=json prints the agent's response, with the same exit status", async () => {
  const answer = status([DC1, DC3])
  const { status: exit, stdout } = await ask(answer, ['-format=json'])
  assert.equal(exit, 1)
  assert.deepEqual(JSON.parse(stdout), withoutEmptyTunnels(answer))
  assert.match(stdout, /^\{\n {4}"Datacenter": "dc2",\n/)
  assert.equal((await ask(status([DC1]), ['-format', 'json'])).status, 0)
})

test('federation status: shows certificate expiry, limited to the leaf certificates that expire first', async () => {
  const leafs = ['a', 'b', 'c', 'd', 'e'].map((service, index) => ({
    ...SERVER,
    Kind: 'leaf' as const,
    Name: `spiffe://x.consul/ns/default/dc/dc2/svc/${service}`,
    RemainingSeconds: 100 + index * 3600,
  }))
  const old = { ...SERVER, Kind: 'root' as const, Name: 'old', RemainingSeconds: -90, State: 'expired' as const }
  const soon = { ...SERVER, RemainingSeconds: 50 * 3600, State: 'soon' as const }
  const { stdout } = await ask(status([DC1], { Certificates: [{ ...old, Active: false }, ...leafs, soon, SERVER] }))
  assert.ok(
    stdout.endsWith(`
Certificate        Name                                       Ends In           Ends
root (not active)  old                                        expired 90 s ago  2026-12-23T08:37:43.000Z
leaf               spiffe://x.consul/ns/default/dc/dc2/svc/a  100 s             2026-12-23T08:37:43.000Z
leaf               spiffe://x.consul/ns/default/dc/dc2/svc/b  61 minutes        2026-12-23T08:37:43.000Z
leaf               spiffe://x.consul/ns/default/dc/dc2/svc/c  2 hours           2026-12-23T08:37:43.000Z
server             server.dc2.consul                          2 days (soon)     2026-12-23T08:37:43.000Z
server             server.dc2.consul                          29 days           2026-12-23T08:37:43.000Z
Leaf certificates that expire later: 2
`),
    stdout,
  )
})

test('reached limits are listed without failing the command', async () => {
  const limit = { Service: 'web', Limit: 'RateLimits', Upstream: '', Count: 1, LastAt: '', Message: 'M', Hint: 'H' }
  const ran = await ask({ ...status([DC1]), ReachedLimits: [limit] })
  assert.match(ran.stdout, /\nLimits reached:\n {2}M\n {4}hint: H\n/)
  assert.equal(ran.status, 0)
})

test("a certificate's warning is listed without failing the command", async () => {
  const ran = await ask(status([DC1], { Certificates: [{ ...SERVER, Warning: 'W' }] }))
  assert.match(ran.stdout, /\nWarnings:\n {2}W\n/)
  assert.equal(ran.status, 0)
})

test('shows how long calls would continue without servers, and whether that is certain', async () => {
  const ran = await ask(status([DC1], { Runway: { Seconds: 30 * 3_600, IsComplete: false } }))
  assert.match(ran.stdout, /would continue for 30 hours.*It may be less/)
})

test('federation status: prints a root cause once, and its consequences only as JSON', async () => {
  const cause = { Code: 'GATEWAY_UNREACHABLE', Message: 'Mesh gateway: connection refused', Hint: '' }
  const effect = { Code: 'NOT_COPIED', Message: 'Replication is failing', Hint: '', CausedBy: cause.Code }
  const body = status([{ ...DC3, Gateways: [], Problems: [cause, effect] }])
  const { status: exit, stdout } = await ask(body)
  assert.equal(exit, 1)
  assert.equal(stdout.match(/connection refused/g)?.length, 1)
  assert.doesNotMatch(stdout, /NOT_COPIED/)
  assert.match(stdout, /^Not shown: 1 that follows from the above/m)
  assert.match((await ask(body, ['-format=json'])).stdout, /"CausedBy": "GATEWAY_UNREACHABLE"/)
})

test('federation status: a value that was not observed is printed as unknown', async () => {
  const Gateways = DC1.Gateways.map((each) => ({ ...each, Unknown: ['Healthy'] }))
  const unseen = { ...DC1, State: 'unknown', Gateways, Unknown: ['Since', 'RPC', 'Replication'] }
  const { stdout } = await ask({ Datacenters: [unseen], Unknown: ['Problems'] })
  assert.match(stdout, /\ndc1 +primary +unknown +unknown +unknown +\d alive +unknown +unknown\n/)
  assert.match(stdout, /:8443 +unknown .*started less than a minute ago/s)
})

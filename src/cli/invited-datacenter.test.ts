/**
 * Every read-only command in a datacenter that joined by invitation, with its local management token and with a global
 * token. A command without a row fails the test.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { Datacenter } from '../../test/support/datacenter.ts'
import { eventually } from '../../test/support/eventually.ts'
import { TestBed } from '../../test/support/federation.ts'
import { GLOBAL_MANAGEMENT, localManagementToken, startInvitedPair } from '../../test/support/invited.ts'
import { LOGINS } from '../../test/support/rights-world.ts'
import { COMMANDS } from './commands.ts'
import { runCommand } from './testing/run-command.ts'

const TOKENS = { local: localManagementToken('dc2'), global: GLOBAL_MANAGEMENT }
const ANONYMOUS_ACCESSOR = '00000000-0000-0000-0000-000000000002'
const HEADER_SECRET = randomUUID()
const bed = new TestBed()

interface Read {
  /** The arguments. `RULE` stands for the ID of a binding rule, and `FILE` for a new file. */
  readonly args?: string
  readonly shows: RegExp
  /** Whether the exit status may report a finding, such as a proxy that is not running. */
  readonly hasFindings?: true
  /** Whether the primary answers, and so refuses a local token. `shows` also matches that explanation. */
  readonly needsPrimary?: true
}

const READS: Readonly<Record<string, readonly Read[]>> = {
  'acl auth-method list': [{ shows: /logins/ }],
  'acl auth-method read': [{ args: '-name logins', shows: /jwt/ }],
  'acl binding-rule list': [{ shows: /logins/ }],
  'acl binding-rule read': [{ args: '-id RULE', shows: /logins/ }],
  'acl policy list': [{ shows: /anonymous-read/ }],
  'acl policy read': [{ args: '-name anonymous-read', shows: /service_prefix/ }],
  'acl role list': [{ shows: /readers/ }],
  'acl role read': [{ args: '-name readers', shows: /anonymous-read/ }],
  'acl templated-policy list': [{ shows: /builtin\/service/ }],
  'acl templated-policy preview': [{ args: '-name builtin/service -var name:api', shows: /"api"/ }],
  'acl templated-policy read': [{ args: '-name builtin/service', shows: /builtin\/service/ }],
  'acl token list': [{ shows: /Anonymous/ }],
  'acl token read': [
    { args: '-self', shows: /global-management/ },
    { args: `-accessor-id ${ANONYMOUS_ACCESSOR} -expanded`, shows: /service_prefix/ },
  ],
  'catalog datacenters': [{ shows: /dc1/ }],
  'catalog nodes': [{ shows: /server-dc/ }],
  'catalog services': [{ shows: /mesh-gateway/ }],
  'config diff': [{ shows: /service-intentions\/q_db/, hasFindings: true }],
  'config explain': [{ args: 'q_api', shows: /q.api/ }],
  'config list': [{ args: '-kind service-defaults', shows: /q_api/ }],
  'config read': [{ args: '-kind service-defaults -name q_api', shows: /http/ }],
  'connect ca get-config': [{ shows: /Provider/ }],
  'connect status': [{ shows: /prox/i, hasFindings: true }],
  debug: [{ args: '-duration 1s -interval 1s -output FILE', shows: /Saved/ }],
  'federation exposed': [{ shows: /No token or auth method/ }],
  'federation members': [{ shows: /dc2 +secondary +invitation.* current|run this command in dc1/ }],
  'federation rotate': [{ args: '-dry-run gossip', shows: /gossip:distribute|local to "dc2"/, needsPrimary: true }],
  'federation status': [{ shows: /Federation of primary datacenter dc1/, hasFindings: true }],
  info: [{ shows: /serf_wan/ }],
  'intention check': [{ args: 'web billing', shows: /Allowed/ }],
  'intention get': [{ args: 'web billing', shows: /allow/ }],
  'intention list': [{ shows: /billing/ }],
  'intention match': [{ args: 'billing', shows: /web/ }],
  'intention suggest': [{ args: '-namespace q', shows: /kind: ServiceIntentions/ }],
  keyring: [{ args: '-list -local-only', shows: /dc2 \(LAN\)/ }],
  'kv export': [{ shows: /greeting/ }],
  'kv get': [{ args: 'greeting', shows: /hello/ }],
  maint: [{ shows: /^$/ }],
  members: [{ shows: /server-dc2/ }, { args: '-wan', shows: /server-dc1/ }],
  'operator autopilot get-config': [{ shows: /CleanupDeadServers/ }],
  'operator autopilot state': [{ shows: /Healthy/ }],
  'operator kubernetes list': [{ shows: /No Kubernetes cluster/ }],
  'operator raft list-peers': [{ shows: /leader/ }],
  'operator usage instances': [{ shows: /Service/ }],
  'peering exported-services': [{ args: '-name partner', shows: /^$|Service/ }],
  'peering list': [{ shows: /partner +PENDING/ }],
  'peering read': [{ args: '-name partner', shows: /PENDING/ }],
  rtt: [{ args: '-wan server-dc1.dc1', shows: /Estimated/ }],
  'snapshot save': [{ args: 'FILE', shows: /Saved/ }],
  traffic: [{ args: '-edges -window 1h', shows: /q\/web +dc2 +q\/api/ }],
  'troubleshoot call': [{ args: 'q_web q_api', shows: /q.api/, hasFindings: true }],
  watch: [{ args: '-type services', shows: /mesh-gateway/ }],
}

const lines = (text: string) => text.split(',').map((name) => name.trim())
const WRITES = lines(`acl auth-method create, acl auth-method delete, acl auth-method update, acl binding-rule create,
  acl binding-rule delete, acl binding-rule update, acl bootstrap, acl policy create, acl policy delete, acl policy update,
  acl role create, acl role delete, acl role update, acl set-agent-token, acl token clone, acl token create,
  acl token delete, acl token update, config delete, config write, connect ca set-config, event, federation evict,
  federation follow-primary, federation grant, federation invite, federation join, federation leave,
  federation prepare-promotion, federation promote, federation secret, force-leave, intention block, intention create, intention delete,
  intention unblock, join,
  k8s cleanup, k8s dns, k8s federate, k8s install, k8s peer, k8s restore, k8s uninstall, k8s upgrade, k8s verify, kv delete, kv import, kv put, leave, lock, login, logout,
  operator kubernetes remove, operator kubernetes wait,
  operator autopilot set-config, operator raft remove-peer, operator raft transfer-leader, reload, services deregister,
  peering delete, peering establish, peering generate-token, services export,
  services register, snapshot rebuild, snapshot restore, takeover`)
const RUNS_UNTIL_STOPPED = lines(`agent, connect envoy, connect proxy, connect redirect-traffic, connect tunnel, demo,
  k8s agent, k8s controller, k8s dns-proxy, k8s pod-init, k8s redirector, k8s verify-pod, k8s ui, monitor, up`)
const ASKS_NO_AGENT =
  lines(`completion, example, federation import, init, k8s backup, k8s chart, k8s preflight, k8s values, keygen, snapshot decode,
  snapshot decrypt, snapshot inspect, snapshot keygen, tls ca create, tls cert create, troubleshoot ports,
  troubleshoot probe, troubleshoot proxy, troubleshoot upstreams, validate, version`)
/** What these commands, or their `-context` flag, run in a server pod. Any other output would break the JSON. */
const IN_SERVER_POD: Readonly<Record<string, readonly string[]>> = {
  'k8s check': ['connect status -format json'],
  'k8s status': ['federation status -format json', 'config read -kind service-defaults -name q_api'],
  'k8s troubleshoot': ['troubleshoot call -format json q_web q_api'],
  'intention suggest': ['intention suggest -dump-inputs -namespace=q'],
  traffic: ['traffic -format=json -window=1h'],
  'connect status': ['connect status -format=json', 'connect status -format=json -wait -timeout=1s'],
}

/** The reads that the primary refuses to an invited datacenter, because the replies may hold secrets. */
const NOT_FORWARDED = /^(?:acl auth-method|acl binding-rule|connect ca get-config|snapshot save)/

let dc1: Datacenter
let dc2: Datacenter
let ruleId = ''
const reporters: NodeJS.Timeout[] = []

function hanse(line: string, at: Datacenter, token: string) {
  const words = line.replace('RULE', ruleId).replace('FILE', join(bed.root, randomUUID())).split(' ').filter(Boolean)
  return runCommand(words, { env: { CONSUL_HTTP_ADDR: `${at.host}:${at.ports.http}`, CONSUL_HTTP_TOKEN: token } })
}

const put = (at: Datacenter, path: string, body: object | string) => at.client.json('PUT', `/v1/${path}`, { body })

/** Registers a caller, and reports its calls as its sidecar would. */
async function reportCalls(at: Datacenter, caller: string, Samples: readonly object[]): Promise<void> {
  const body = { Name: caller, Port: 80, Connect: { SidecarService: {} } }
  await at.client.expect('PUT', '/v1/agent/service/register', { body })
  const path = `/v1/internal/proxy-traffic/${caller}-sidecar-proxy`
  await eventually(`${caller} reports`, () => at.client.expect('PUT', path, { body: { Samples } }))
  // Without further reports, the servers would warn that the sidecar's calls are missing.
  reporters.push(setInterval(() => at.client.request('PUT', path, { body: { Samples } }).catch(() => {}), 2_000))
}

before(async () => {
  ;({ dc1, dc2 } = await startInvitedPair(bed))
  await put(dc1, 'acl/role', { Name: 'readers', Policies: [{ Name: 'anonymous-read' }] })
  await put(dc1, 'config', { Kind: 'service-defaults', Name: 'q_api', Protocol: 'http' })
  await put(dc1, 'config', { Kind: 'service-intentions', Name: 'billing', Sources: [{ Name: 'web', Action: 'allow' }] })
  await put(dc1, 'config', {
    Kind: 'service-intentions',
    Name: 'q_vault',
    Sources: [{ Name: 'q_web', Action: 'deny' }],
  })
  await put(dc2, 'acl/auth-method', { Name: 'logins', Type: 'jwt', Config: LOGINS })
  const rule = await put(dc2, 'acl/binding-rule', { AuthMethod: 'logins', BindType: 'service', BindName: 'x' })
  ruleId = (rule as { ID: string }).ID
  for (const each of [dc1, dc2]) await put(each, 'kv/greeting', 'hello')
  const body = { PeerName: 'partner' }
  for (const { client } of [dc1, dc2])
    await eventually('a peering is pending', () => client.expect('POST', '/v1/peering/token', { body }))

  // Namespace q is being adopted in dc2, and namespace r in dc1. A route in dc1 splits calls between services of q.
  await put(dc2, 'internal/namespace-policies', { Namespace: 'q', Audit: true })
  await put(dc1, 'internal/namespace-policies', { Namespace: 'r', Audit: true })
  const local = { Kind: 'service-intentions', Name: 'q_db', Sources: [{ Name: 'q_web', Action: 'allow' }] }
  await put(dc2, 'internal/local-intentions', local)
  const Filters = { RequestHeaders: { Set: [{ Name: 'x-key', Value: HEADER_SECRET }] } }
  const Backends = ['q_api', 'q_canary'].map((Service) => ({ Target: { Service, Port: 80 }, Weight: 1 }))
  const route = {
    ID: 'HTTPRoute/q/split',
    Kind: 'HTTPRoute',
    Namespace: 'q',
    Name: 'split',
    Rules: [{ Filters, Backends }],
  }
  const Services = [{ Service: 'q_api', Record: 'q/api', Port: 80 }]
  await put(dc1, 'internal/gateway-api', { PutRoutes: [{ ...route, Services, Source: HEADER_SECRET }] })
  await reportCalls(dc2, 'q_web', [
    { Peer: 'q_api', Requests: 9 },
    { Peer: 'q_db', Connections: 1, BytesReceived: 1 },
    { Peer: 'q_vault', Requests: 2 },
    { Peer: 'r_mail', PeerDatacenter: 'dc1', Requests: 1 },
  ])
  await reportCalls(dc1, 'web', [
    { Peer: 'q_api', PeerDatacenter: 'dc2', Requests: 3 },
    { Peer: 'billing', Connections: 1, BytesReceived: 1 },
  ])
  await eventually('dc2 has the data of both datacenters', async () => {
    const { stdout } = await hanse('traffic -edges -window 1h', dc2, TOKENS.local)
    for (const callee of [/r\/mail/, /billing/]) assert.match(stdout, callee)
    for (const line of ['intention get q_web q_vault', 'acl role read -name readers', 'rtt -wan server-dc1.dc1'])
      assert.equal((await hanse(line, dc2, TOKENS.local)).status, 0, line)
  })
})
after(() => {
  for (const each of reporters) clearInterval(each)
  return bed.stop()
})

test('every command is either tested here, or known not to be a read', () => {
  const listed = [...Object.keys({ ...READS, ...IN_SERVER_POD }), ...WRITES, ...RUNS_UNTIL_STOPPED, ...ASKS_NO_AGENT]
  assert.deepEqual(listed.sort(), Object.keys(COMMANDS).sort())
})

for (const [kind, token] of Object.entries(TOKENS)) {
  test(`every read works with a ${kind} token`, async (context) => {
    for (const [name, reads] of Object.entries(READS)) {
      for (const { args = '', shows, hasFindings, needsPrimary } of reads) {
        await context.test(`${name} ${args}`, async () => {
          const { status, both } = await hanse(`${name} ${args}`, dc2, token)
          assert.match(both, shows)
          if (needsPrimary && kind === 'local') return
          assert.doesNotMatch(both, /Permission denied|lacks permission|may not call Hanse|\b403\b/)
          if (!hasFindings) assert.equal(status, 0, both)
        })
      }
    }
  })

  test(`with -datacenter and a ${kind} token, every read works or says why it needs the primary`, async (context) => {
    for (const [name, reads] of Object.entries(READS)) {
      const { command } = await COMMANDS[name]!.load()
      // For traffic, the flag only filters the rows.
      if (command.flags?.['datacenter'] === undefined || name === 'traffic') continue
      for (const { args = '', shows, hasFindings } of reads) {
        await context.test(`${name} ${args}`, async () => {
          const { status, both } = await hanse(`${name} -datacenter dc1 ${args}`, dc2, token)
          if (NOT_FORWARDED.test(name)) return assert.match(both, /Send the request directly to a server of "dc1"/)
          if (kind === 'local' && /token is local to "dc2"/.test(both)) return
          assert.match(both, shows)
          assert.doesNotMatch(both, /Permission denied|\b403\b/)
          if (!hasFindings) assert.equal(status, 0, both)
        })
      }
    }
  })
}

test('keyring says that the other datacenters need the primary', async () => {
  const { status, stdout, stderr } = await hanse('keyring -list', dc2, TOKENS.local)
  assert.equal(status, 1)
  assert.match(stdout, /dc2 \(LAN\)/)
  assert.match(stderr, /can list only its own keys\. Add -local-only, or run this command in the primary/)
})

test('the commands that run in a server pod print only JSON', async () => {
  for (const line of Object.values(IN_SERVER_POD).flat()) {
    const { both } = await hanse(line, dc2, TOKENS.local)
    assert.doesNotThrow(() => JSON.parse(both), `${line}: ${both.slice(0, 300)}`)
  }
})

test('a read that the member credential answers in full has no note about the local token', async () => {
  const { stdout, stderr } = await hanse('config list -datacenter dc1 -kind service-defaults', dc2, TOKENS.local)
  assert.deepEqual([stdout, stderr], ['q_api\n', ''])
  assert.equal((await hanse('intention check -datacenter dc1 web billing', dc2, TOKENS.local)).both, 'Allowed\n')
})

test('a member replicates a signing key, which its read-only tokens get from neither datacenter', async () => {
  const JWKS = btoa(JSON.stringify({ keys: [{ kty: 'oct', alg: 'HS256', k: 'YWFh'.repeat(11) }] }))
  await put(dc1, 'config', { Kind: 'jwt-provider', Name: 'login', JSONWebKeySet: { Local: { JWKS } } })
  await put(dc1, 'acl/policy', { Name: 'status', Rules: 'operator = "read"' })
  const read = async (token: string, datacenter: string) =>
    (await hanse(`config read -datacenter ${datacenter} -kind jwt-provider -name login`, dc2, token)).stdout
  const SecretID = randomUUID()
  await eventually('dc2 has the policy', () =>
    put(dc2, 'acl/token', { SecretID, Local: true, Policies: [{ Name: 'status' }] }),
  )
  for (const datacenter of ['dc1', 'dc2']) {
    await eventually(`${datacenter} has the key`, async () => (await read(TOKENS.local, datacenter)).includes(JWKS))
    assert.match(await read(SecretID, datacenter), /"JWKS": ".{1,6}hidden/)
  }
})

test("another datacenter's acknowledgements are available with a local token, but not without a token", async () => {
  const SecretID = randomUUID()
  await put(dc1, 'acl/token', { SecretID, Local: true, Policies: [{ Name: 'anonymous-read' }] })
  const statusOf = async (token: string, dc: string) => {
    const query = { dc, kind: 'service-intentions', name: 'billing', denied: '/web' }
    return (await dc1.client.request('GET', '/v1/internal/proxies/acknowledgements', { token, query })).status
  }
  const statuses = [statusOf(SecretID, 'dc2'), statusOf('anonymous', 'dc2'), statusOf('anonymous', 'dc1')]
  assert.deepEqual(await Promise.all(statuses), [200, 403, 403])
})

type Calls = readonly { readonly Source: string; readonly Destination: string }[]

async function suggest(at: Datacenter, token: string, flags: string) {
  const { status, stdout } = await hanse(`intention suggest -format=json ${flags}`, at, token)
  const report = JSON.parse(stdout)
  const pairs = (calls: Calls) => calls.map(({ Source, Destination }) => `${Source} ${Destination}`).sort()
  const [changes, denied, audited, unknown] = [report.Changes, report.Denied, report.Audited, report.Unknown].map(pairs)
  return { status, changes, denied, audited, unknown, warnings: report.Warnings }
}

test("intention suggest in the invited datacenter follows the primary's routes, without warnings", async () => {
  const changes = ['q_web q_api', 'web q_api', 'web q_canary']
  const common = { status: 0, changes, denied: ['q_web q_vault'], warnings: [] }
  const outbound = ['q_web r_mail']
  assert.deepEqual(await suggest(dc2, TOKENS.local, '-namespace q'), { ...common, audited: [], unknown: outbound })
  assert.deepEqual(await suggest(dc2, TOKENS.global, '-namespace q'), { ...common, audited: outbound, unknown: [] })
})

test("intention suggest in the primary knows the invited datacenter's audit mode and local intentions", async () => {
  assert.deepEqual(await suggest(dc1, TOKENS.global, '-namespace q'), {
    ...{ status: 2, changes: [], denied: ['q_web q_vault'], unknown: [] },
    audited: ['q_web q_api', 'q_web r_mail', 'web q_api'],
    warnings: [
      'the output lacks the calls that audit mode allows in dc2: run this command for that cluster, with -namespace q',
    ],
  })
  const { stderr } = await hanse('intention suggest -namespace q', dc1, TOKENS.global)
  assert.match(stderr, /Namespace q is in audit mode in dc2, but not in this cluster/)
  assert.doesNotMatch(stderr, /need no further intentions|the label/)
  assert.deepEqual((await suggest(dc1, TOKENS.global, '')).denied, ['q_web q_vault'])
})

test("a local token learns the backends of the primary's routes, but not their filters", async () => {
  const query = { dc: 'dc1' }
  const backends = JSON.stringify(await dc2.client.json('GET', '/v1/internal/route-backends', { query }))
  assert.match(backends, /q_canary/)
  assert.ok(!backends.includes(HEADER_SECRET))
  assert.equal((await dc2.client.request('GET', '/v1/internal/gateway-api', { query })).status, 403)
})

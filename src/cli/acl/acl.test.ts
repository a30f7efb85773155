/**
 * Tests the ACL commands against Consul's recorded CLI output: the same API responses must produce the same bytes and
 * exit status. Also tests the files that login writes.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { type CannedResponses, runCommand } from '../testing/run-command.ts'

const text = readFileSync(new URL('../../../test/vectors/cli-acl.txt', import.meta.url), 'utf8')
const recordings = [...text.matchAll(/^\$ consul (.*)\n([\s\S]*?)^\[rc (\d+)\]$/gm)].map(
  ([, line = '', output = '', status]) => ({ line, output, status: Number(status) }),
)

const folder = mkdtempSync(join(tmpdir(), 'hanse-acl-'))
const home = process.cwd()
process.chdir(folder)
after(() => {
  process.chdir(home)
  rmSync(folder, { recursive: true })
})

const P1 = '833d4cd4-de4a-0415-efc3-779d2be1dd4d'
const R1 = 'b56956cc-53d3-9c9a-7153-005b41862ca0'
const MANAGEMENT_ID = '00000000-0000-0000-0000-000000000001'
const ANONYMOUS_ID = '00000000-0000-0000-0000-000000000002'
const JWT_KEY =
  '-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAElxrqXsl1mVSGhPDlYJCOdVQbiqBz\nYSTI3C1DH7QWUVPVEylxA+G6jMhppTEil5K3n+Pf7BnUgqR3/2xLD2dqgA==\n-----END PUBLIC KEY-----\n'
const indexes = (index: number) => ({ CreateIndex: index, ModifyIndex: index })
const p1Stub = {
  ...{ ID: P1, Name: 'p1', Description: 'd one', Datacenters: null },
  ...{ Hash: 'UCkC/W+62E9p2zJXEhKE7XpsuTx9x2TW2rfxfuoD+KY=', ...indexes(36) },
}
const { Datacenters: _none, ...named } = p1Stub
const p1 = { ...named, Rules: 'service "" { policy = "read" }' }
const builtins = [
  {
    ...{ ID: ANONYMOUS_ID, Name: 'builtin/global-read-only' },
    Description: 'A built-in policy that grants read-only access to all Consul features',
    ...{ Datacenters: null, Hash: '4jtyawyzzig+Ys5HfPI91O3UHLHiXtPlNG7aHEmlesk=', ...indexes(5) },
  },
  {
    ...{ ID: MANAGEMENT_ID, Name: 'global-management' },
    Description: 'A built-in policy that grants read and write access to all Consul features',
    ...{ Datacenters: null, Hash: '+TzVGrd3uSVx3Bl8FV5O0BsKc1idAee6ZpEw9WDfaW8=', ...indexes(4) },
  },
]
const r1 = {
  ...{ ID: R1, Name: 'r1', Description: 'rd', Policies: [{ ID: P1, Name: 'p1' }] },
  ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['dc1'] }],
  NodeIdentities: [{ NodeName: 'n1', Datacenter: 'dc1' }],
  ...{ Hash: 'UCkC/W+62E9p2zJXEhKE7XpsuTx9x2TW2rfxfuoD+KY=', ...indexes(37) },
}
const tok = {
  ...{ AccessorID: 'df58883d-ff16-7529-1e81-cdafe3e10a0a', SecretID: 'b47d9296-15ad-4c77-013c-9c1144136779' },
  ...{ Description: 'tok', Policies: [{ ID: P1, Name: 'p1' }], Roles: [{ ID: R1, Name: 'r1' }], Local: true },
  ...{ ServiceIdentities: [{ ServiceName: 'web' }], CreateTime: '2026-11-23T08:38:38.076934832Z' },
  ...{ ExpirationTime: '2026-11-23T09:38:38.076934832Z', Hash: 'AA==', ...indexes(38) },
}
const initial = {
  ...{ AccessorID: '1acb20d8-3441-dd6f-2165-e0c9232cd4a7', SecretID: '11111111-1111-1111-1111-111111111111' },
  ...{ Description: 'Initial Management Token', Policies: [{ ID: MANAGEMENT_ID, Name: 'global-management' }] },
  ...{ Local: false, CreateTime: '2026-11-23T08:37:43.732109414Z', Hash: 'AA==', ...indexes(6) },
}
const anonymous = {
  ...{ AccessorID: ANONYMOUS_ID, SecretID: 'anonymous', Description: 'Anonymous Token', Local: false },
  ...{ CreateTime: '2026-11-23T08:37:43.733900669Z', Hash: 'AA==', ...indexes(7) },
}
const am1 = (Description: string) => ({
  ...{ Name: 'am1', Type: 'jwt', Description, MaxTokenTTL: '5m0s', TokenLocality: 'global' },
  ...{ Config: { JWTValidationPubKeys: [JWT_KEY], BoundIssuer: 'x' }, ...indexes(40) },
})
const { Config: _config, ...am1Stub } = am1('desc')
const templates = ['api-gateway', 'dns', 'node', 'nomad-client', 'nomad-server', 'service']
const serviceTemplate = {
  ...{ TemplateName: 'builtin/service', Schema: '', Template: '' },
  Description:
    "Gives the token or role permissions to register a service and discover services in the Consul catalog. It also gives the specified service's sidecar proxy the permission to discover and route traffic to other services.",
}
const block = (name: string, level: string) => `${name} {\n\tpolicy = "${level}"\n}`
const previewRules = [
  '',
  block('service "api"', 'write'),
  block('service "api-sidecar-proxy"', 'write'),
  block('service_prefix ""', 'read'),
  block('node_prefix ""', 'read'),
].join('\n')
const previewId = `${Buffer.from(previewRules).toString('hex')}6c62272e07bb014262b821756295c58d`
const preview = {
  ...{ ID: previewId, Name: `synthetic-policy-${previewId}`, Rules: previewRules, Hash: 'AA==', ...indexes(0) },
  Description: 'synthetic policy generated from templated policy: builtin/service',
}
const refused = (status: number, body: string) => ({ status, body })

const ANSWERS: CannedResponses = {
  'PUT /v1/acl/policy': { body: p1 },
  'GET /v1/acl/policies': { body: [...builtins, p1Stub] },
  'GET /v1/acl/policy/name/p1': { body: p1 },
  [`DELETE /v1/acl/policy/${P1}`]: { body: 'true' },
  'GET /v1/acl/policy/name/global-management': { body: builtins[1] },
  [`PUT /v1/acl/policy/${MANAGEMENT_ID}?cas=4`]: refused(
    500,
    'Changing the Rules for the builtin global-management policy is not permitted',
  ),
  'PUT /v1/acl/role': { body: r1 },
  'GET /v1/acl/roles': { body: [r1] },
  'GET /v1/acl/role/name/r1': { body: r1 },
  [`DELETE /v1/acl/role/${R1}`]: { body: 'true' },
  'PUT /v1/acl/token': { body: tok },
  'GET /v1/acl/tokens': { body: [initial, anonymous, tok] },
  'GET /v1/acl/token/self': { body: initial },
  [`DELETE /v1/acl/token/${ANONYMOUS_ID}`]: refused(500, 'Delete operation not permitted on the anonymous token'),
  'GET /v1/acl/binding-rules': { body: [] },
  'PUT /v1/acl/binding-rule': refused(
    500,
    'Invalid Binding Rule: invalid BindName or BindVars: failed to validate bindType "service": error interpreting template: 1:5: unknown variable accessed: value.foo',
  ),
  'PUT /v1/acl/auth-method': { body: am1('desc') },
  'PUT /v1/acl/auth-method/am1?cas=40': { body: am1('n2') },
  'GET /v1/acl/auth-method/am1': { body: am1('desc') },
  'DELETE /v1/acl/auth-method/am1': { body: 'true' },
  'PUT /v1/acl/bootstrap': refused(403, 'Permission denied: ACL bootstrap no longer allowed (reset index: 6)'),
  'GET /v1/acl/templated-policies': { body: Object.fromEntries(templates.map((name) => [`builtin/${name}`, {}])) },
  'GET /v1/acl/templated-policy/name/builtin/service': { body: serviceTemplate },
  'POST /v1/acl/templated-policy/preview/builtin/service': { body: preview },
  'PUT /v1/agent/token/default': {},
  'POST /v1/acl/login': refused(403, 'ACL not found: auth method "nope" not found'),
  'POST /v1/acl/logout': refused(403, "Permission denied: token wasn't created via login"),
}

/** Arguments that contain spaces, which the recordings do not quote. */
const SPACED = ['d one', 'service "" { policy = "read" }', 'key "" { policy="read"}', '']

function wordsOf(line: string): string[] {
  const marked = SPACED.filter((word) => word !== '').reduce(
    (rest, word) => rest.replace(word, word.replaceAll(' ', '\0')),
    line,
  )
  return marked.split(' ').map((word) => word.replaceAll('\0', ' '))
}

writeFileSync('jwt.json', JSON.stringify(am1('').Config))
writeFileSync('pub.pem', 'x')

/** The first recording has no auth methods yet. */
const methodsSeen: unknown[] = [[], [am1Stub]]

for (const { line, output, status } of recordings) {
  test(`hanse ${line}: matches the recorded output and exit status ${status}`, async () => {
    const methods = line === 'acl auth-method list' ? methodsSeen.shift() : []
    const answers = { ...ANSWERS, 'GET /v1/acl/auth-methods': { body: methods } }
    const ran = await runCommand(wordsOf(line), { answers })
    assert.equal(ran.both, output)
    assert.equal(ran.status, status)
  })
}

test('all recordings are parsed', () => {
  assert.equal(recordings.length, 30)
})

test('hanse login writes the token to a file that only its owner can read, and prints nothing', async () => {
  writeFileSync('bearer', ' jwt \n')
  writeFileSync('sink.new', 'left by somebody', { mode: 0o644 })
  const words = ['login', '-method', 'm', '-bearer-token-file', 'bearer', '-token-sink-file', 'sink', '-meta', 'a=b']
  const ran = await runCommand(words, { answers: { 'POST /v1/acl/login': { body: tok } } })
  assert.deepEqual([ran.status, ran.both], [0, ''])
  assert.equal(readFileSync('sink', 'utf8'), tok.SecretID)
  assert.equal(statSync('sink').mode & 0o777, 0o600)
  assert.deepEqual(JSON.parse(ran.asked[0]?.body ?? ''), { AuthMethod: 'm', BearerToken: 'jwt', Meta: { a: 'b' } })
})

test('hanse acl token read -expanded shows the rules of all effective policies that a Consul server returns', async () => {
  const file = new URL('../../../test/vectors/http-acl.json', import.meta.url)
  const { exchanges } = JSON.parse(readFileSync(file, 'utf8')) as {
    exchanges: { request: { path: string }; response: { body: string } }[]
  }
  const recorded = exchanges.find(({ request }) => request.path.endsWith('?expanded=true'))
  const body = recorded?.response.body ?? '{}'
  const { AccessorID, ExpandedPolicies } = JSON.parse(body)
  const answers = { [`GET /v1/acl/token/${AccessorID}?expanded=true`]: { body } }
  const words = ['acl', 'token', 'read', '-expanded', '-accessor-id', AccessorID]
  const { status, stdout, both } = await runCommand(words, { answers })
  assert.equal(status, 0, both)
  assert.ok(ExpandedPolicies.length >= 3)
  for (const { ID, Rules } of ExpandedPolicies) {
    assert.ok(
      stdout.includes(`   ID:           ${ID}\n`) && stdout.includes(`   Rules:\n${Rules.replace(/^/gm, '   ')}\n`),
      ID,
    )
  }
})

test('hanse acl token update -append-policy-name adds to the policies; -policy-name replaces them', async () => {
  const path = `/v1/acl/token/${tok.AccessorID}`
  const answers = { [`GET ${path}`]: { body: tok }, [`PUT ${path}?cas=38`]: { body: tok } }
  const update = async (flag: string) => {
    const ran = await runCommand(['acl', 'token', 'update', '-accessor-id', tok.AccessorID, flag, 'p2'], { answers })
    assert.equal(ran.status, 0, ran.both)
    return JSON.parse(ran.asked.at(-1)?.body ?? '')
  }
  assert.deepEqual((await update('-append-policy-name')).Policies, [{ ID: P1, Name: 'p1' }, { Name: 'p2' }])
  const replaced = await update('-policy-name')
  assert.deepEqual(replaced.Policies, [{ Name: 'p2' }])
  assert.deepEqual(replaced.Roles, tok.Roles)
})

test('hanse acl token update -append-templated-policy takes its variable from -append-var or -var', async () => {
  const path = `/v1/acl/token/${tok.AccessorID}`
  const answers = { [`GET ${path}`]: { body: tok }, [`PUT ${path}?cas=38`]: { body: tok } }
  for (const flag of ['-append-var', '-var']) {
    const flags = ['-accessor-id', tok.AccessorID, '-append-templated-policy', 'builtin/service', flag, 'name:web']
    const ran = await runCommand(['acl', 'token', 'update', ...flags], { answers })
    assert.equal(ran.status, 0, ran.both)
    const { TemplatedPolicies } = JSON.parse(ran.asked.at(-1)?.body ?? '')
    assert.deepEqual(TemplatedPolicies.at(-1).TemplateVariables, { name: 'web' }, flag)
  }
})

test('hanse acl token update accepts "anonymous" and an ID prefix, and -merge-policies appends', async () => {
  const answers = {
    'GET /v1/acl/tokens': { body: [initial, anonymous, tok] },
    'GET /v1/acl/policies': { body: [...builtins, p1Stub] },
    [`GET /v1/acl/token/${ANONYMOUS_ID}`]: { body: { ...anonymous, Policies: [{ ID: P1, Name: 'p1' }] } },
    [`PUT /v1/acl/token/${ANONYMOUS_ID}?cas=7`]: { body: anonymous },
    [`GET /v1/acl/token/${tok.AccessorID}`]: { body: tok },
  }
  const run = (...words: string[]) => runCommand(['acl', 'token', ...words], { answers })
  const policies = async (...words: string[]) => {
    const ran = await run('update', '-id', 'anonymous', ...words)
    assert.equal(ran.status, 0, ran.both)
    return JSON.parse(ran.asked.at(-1)?.body ?? '').Policies
  }
  assert.deepEqual(await policies('-policy-name', 'p'), [{ Name: 'p' }])
  assert.deepEqual(await policies('-merge-policies', '-policy-name', 'p'), [{ ID: P1, Name: 'p1' }, { Name: 'p' }])
  assert.deepEqual(await policies('-policy-id', P1.slice(0, 8)), [{ ID: P1 }])
  assert.match((await run('read', '-id', 'df5')).both, /^AccessorID: +df58883d-/)
  const unknown = await run('read', '-id', 'abc')
  assert.deepEqual([unknown.status, unknown.both], [1, 'Cannot find the token "abc": no ID has this prefix\n'])
  assert.match((await run('create', '-policy-id', '0000')).both, /2 IDs have this prefix: 00000000-/)
})

test('an update reads from the primary, and does not restore permissions that are removed concurrently', async () => {
  const role = `/v1/acl/role/${R1}`
  const without = { ...r1, ServiceIdentities: null, ...indexes(41) }
  const self = { Config: { Datacenter: 'dc2', PrimaryDatacenter: 'dc1', NodeName: 's1', Version: '1.21.0' } }
  const answers: CannedResponses = {
    [`GET ${role}?dc=dc1`]: [{ body: r1 }, { body: without }],
    [`PUT ${role}?cas=37`]: refused(409, 'Cannot write role "r1" over index 37: its current index is 41'),
    [`PUT ${role}?cas=41`]: { body: without },
  }
  // Without agent:read, the replication status identifies the primary.
  const places: readonly CannedResponses[] = [
    { 'GET /v1/agent/self': { body: self } },
    { 'GET /v1/agent/self': refused(403, ''), 'GET /v1/acl/replication': { body: { SourceDatacenter: 'dc1' } } },
  ]
  for (const where of places) {
    const words = ['acl', 'role', 'update', '-stale', '-id', R1, '-node-identity', 'n2:dc1']
    const ran = await runCommand(words, { answers: { ...answers, ...where } })
    assert.equal(ran.status, 0, ran.both)
    const { ServiceIdentities, NodeIdentities } = JSON.parse(ran.asked.at(-1)?.body ?? '')
    assert.deepEqual([ServiceIdentities ?? [], NodeIdentities.length], [[], 2])
  }
  const busy = { ...answers, [`GET ${role}?dc=dc1`]: { body: r1 }, 'GET /v1/agent/self': { body: self } }
  const ran = await runCommand(['acl', 'role', 'update', '-id', R1, '-description', 'x'], { answers: busy })
  assert.equal(ran.status, 1)
  assert.match(ran.stderr, /its current index is 41/)
})

test('hanse acl auth-method update with one Kubernetes flag keeps the other settings', async () => {
  const path = '/v1/acl/auth-method/k8s'
  const Config = { Host: 'https://old', CACert: 'pem', ServiceAccountJWT: 'jwt' }
  const method = { Name: 'k8s', Type: 'kubernetes', Config, ...indexes(9) }
  const answers = { [`GET ${path}`]: { body: method }, [`PUT ${path}?cas=9`]: { body: method } }
  const update = async (...words: string[]) => {
    const flags = ['-name', 'k8s', '-kubernetes-host', 'https://new', ...words]
    const ran = await runCommand(['acl', 'auth-method', 'update', ...flags], { answers })
    assert.equal(ran.status, 0, ran.both)
    return JSON.parse(ran.asked.at(-1)?.body ?? '').Config
  }
  assert.deepEqual(await update(), { ...Config, Host: 'https://new' })
  assert.deepEqual(await update('-no-merge'), { Host: 'https://new' })
})

test('hanse acl auth-method prints the secrets only for read, and as JSON', async () => {
  const path = '/v1/acl/auth-method'
  const secrets = { OIDCClientSecret: 'hush', OIDCClientAssertion: { PrivateKey: 'hush' }, ServiceAccountJWT: 'hush' }
  const answer = { body: { Name: 'm', Type: 'oidc', Config: { OIDCClientID: 'hanse', ...secrets }, ...indexes(9) } }
  const answers = { [`PUT ${path}`]: answer, [`GET ${path}/m`]: answer, [`PUT ${path}/m?cas=9`]: answer }
  for (const line of ['create -type oidc', 'update', 'read']) {
    const run = (format: string) =>
      runCommand(`acl auth-method ${line} -name m -format ${format}`.split(' '), { answers })
    const { both } = await run('pretty')
    assert.match(both, /"OIDCClientID": "hanse",\n +"OIDCClientSecret": "(<hidden>|hush)"/)
    assert.equal(both.match(/hush/g)?.length, line === 'read' ? 3 : undefined)
    assert.deepEqual(JSON.parse((await run('json')).stdout).Config, answer.body.Config)
  }
})

test('hanse acl token create rejects an identity with too many parts instead of dropping one', async () => {
  for (const flag of ['-service-identity=web:dc1:dc2', '-node-identity=n1:dc1:dc2']) {
    const ran = await runCommand(['acl', 'token', 'create', flag], { answers: ANSWERS })
    assert.equal(ran.status, 1)
    assert.match(ran.both, /^Invalid flag "-(service|node)-identity": ".*" is not name/)
    assert.deepEqual(ran.asked, [])
  }
})

test('hanse acl token create and role create reject an object without permissions, and list the flags', async () => {
  for (const words of [
    ['acl', 'token', 'create', '-description', 'x'],
    ['acl', 'role', 'create', '-name', 'r'],
  ]) {
    const ran = await runCommand(words, { answers: ANSWERS })
    assert.equal(ran.status, 1)
    assert.match(ran.both, /without any permissions: .*-policy-id, -policy-name, -service-identity, -node-identity/)
    assert.deepEqual(ran.asked, [])
  }
})

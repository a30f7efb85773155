/**
 * /v1/txn and /v1/session over a socket: invalid bodies, and defaults for omitted fields.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { seededRandom } from '#base'
import { HealthCheck, Node } from '#codec'
import {
  type HttpReply,
  httpRequest,
  type ServedApi,
  serveApi,
  type TwoDatacenters,
  twoDatacenters,
} from '../testing/fixture.ts'

let all: TwoDatacenters
let server: ServedApi
let port = 0

before(async () => {
  all = await twoDatacenters({ maxValueBytes: 64 })
  server = await serveApi(all.dc1.endpoints, { txnMaxBytes: 4096 })
  port = server.port
  await all.dc1.state.write((tx) => {
    tx.putNode(Node.of({ Node: 's1', Address: '10.0.0.1' }))
    for (const id of ['serfHealth', 'a']) tx.putCheck(HealthCheck.of({ Node: 's1', CheckID: id, Status: 'passing' }))
  })
})
after(async () => {
  await server.close()
  await all.close()
})

const put = (path: string, body: string): Promise<HttpReply> => httpRequest(port, 'PUT', path, { body })

/** Transaction bodies that are rejected as a whole. */
const REFUSED: readonly (readonly [body: string, status: number, text: string])[] = [
  ['"x"', 400, 'Failed to parse body: json: cannot unmarshal string into Go value of type api.TxnOps'],
  ['true', 400, 'Failed to parse body: json: cannot unmarshal bool into Go value of type api.TxnOps'],
  ['[', 400, 'Failed to parse body: unexpected EOF'],
  ['[{"KV": {"Verb": "set", "Key": "k", "Value": "?"}}]', 400, 'Failed to parse body: illegal base64 data in "Value"'],
  [
    '[{"KV": {"Verb": "get", "Key": "k", "Namespace": "x"}}]',
    400,
    'Failed to parse body: json: unknown field "Namespace"',
  ],
  [
    `[{"KV": {"Verb": "get", "Key": "${'k'.repeat(4096)}"}}]`,
    413,
    'Request body(4132 bytes) too large, max size: 4096 bytes. See https://www.consul.io/docs/agent/config/config-files#txn_max_req_len.',
  ],
]
for (const [body, status, text] of REFUSED) {
  test(`a transaction is rejected with ${status}: ${body.slice(0, 60)}`, async () => {
    const reply = await put('/v1/txn', body)
    assert.deepEqual([reply.status, reply.body.toString()], [status, text])
  })
}

test('null and an empty list are empty transactions, and a missing body is rejected', async () => {
  for (const body of ['null', '[]']) assert.equal((await put('/v1/txn', body)).status, 200)
  assert.equal((await put('/v1/txn', '')).status, 400)
})

test('a transaction is routed to the named datacenter, and reads report their consistency', async () => {
  const set = await put('/v1/txn?dc=dc2', '[{"KV": {"Verb": "set", "Key": "k", "Value": "dg=="}}]')
  assert.equal(set.status, 200)
  assert.equal(set.headers['x-consul-knownleader'], undefined)
  assert.equal(all.dc2.state.read((tx) => tx.kv.get('k')).value?.Value?.toString(), 'v')
  const got = await put('/v1/txn?dc=dc2&consistent', '[{"KV": {"Verb": "get", "Key": "k"}}]')
  assert.equal(JSON.parse(got.body.toString()).Results[0].KV.Value, 'dg==')
  assert.equal(got.headers['x-consul-knownleader'], 'true')
  const both = await put('/v1/txn?stale&consistent', '[]')
  assert.equal(both.status, 400)
})

test('zero weights, which Go clients send for unset ones, read back as the defaults', async () => {
  for (const [Passing, Warning, expected] of [
    [0, 0, { Passing: 1, Warning: 1 }],
    [0, 5, { Passing: 1, Warning: 1 }],
    [3, 0, { Passing: 3, Warning: 0 }],
  ] as const) {
    const service = (ID: string) => ({ ID, Service: 'weighted', Weights: { Passing, Warning } })
    await put('/v1/catalog/register', JSON.stringify({ Node: 's1', SkipNodeUpdate: true, Service: service('a') }))
    await put('/v1/txn', JSON.stringify([{ Service: { Verb: 'set', Node: 's1', Service: service('b') } }]))
    const { body } = await httpRequest(port, 'GET', '/v1/catalog/service/weighted')
    const instances: { ServiceWeights: object }[] = JSON.parse(body.toString())
    assert.deepEqual(
      instances.map(({ ServiceWeights }) => ServiceWeights),
      [expected, expected],
    )
  }
})

const WHOLE = JSON.stringify([
  { KV: { Verb: 'set', Key: 'fuzz/a', Value: 'dg==', Flags: 7, Index: 1, Session: 's' } },
  { KV: { Verb: 'get-tree', Key: 'fuzz/' } },
  { Node: { Verb: 'cas', Node: { Node: 'n', Address: '10.0.0.1', ModifyIndex: 0, Meta: { a: 'b' } } } },
  {
    Service: {
      Verb: 'set',
      Node: 'n',
      Service: { ID: 'w', Service: 'web', Port: 1, Weights: { Passing: 1, Warning: 1 } },
    },
  },
  { Check: { Verb: 'set', Check: { Node: 'n', CheckID: 'c', Status: 'passing', Definition: { Interval: '10s' } } } },
])
const PIECES = [
  '{',
  '}',
  '[',
  ']',
  '"',
  ':',
  ',',
  'null',
  '-1',
  '1e99',
  '9999999999999999999',
  '""',
  '\\u0000',
  '\u{1f600}',
]

test('corrupted bodies get a result or a specific error, never an internal error (fuzz)', async () => {
  const random = seededRandom(21)
  const session = JSON.stringify({
    Name: 'n',
    Node: 's1',
    LockDelay: '1s',
    TTL: '10s',
    Checks: ['a'],
    ServiceChecks: [{ ID: 'a' }],
  })
  const counts = new Map<number, number>()
  for (let round = 0; round < 500; round++) {
    const [path, whole] = round % 4 === 0 ? ['/v1/session/create', session] : ['/v1/txn', WHOLE]
    let body = whole
    for (let edits = 1 + random.int(2); edits > 0; edits--) {
      const at = random.int(body.length)
      body = body.slice(0, at) + (PIECES[random.int(PIECES.length)] ?? '') + body.slice(at + random.int(4))
    }
    const { status, body: said } = await put(path, body)
    counts.set(status, (counts.get(status) ?? 0) + 1)
    // Consul's servers reject an invalid session with 500 and the reason.
    const known = path === '/v1/txn' ? [200, 400, 409] : [200, 400, 500]
    assert.ok(known.includes(status), `${status} ${said.toString()} to ${body}`)
    if (status === 500) assert.match(said.toString(), /^(?:Invalid |Session TTL |apply failed: |Cannot create session)/)
  }
  assert.ok((counts.get(400) ?? 0) > 100 && (counts.get(409) ?? 0) > 5 && counts.has(200), JSON.stringify([...counts]))
})

/** Request bodies with checks and lock delays, and the resulting session fields. */
const BODIES: readonly (readonly [body: string, shown: Readonly<Record<string, unknown>>])[] = [
  ['', { Node: 's1', NodeChecks: ['serfHealth'], LockDelay: 15e9, Behavior: 'release', TTL: '' }],
  ['{"LockDelay": 90, "Behavior": "delete"}', { LockDelay: 60e9, Behavior: 'delete' }],
  ['{"LockDelay": 2000000000}', { LockDelay: 2e9 }],
  ['{"lockdelay": "1m"}', { LockDelay: 60e9 }],
  ['{"LockDelay": 0}', { LockDelay: 0 }],
  ['{"LockDelay": null, "Node": null}', { LockDelay: 15e9, Node: 's1' }],
  ['{"Checks": ["a"]}', { NodeChecks: ['a'] }],
  ['{"Checks": ["serfHealth"], "NodeChecks": ["a"]}', { NodeChecks: ['a'] }],
  ['{"NodeChecks": []}', { NodeChecks: [] }],
  ['{"ServiceChecks": [{"ID": "a"}]}', { NodeChecks: ['serfHealth'], ServiceChecks: [{ ID: 'a' }] }],
]
for (const [body, shown] of BODIES) {
  test(`a session created with ${body || 'no body'} has the given fields and defaults for the rest`, async () => {
    const made = await put('/v1/session/create', body)
    assert.equal(made.status, 200, made.body.toString())
    const { ID } = JSON.parse(made.body.toString())
    const [session] = JSON.parse((await httpRequest(port, 'GET', `/v1/session/info/${ID}`)).body.toString())
    assert.deepEqual(Object.fromEntries(Object.keys(shown).map((name) => [name, session[name]])), shown)
  })
}

test('session routes reject a missing ID and malformed bodies', async () => {
  for (const [method, path] of [
    ['PUT', '/v1/session/destroy/'],
    ['PUT', '/v1/session/renew/'],
    ['GET', '/v1/session/info/'],
  ] as const) {
    const { status, body } = await httpRequest(port, method, path)
    assert.deepEqual([status, body.toString()], [400, 'Missing session'])
  }
  for (const body of ['[]', '{"Nope": 1}', '{"LockDelay": true}', '{"Checks": "a"}']) {
    const reply = await put('/v1/session/create', body)
    assert.equal(reply.status, 400)
    assert.match(reply.body.toString(), /^Request decode failed: /)
  }
})

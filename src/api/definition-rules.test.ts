/**
 * Service and check definitions are accepted or rejected as recorded, with the same messages.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { AgentCheckDefinition, AgentServiceDefinition, normalizeDefinitionKeys } from '#codec'
import { validateCheckDefinition, validateServiceDefinition } from './definition-rules.ts'
import { decodeJsonBody } from './http/request.ts'

interface Exchange {
  readonly n: number
  readonly request: { readonly path: string; readonly body?: string }
  readonly response: { readonly status: number; readonly body: string }
}

const vector: { exchanges: Exchange[] } = JSON.parse(
  readFileSync(new URL('../../test/vectors/http.json', import.meta.url), 'utf8'),
)

/** Rejected because of agent state or ACLs, not because of the definition. */
const NOT_BY_DEFINITION = new Set([255, 270])

function take({ path, body = '' }: Exchange['request']): void {
  const names = { type: 'x', path: '.Alias' }
  const bytes = Buffer.from(body)
  if (path.startsWith('/v1/agent/check/')) {
    validateCheckDefinition(decodeJsonBody(AgentCheckDefinition, bytes, names, normalizeDefinitionKeys), {
      scripts: false,
    })
  } else
    validateServiceDefinition(decodeJsonBody(AgentServiceDefinition, bytes, names, normalizeDefinitionKeys), {
      scripts: false,
    })
}

const registrations = vector.exchanges.filter(
  ({ n, request }) => /^\/v1\/agent\/(?:service|check)\/register/.test(request.path) && !NOT_BY_DEFINITION.has(n),
)

for (const { n, request, response } of registrations) {
  test(`definitions are accepted or rejected as recorded: ${n} ${request.body}`, () => {
    let refusal: HanseError | undefined
    try {
      take(request)
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError, String(thrown))
      refusal = thrown
    }
    assert.equal(refusal?.status ?? 200, response.status, refusal?.message)
    assert.equal(refusal?.message ?? '', response.body)
  })
}

test('the ports of a service have valid DNS names, and one port is the default', () => {
  const register = (body: object) =>
    take({ path: '/v1/agent/service/register', body: JSON.stringify({ Name: 'api', ...body }) })
  const port = (Name: string, Port = 80, Default = false) => ({ Name, Port, Default })
  register({ Ports: [port('http'), port('admin', 81, true)], Port: 81 })
  register({ ports: [{ name: 'http', port: 80 }], connect: { native: true } })
  const wrong: readonly (readonly [object, RegExp])[] = [
    [
      { Ports: [port('a.b')] },
      /Ports: the name "a.b" must be at most 63 characters of a-z, 0-9 and hyphens, and must not start or end with a hyphen/,
    ],
    [{ Ports: [port('a'), port('a')] }, /Ports: the name "a" is used twice/],
    [{ Ports: [port('a', 0)] }, /Ports: a port must be between 1 and 65535/],
    [{ Ports: [port('a', 80, true), port('b', 81, true)] }, /only one port can be the default/],
    [{ Ports: [port('a')], Port: 81 }, /Port must equal the default port in Ports/],
    [{ Ports: Array.from({ length: 33 }, (_, index) => port(`p${index}`)) }, /at most 32 ports/],
    [{ Proxy: { LocalServicePorts: [port('')] } }, /Proxy.LocalServicePorts: the name ""/],
  ]
  for (const [body, expected] of wrong) assert.throws(() => register(body), expected)
})

test('corrupted definitions throw only HanseErrors', () => {
  const random = seededRandom(2)
  for (let run = 0; run < 5000; run++) {
    const sample = registrations[random.int(registrations.length)]
    const body = Buffer.from(sample?.request.body ?? '')
    for (let n = 1 + random.int(4); n > 0 && body.length > 0; n--) body[random.int(body.length)] = random.int(256)
    try {
      take({ path: sample?.request.path ?? '', body: body.toString() })
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError, String(thrown))
    }
  }
})

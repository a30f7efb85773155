/**
 * Path rewrites in a real Envoy: an `http-route` entry rewrites as an HTTPRoute does.
 * `HANSE_SEED` selects other random rules.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { after, test } from 'node:test'
import { seededRandom } from '#base'
import { findFreePorts } from '#local'
import { startEnvoy } from '../support/envoy.ts'
import { startService } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { rounds } from '../support/long.ts'

const LOOPBACK = '127.0.0.1'
const bed = new TestBed()
const applications = new Set<ReturnType<typeof createServer>>()
after(async () => {
  await bed.stop()
  for (const each of applications) each.close()
})

/** A match, a replacement, and whether the filter is the rule's, or that of one or two backends. */
type Rule = readonly [match: string, value: string, replacement: string, owner?: 'rule' | 'backend' | 'backends']

function entryRule([Match, Value, Path, owner = 'rule']: Rule): object {
  const Filters = { URLRewrite: { Path } }
  const Services = Array(owner === 'backends' ? 2 : 1).fill({ Name: 'api', ...(owner !== 'rule' && { Filters }) })
  return { Matches: [{ Path: { Match, Value } }], Services, ...(owner === 'rule' && { Filters }) }
}

function tableRule([Type, Value, replacement, owner = 'rule']: Rule): object {
  const Filters = { Rewrite: { Path: { Type: Type === 'prefix' ? Type : 'full', Value: replacement } } }
  const backend = { Target: { Service: 'api' }, Weight: 1, ...(owner !== 'rule' && { Filters }) }
  const Backends = Array(owner === 'backends' ? 2 : 1).fill(backend)
  return { Matches: [{ Path: { Type, Value } }], Backends, ...(owner === 'rule' && { Filters }) }
}

/** Starts a gateway in front of `api`, which responds with the request's target. */
async function startGateway(name: string) {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, port = 0, Port] = await findFreePorts(8)
  const ports = { http, dns, server, serf_lan, serf_wan, grpc }
  const datacenter = await bed.make({ name, primary: name, ports })
  datacenter.startServer()
  await datacenter.ready()
  const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
  await put('config', { Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  const program = createServer(({ url }, response) => response.end(url))
  applications.add(program)
  await startService(bed, datacenter, { name: 'api', program })
  // The sidecar's TCP check would pass only at its next interval.
  await put('agent/check/deregister/service:api-sidecar-proxy:1', {})
  const Listeners = [{ Name: 'http', Port: port, Protocol: 'HTTP' }]
  await put('internal/gateway-api', { PutGateways: [{ Service: 'edge', Namespace: 'shop', Name: 'edge', Listeners }] })
  await put('agent/service/register', { Kind: 'api-gateway', Name: 'edge', Address: LOOPBACK, Port })
  await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'edge' })

  async function get(host: string, path: string): Promise<string | number | undefined> {
    const sent = request({ host: LOOPBACK, port, path, headers: { host }, agent: false }).end()
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const body = await text(response)
    return response.statusCode === 200 ? body : response.statusCode
  }
  let count = 0
  /** Serves a rule on a host of its own, and returns a function that calls that host. */
  async function serve(kind: 'entry' | 'table', rule: Rule) {
    const Name = `${kind}${count++}`
    const [Hostnames, probe] = [[Name], ['exact', '/ready', '/ready'] as const]
    if (kind === 'entry') {
      const Rules = [probe, rule].map(entryRule)
      await put('config', { Kind: 'http-route', Name, Hostnames, Parents: [{ Name: 'edge' }], Rules })
    } else {
      const Gateways = [{ Gateway: 'edge', Listener: 'http' }]
      const route = { ID: `HTTPRoute/shop/${Name}`, Kind: 'HTTPRoute', Namespace: 'shop', Name, Hostnames, Gateways }
      await put('internal/gateway-api', { PutRoutes: [{ ...route, Rules: [probe, rule].map(tableRule) }] })
    }
    await eventually(`the gateway serves ${Name}`, async () => assert.equal(await get(Name, '/ready'), '/ready'))
    return (path: string) => get(Name, path)
  }
  return { put, serve }
}

/** A rule, a request, and what the application gets. */
const RESULTS: readonly (readonly [Rule, string, string | number])[] = [
  [['prefix', '/v1', '/'], '/v1/count?to=/v1//a', '/count?to=/v1//a'],
  [['prefix', '/v1', '/', 'backend'], '/v1/count', '/count'],
  [['prefix', '/v1', '/', 'backends'], '/v1/count', '/count'],
  [['prefix', '/v1', '/'], '/v1?a', '/?a'],
  [['prefix', '/v1', '/'], '/v1//count', '//count'],
  [['prefix', '/v1', '/'], '/v1beta/count', 404],
  [['prefix', '/v1', '/', 'backends'], '/v1beta/count', 404],
  [['prefix', '/v1', '/new/'], '/v1/count', '/new/count'],
  [['prefix', '/v1', '/new/'], '/v1', '/new'],
  [['prefix', '/v1', 'new'], '/v1/count', '/new/count'],
  [['prefix', '/v1/', '/'], '/v1/count', '/count'],
  [['prefix', '/v1/', '/'], '/v1', 404],
  [['prefix', '/v1/', '/new'], '/v1/count', '/new/count'],
  [['prefix', '/', '/new'], '/count', '/new/count'],
  [['prefix', '/v1?a', '/new?b'], '/v1?a=1', 404],
  [['prefix', '/v1', ''], '/v1beta', '/v1beta'],
  [['exact', '/v1', '/new/'], '/v1?a', '/new/?a'],
  [['regex', '/v[0-9]/.*', '/'], '/v1/count?a', '/?a'],
]

let shared: ReturnType<typeof startGateway> | undefined
const sharedGateway = () => (shared ??= startGateway('dc1'))

test('an http-route rewrites whole path segments', async () => {
  const { serve } = await sharedGateway()
  const seen = await Promise.all(RESULTS.map(async ([rule, path]) => (await serve('entry', rule))(path)))
  for (const [at, [rule, path, expected]] of RESULTS.entries()) assert.equal(seen[at], expected, `${rule} for ${path}`)
})

test('an http-route and an HTTPRoute rewrite alike', async () => {
  const { serve } = await sharedGateway()
  const seed = Number(process.env.HANSE_SEED ?? 1)
  const random = seededRandom(seed)
  const pick = <T>(...choices: T[]) => choices[random.int(choices.length)]!
  const segments = (most: number) =>
    Array.from({ length: random.int(most + 1) }, () => `/${pick('v1', 'a.b', 'a+', '(x)', '%20', '$1')}`).join('')
  const samples = Array.from({ length: rounds(15, 100) }, () => {
    const [match, base] = [pick('prefix', 'prefix', 'prefix', 'exact'), segments(2)]
    const value = base + pick('', '/') || '/'
    const replacement = segments(2) + pick('', '/', '//', '/\\1') || '/'
    const rule: Rule = [match, value, replacement, pick('rule', 'backend', 'backends')]
    const rests = ['', '/', '//', 'x', '?q=/v1//', `${segments(2)}/`, `${segments(2)}?q`]
    return { rule, paths: rests.map((rest) => value + rest) }
  })
  await Promise.all(
    samples.map(async ({ rule, paths }) => {
      const [entry, table] = await Promise.all([serve('entry', rule), serve('table', rule)])
      assert.equal(typeof (await entry(rule[1])), 'string', `seed ${seed}: ${rule} matches its own path`)
      for (const path of paths) assert.equal(await entry(path), await table(path), `seed ${seed}: ${rule} for ${path}`)
    }),
  )
})

test('intentions decide on the rewritten path', async () => {
  const { put, serve } = await startGateway('dc2')
  const get = await serve('entry', ['prefix', '/v1', '/'])
  const Permissions = [
    { Action: 'deny', HTTP: { PathPrefix: '/admin' } },
    { Action: 'allow', HTTP: { PathPrefix: '/' } },
  ]
  await put('config', { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'edge', Permissions }] })
  await eventually('the deny applies', async () => assert.equal(await get('/v1/admin'), 403))
  for (const path of ['/v1//admin', '/v1/a/../admin']) assert.equal(await get(path), 403, path)
  assert.equal(await get('/v1admin'), 404)
  assert.equal(await get('/v1/count'), '/count')
})

/**
 * Tests the webhook's warnings about a change, with the entries of a real server.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { after as afterAll, test } from 'node:test'
import { silentLogger } from '#base'
import { createCertificate, ServiceSplitter } from '#codec'
import type { Datacenter } from '../../../../test/support/datacenter.ts'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { startInvitedPair } from '../../../../test/support/invited.ts'
import { testServers } from '../../../../test/support/servers.ts'
import type { CustomResourceObject } from '../../definitions/custom-resources.ts'
import { FLAT_SERVICE_NAMING } from '../../definitions/naming.ts'
import { type AppliedEntries, readAppliedEntries } from './applied-entries.ts'
import type { ReviewContext } from './change-warnings.ts'
import { admitCustomResource, changeWarnings, findEntryChanges } from './resource-review.ts'
import { AdmissionWebhook } from './webhook.ts'

type Spec = Readonly<Record<string, unknown>> | undefined

const bed = new TestBed()
afterAll(() => bed.stop())
let started: ReturnType<typeof startInvitedPair> | undefined
/** Shared, because it is slow to start. The last test that uses it stops the primary. */
function pair() {
  started ??= startInvitedPair(bed)
  return started
}

const connectTo = (datacenter: Datacenter) => () => datacenter.client

test('the warnings about a change compare it with what the servers apply', { timeout: 30_000 }, async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const put = (owner: string, entry: object) => {
    const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': owner }
    return eventually('it is stored', () =>
      client.expect('PUT', '/v1/config', { body: { Name: 'api', Meta, ...entry } }),
    )
  }
  async function warn(kind: string, from: Spec, to: Spec, more: Partial<ReviewContext> = {}) {
    const [before = null, after = null] = [from, to].map((spec) => spec && { metadata: { name: 'api' }, spec })
    const changes = findEntryChanges(kind, { before, after }, 'dc1', FLAT_SERVICE_NAMING)
    const entryKind = (changes[0]?.before ?? changes[0]?.after)?.Kind
    const applied =
      entryKind &&
      (await readAppliedEntries(() => client, entryKind, ['api'], 'terminating-gateway', changes[0]?.after))
    const place = { datacenter: 'dc1', isSecondary: true }
    return changeWarnings(changes, { ...place, applied, ...more }).join('\n')
  }
  const [http, grpc] = [{ protocol: 'http' }, { protocol: 'grpc' }]

  await put('dc2', { Kind: 'service-defaults', Protocol: 'http' })
  await client.expect('PUT', '/v1/catalog/register', {
    body: { Node: 'n', Address: '::1', Service: { Service: 'api' } },
  })
  const rateLimits = { instanceLevel: { perAddress: { requestsPerSecond: 5 } } }
  assert.match(await warn('ServiceDefaults', http, { ...http, rateLimits }), /^PerAddress has no effect/m)
  assert.equal(await warn('ServiceDefaults', undefined, http), '', 'an identical copy changes nothing')
  assert.equal(await warn('ServiceDefaults', http, http), '')
  assert.match(await warn('ServiceDefaults', http, grpc), /drain.*\n.*protocol must be the same/)
  assert.doesNotMatch(await warn('ServiceDefaults', http, grpc, { isSecondary: false }), /must be the same/)
  assert.match(
    await warn('ServiceDefaults', http, undefined),
    /^The federation's .* another cluster keeps, applies in this cluster.*keep a resource here/,
  )
  assert.match(await warn('ServiceDefaults', http, undefined, { applied: undefined }), /^Changing the protocol/)

  const lua = { name: 'builtin/lua', required: true, arguments: { Listener: 'inbound', Script: 'return' } }
  const guarded = { ...http, envoyExtensions: [lua] }
  await put('dc1', { Kind: 'service-defaults', ...guarded })
  assert.doesNotMatch(await warn('ServiceDefaults', guarded, undefined), /no grant|applies in this cluster/)

  await put('dc1', { Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'api', CAFile: 'system' }] })
  const external = { destination: { addresses: ['api.example.com'], port: 80 } }
  assert.match(await warn('ServiceDefaults', undefined, external), /sends TLS to port 80 of "api"/)

  const subsets = { v1: { filter: 'Service.Meta.v == "1"' } }
  await put('dc1', { Kind: 'service-resolver', subsets })
  assert.match(await warn('ServiceResolver', { subsets }, {}), /removed subset "v1"/)

  const intentions = (action: string) => ({ destination: { name: 'api' }, sources: [{ name: 'web', action }] })
  await put('dc1', { Kind: 'service-intentions', Sources: intentions('allow').sources })
  assert.match(await warn('ServiceIntentions', intentions('allow'), intentions('deny')), /deny for "web" holds in all/)
  await put('dc2', { Kind: 'service-intentions', Sources: intentions('allow').sources })
  assert.equal(await warn('ServiceIntentions', intentions('allow'), intentions('deny')), '')
})

test('a new resource warns of the other clusters only if it matters there', { timeout: 60_000 }, async () => {
  const { dc1, dc2 } = await pair()
  const connect = { dc1: connectTo(dc1), dc2: connectTo(dc2) }
  const resource = (spec: NonNullable<Spec>, annotations = {}) => ({ metadata: { name: 'api', annotations }, spec })
  async function warn(
    datacenter: 'dc1' | 'dc2',
    kind: string,
    after: CustomResourceObject,
    before?: CustomResourceObject,
    known: Partial<AppliedEntries> = {},
  ) {
    const changes = findEntryChanges(kind, { before, after }, datacenter, FLAT_SERVICE_NAMING)
    const written = changes[0]?.after
    const read = await readAppliedEntries(connect[datacenter], written?.Kind ?? 'mesh', ['api'], undefined, written)
    const applied = { ...(read ?? assert.fail('the servers did not respond in time')), ...known }
    return changeWarnings(changes, { datacenter, applied }).join('\n')
  }
  const register = (name: string) => {
    const proxy = { DestinationServiceName: name }
    const Service = { Kind: 'connect-proxy', Service: `${name}-proxy`, Port: 20_000, Proxy: proxy }
    return { body: { Node: 'n1', Address: '127.0.0.1', Service } }
  }
  const spec = { redirect: { datacenter: 'dc1' } }
  const [resolver, scoped] = [resource(spec), resource(spec, { 'hanse/scope': 'cluster' })]
  const GOVERNS = /^Once it is published, .* "api" also governs the pods of "dc2", unless .* hanse\/scope: cluster$/
  const intentions = (name: string, action: string) =>
    resource({ destination: { name: 'api' }, sources: [{ name, action }] })
  const split = (weight: number, to: object = { service: 'canary' }) =>
    resource({ splits: [{ weight: 100 - weight }, { weight, ...to }] })

  assert.equal(await warn('dc1', 'ServiceResolver', resolver), '', 'dc2 does not have the service')
  assert.equal(await warn('dc1', 'ServiceIntentions', intentions('web', 'deny')), '')
  assert.equal(await warn('dc1', 'ServiceSplitter', split(30)), '')
  assert.match(await warn('dc1', 'ServiceSplitter', split(30), undefined, { locations: undefined }), /may be missing/)
  for (const { client } of [dc1, dc2]) await client.expect('PUT', '/v1/catalog/register', register('api'))
  await eventually('dc1 knows the service', async () =>
    assert.match(await warn('dc1', 'ServiceResolver', resolver), GOVERNS),
  )
  assert.match(await warn('dc1', 'ServiceResolver', resolver, scoped), GOVERNS)
  assert.equal(await warn('dc1', 'ServiceResolver', scoped), '')
  assert.equal(await warn('dc1', 'ServiceResolver', resolver, resource({ connectTimeout: '1s' })), '')
  assert.equal(await warn('dc1', 'ServiceResolver', resolver, undefined, { datacenters: ['dc1'] }), '')
  const siblings = { clusters: ['', 'blue'] }
  assert.match(
    await warn('dc1', 'ServiceResolver', scoped, undefined, siblings),
    /^Clusters that share servers .* pods of "dc1\/blue", whatever/,
  )

  assert.match(await warn('dc1', 'ServiceIntentions', intentions('web', 'deny')), GOVERNS)
  assert.match(await warn('dc1', 'ServiceIntentions', intentions('*', 'allow')), GOVERNS)
  for (const [kind, harmless] of [
    ['ServiceIntentions', intentions('web', 'allow')],
    ['ServiceResolver', resource({ failover: { '*': { datacenters: ['dc1', 'dc2'] } } })],
    ['ServiceRouter', resource({ routes: [{ destination: { numRetries: 2 } }] })],
    ['ServiceSplitter', split(0)],
  ] as const)
    assert.equal(await warn('dc1', kind, harmless, undefined, siblings), '', kind)

  const LACKS = /governs the pods of "dc2", where "canary" is missing, unless .* hanse\/scope: cluster$/
  const router = resource({ routes: [{ destination: { service: 'canary' } }] })
  assert.match(await warn('dc1', 'ServiceSplitter', split(30)), LACKS)
  assert.match(await warn('dc1', 'ServiceRouter', router), LACKS)
  assert.match(await warn('dc1', 'ServiceSplitter', split(30, { serviceSubset: 'v2' })), /subset "v2" needs instances/)
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1' }
  const federation = ServiceSplitter.of({ Name: 'api', Meta })
  const published = { byName: new Map([['api', { federation, effective: federation, isHidden: false }]]) }
  assert.match(await warn('dc1', 'ServiceSplitter', split(30), split(0), published), LACKS)
  assert.equal(await warn('dc1', 'ServiceSplitter', split(50), split(30), published), '', 'the backend is not new')
  const virtual = { Kind: 'service-resolver', Name: 'far', Redirect: { Service: 'api', Datacenter: 'dc1' } }
  await dc1.client.expect('PUT', '/v1/config', { body: virtual })
  assert.equal(await warn('dc1', 'ServiceSplitter', split(30, { service: 'far' })), '')
  await dc1.client.expect('DELETE', '/v1/config/service-resolver/far')
  await dc2.client.expect('PUT', '/v1/catalog/register', register('canary'))
  await eventually('dc1 knows the canary', async () => assert.equal(await warn('dc1', 'ServiceRouter', router), ''))

  assert.equal(await warn('dc2', 'ServiceResolver', resolver), '', 'without a grant, it is not published')
  await dc1.client.expect('PUT', '/v1/federation/grant', { body: { Datacenter: 'dc2', ConfigWritePrefixes: ['api'] } })
  await eventually('dc2 has its grant', async () =>
    assert.match(await warn('dc2', 'ServiceResolver', resolver), /"dc1"/),
  )

  await dc1.client.expect('PUT', '/v1/config', { body: { Kind: 'service-resolver', Name: 'api' } })
  assert.equal(await warn('dc1', 'ServiceResolver', resolver), '', "the federation's entry stays")
  const adopting = resource(spec, { 'consul.hashicorp.com/migrate-entry': 'true' })
  assert.match(await warn('dc1', 'ServiceResolver', adopting, resolver), GOVERNS)
})

test('a forged review neither quotes a stored entry nor confirms a guess of it', {
  timeout: 60_000,
}, async (context) => {
  const { dc1, dc2 } = await pair()
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1' }
  const Sources = [{ Name: 'web', Action: 'allow' }]
  const EnvoyExtensions = [{ Name: 'builtin/lua', Arguments: { Listener: 'inbound', Script: 'return 1' } }]
  for (const entry of [
    { Kind: 'service-defaults', Protocol: 'grpc', EnvoyExtensions },
    { Kind: 'service-intentions', Sources },
    { Kind: 'ingress-gateway', Name: 'edge', Meta: { ...Meta, 'hanse/trusted-proxies': '2' } },
  ])
    await dc1.client.expect('PUT', '/v1/config', { body: { Name: 'api', Meta, ...entry } })
  await dc2.client.expect('PUT', '/v1/local-config', {
    body: { Kind: 'service-defaults', Name: 'db', Protocol: 'http2' },
  })

  const connect = connectTo(dc2)
  const port = Number((await bed.address()).split(':')[1])
  const webhook = new AdmissionWebhook({
    port,
    datacenter: 'dc2',
    isSecondary: true,
    readApplied: (...query) => readAppliedEntries(connect, ...query),
    log: silentLogger,
    probes: { isReady: () => true, stuck: () => [] },
  })
  await webhook.useCertificate(createCertificate({ ca: bed.ca, commonName: 'webhook', dnsNames: ['webhook'] }))
  context.after(() => webhook.close())
  async function review(kind: string, name: string, from: Spec, to: Spec): Promise<string> {
    const [oldObject, object] = [from, to].map((spec) => spec && { metadata: { name }, spec })
    const tls = { ca: bed.ca.certPem, servername: 'webhook' }
    const sent = request({ ...tls, host: '127.0.0.1', port, method: 'POST', path: '/validate' })
    sent.end(JSON.stringify({ request: { uid: '1', kind: { kind }, oldObject, object } }))
    const { response } = JSON.parse(await text((await once(sent, 'response'))[0]))
    assert.equal(response.allowed, true)
    return response.warnings?.join('\n') ?? ''
  }
  const tcp = { protocol: 'tcp' }
  const intentions = { destination: { name: 'api' }, sources: [{ name: 'web', action: 'allow' }] }
  const forge = () =>
    Promise.all([
      review('ServiceDefaults', 'api', undefined, tcp),
      review('ServiceDefaults', 'db', undefined, tcp),
      review('ServiceDefaults', 'api', tcp, undefined),
      review('ServiceIntentions', 'api', intentions, undefined),
    ])
  const warnsOfAll = async () => {
    const warnings = (await forge()).join()
    assert.match(warnings, /must be the same.*must be the same.*another cluster keeps.*another cluster keeps/s)
    assert.doesNotMatch(warnings, /grpc|http2|dc1|web/)
  }
  await eventually('dc2 has the entries', warnsOfAll)

  const guess = (Script: string) => {
    const envoyExtensions = [{ name: 'builtin/lua', arguments: { Listener: 'inbound', Script } }]
    return review('ServiceDefaults', 'api', undefined, { protocol: 'grpc', envoyExtensions })
  }
  assert.equal(await guess('return 1'), await guess('return 2'))
  await eventually("only a gateway's origin is compared", async () => {
    const applied = await readAppliedEntries(connect, 'ingress-gateway', ['edge'])
    assert.deepEqual(applied?.byName.get('edge')?.effective?.Meta, Meta)
  })

  await dc1.server?.stop()
  await warnsOfAll()
  await dc2.server?.stop()
  dc2.startServer()
  await eventually('dc2 has restarted without the primary', warnsOfAll)
})

test("a router is not offered to the federation if the release's default scope keeps it local", () => {
  const naming = { ...FLAT_SERVICE_NAMING, clusterScopedKinds: ['service-router'] as const }
  const isNew = (annotations: Record<string, string>) =>
    findEntryChanges('ServiceRouter', { after: { metadata: { name: 'api', annotations } } }, 'dc1', naming)[0]?.isNew
  assert.deepEqual([isNew({}), isNew({ 'hanse/scope': 'federation' })], [false, true])
})

test('a resource with a setting without effect is admitted with a warning', () => {
  const spec = { protocol: 'tcp', rateLimits: { instanceLevel: { requestsPerSecond: 5 } } }
  const object = { metadata: { name: 'db' }, spec }
  const { rejection, warnings } = admitCustomResource('ServiceDefaults', object, null, 'dc1', FLAT_SERVICE_NAMING)
  assert.equal(rejection, undefined)
  assert.match(warnings.join(), /^RateLimits has no effect: Protocol is "tcp"/)
})

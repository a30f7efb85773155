/**
 * Tests custom resources with namespaces: qualified names, what a namespace may configure, and the migration.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMING_MODES, type NamingMode } from '#base'
import { type ConfigEntry, configEntryName, configEntryToJson } from '#codec'
import { destinationNamespaceOf } from '#mesh'
import { admitCustomResource } from '../controller/admission/resource-review.ts'
import { crdManifest } from './crd-manifests.ts'
import { CUSTOM_RESOURCE_KINDS } from './custom-resources.ts'
import { buildDesiredConfigEntries } from './desired-entries.ts'
import { findRequiredMigrationEdits } from './migration-edits.ts'
import type { CustomResource } from './namespace-rules.ts'
import type { ServiceNaming } from './naming.ts'
import type { SpecObject } from './service-references.ts'

const naming = (mode: NamingMode = 'qualified'): ServiceNaming => ({
  ...NAMING_MODES[mode],
  releaseNamespace: 'mesh',
  reservedNames: ['consul', 'ingress-gateway'],
})

function resource(kindName: string, key: string, spec: SpecObject = {}): CustomResource {
  const [namespace = '', name = ''] = key.split('/')
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === kindName) ?? assert.fail(kindName)
  return { kind, object: { metadata: { name, namespace }, spec } }
}
const allow = (name: string, namespace = '', action = 'allow') => ({ name, namespace, action })
const intentions = (namespace: string, destination: SpecObject, sources: readonly SpecObject[] = [allow('web')]) =>
  resource('ServiceIntentions', `${namespace}/rules`, { destination, sources })

function entriesOf(of: CustomResource, mode?: NamingMode): readonly ConfigEntry[] {
  const { rejection, warnings } = review(of, mode)
  assert.equal(rejection, undefined)
  return buildDesiredConfigEntries(of, 'dc1', naming(mode)).entries.map(
    ({ entry }) => entry ?? assert.fail(String(warnings)),
  )
}
const review = ({ kind, object }: CustomResource, mode?: NamingMode) =>
  admitCustomResource(kind.kind, object, undefined, 'dc1', naming(mode))

/** For each entry, its name and then the names that it refers to. */
const namesIn = (of: CustomResource, mode?: NamingMode) =>
  entriesOf(of, mode).map((entry) => {
    const text = JSON.stringify(configEntryToJson({ ...entry, Name: '' } as ConfigEntry))
    const names = [...text.matchAll(/"(?:name|service)":"([^"/]+)"/gi)].map(([, name]) => name)
    return `${configEntryName(entry)}: ${names
      .filter((name) => name !== 'global')
      .sort()
      .join(' ')}`
  })

test("a resource's name and references are qualified, by default with its own namespace", () => {
  const check = (kind: string, key: string, spec: SpecObject, expected: string) =>
    assert.deepEqual(namesIn(resource(kind, key, spec)), [expected])
  check('ServiceResolver', 'shop/api', { redirect: { namespace: 'next' } }, 'shop_api: next_api')
  check('ServiceResolver', 'default/api', { redirect: { service: 'my_db' } }, 'api: my_db')
  const targets = [{ datacenter: 'dc2' }, { service: 'spare' }, { service: 'my_db', namespace: 'Default' }]
  check('ServiceResolver', 'shop/api', { failover: { '*': { targets } } }, 'shop_api: my_db shop_spare')
  check('ServiceResolver', 'shop/api', { failover: { '*': { namespace: 'next' } } }, 'shop_api: next_api')
  const splits = [{ weight: 90 }, { weight: 10, service: 'api', namespace: 'next' }]
  check('ServiceSplitter', 'shop/api', { splits }, 'shop_api: next_api')
  check('ServiceRouter', 'shop/api', { routes: [{ destination: { service: 'admin' } }] }, 'shop_api: shop_admin')
  const Target = { Service: { Name: 'authz', Namespace: 'auth' } }
  const envoyExtensions = [{ name: 'builtin/ext-authz', arguments: { Config: { grpc_service: { Target } } } }]
  const upstreamConfig = { overrides: [{ name: 'db' }, { name: 'db', namespace: 'data' }] }
  check('ServiceDefaults', 'shop/api', { upstreamConfig, envoyExtensions }, 'shop_api: auth_authz data_db shop_db')
  check('ServiceDefaults', 'mesh/ingress-gateway', {}, 'ingress-gateway: ')
  const services = [{ name: 'api', namespace: 'shop' }]
  check('IngressGateway', 'mesh/edge', { listeners: [{ port: 80, services }] }, 'edge: shop_api')
  check('TerminatingGateway', 'mesh/out', { services: [...services, { name: '*', namespace: '*' }] }, 'out: * shop_api')
  const exported = [{ ...services[0], consumers: [{ peer: 'partner' }] }]
  check('ExportedServices', 'mesh/default', { services: exported }, 'default: shop_api')
  check('ExportedServices', 'mesh/default', { services: [{ ...exported[0], name: '*' }] }, 'default: shop_*')
})

test("an intention's sources are in the destination's namespace, and wildcards cover one namespace or all", () => {
  const sources = [allow('web'), allow('*'), allow('*', 'default'), allow('*', '*'), allow('ingress-gateway', 'mesh')]
  const expected = ['shop_api: * default_* ingress-gateway shop_* shop_web']
  assert.deepEqual(namesIn(intentions('shop', { name: 'api' }, sources)), expected)
  assert.deepEqual(namesIn(intentions('mesh', { name: 'api', namespace: 'shop' }, sources)), expected)
  assert.deepEqual(namesIn(intentions('default', { name: '*' })), ['default_*: web'])
  assert.deepEqual(namesIn(intentions('mesh', { name: '*', namespace: '*' }, [allow('*', '', 'deny')])), ['*: *'])
  assert.deepEqual(namesIn(intentions('mesh', { name: 'my_db', namespace: 'default' })), ['my_db: web'])
  const { warnings } = review(intentions('shop', { name: 'api' }, [allow('ingress-gateway')]))
  assert.match(String(warnings), /the chart's gateway instead, add "namespace: default"/)
})

test("names without a namespace in the release's namespace cause a warning", () => {
  const warningsOf = (of: CustomResource, mode?: NamingMode) => review(of, mode).warnings.join('\n')
  const denyAll = (from: string, namespace = '') => intentions(from, { name: '*', namespace }, [allow('*', '', 'deny')])
  assert.match(
    warningsOf(denyAll('mesh')),
    /^"\*" in spec.destination, spec.sources\[0\] covers only the namespace "mesh"/,
  )
  assert.match(warningsOf(intentions('mesh', { name: 'ingress-gateway' }, [allow('*')])), /^"\*" in spec.sources/)
  assert.match(warningsOf(intentions('mesh', { name: 'api' })), /"api" in spec.destination, "web" in .* "mesh"/)
  const ingress = (service: SpecObject) =>
    resource('IngressGateway', 'mesh/ingress-gateway', { listeners: [{ port: 80, services: [service] }] })
  assert.match(warningsOf(ingress({ name: 'frontend' })), /"frontend" in spec.listeners\[0\].services\[0\]/)
  const explicit = [denyAll('mesh', '*'), denyAll('mesh', 'mesh'), ingress({ name: 'frontend', namespace: 'mesh' })]
  for (const each of explicit) assert.equal(warningsOf(each), '')
  assert.equal(warningsOf(denyAll('mesh'), 'flat'), '')
  assert.match(warningsOf(denyAll('mesh'), 'prepare'), /will, after the migration, cover only/)
  assert.doesNotMatch(warningsOf(ingress({ name: '*' }), 'prepare'), /if you mean that one/)
})

test('a deny with a wildcard that lacks a namespace causes a warning in every namespace', () => {
  const warningsOf = (destination: SpecObject, source: SpecObject, mode?: NamingMode) =>
    review(intentions('shop', destination, [source]), mode).warnings.join('\n')
  const [api, all, denyAll] = [{ name: 'api' }, { name: '*' }, allow('*', '', 'deny')]
  const both =
    /^"\*" in spec.destination, spec.sources\[0\] covers only the namespace "shop": .* in the namespace "mesh"/
  assert.match(warningsOf(all, denyAll), both)
  assert.match(warningsOf(all, allow('web', '', 'deny')), /^"\*" in spec.destination covers/)
  for (const source of [denyAll, { name: '*', permissions: [{ action: 'deny', http: { pathPrefix: '/admin' } }] }])
    assert.match(warningsOf(api, source), /^"\*" in spec.sources\[0\] covers only the namespace "shop"/)
  for (const source of [allow('*'), allow('*', '*', 'deny'), allow('*', 'shop', 'deny'), allow('web', '', 'deny')])
    assert.equal(warningsOf(api, source), '')
  assert.equal(warningsOf({ ...all, namespace: 'shop' }, denyAll), '')
  assert.equal(warningsOf(all, denyAll, 'flat'), '')
})

test('a resource cannot configure anything outside its namespace, and the rejection gives the fix', () => {
  const services = [{ name: '*', namespace: 'shop' }]
  for (const [rejected, message] of [
    [resource('ProxyDefaults', 'default/global'), /affects all namespaces.*kubectl apply --namespace mesh/],
    [resource('Mesh', 'shop/mesh'), /affects all namespaces/],
    [resource('TerminatingGateway', 'shop/out'), /affects all namespaces/],
    [resource('ServiceDefaults', 'default/ingress-gateway'), /one of the chart's gateways/],
    [intentions('default', { name: 'Consul' }), /reserved for the servers/],
    [intentions('default', { name: 'bank_api' }), /contains "_"/],
    [intentions('default', { name: 'bank_*' }), /contains "_"/],
    [intentions('shop', { name: 'api', namespace: 'Bank' }), /apply it in namespace "bank" or in the release's/],
    [intentions('shop', { name: 'api', namespace: 'default' }), /only that namespace's services/],
    [intentions('shop', { name: '*', namespace: '*' }), /only that namespace's services/],
    [intentions('shop', { name: '' }), /name is empty/],
    [intentions('shop', { name: 'api' }, [allow('web', '*')]), /sources\[0\] cannot refer to "web" in all namespaces/],
    [intentions('shop', { name: 'api' }, [allow('web', 'a_b')]), /set it to the name of a namespace/],
    [intentions('shop', { name: 'api', partition: 'east' }), /only "default" is supported/],
    [resource('TerminatingGateway', 'mesh/out', { services }), /only intentions can do/],
  ] as const) {
    assert.match(review(rejected).rejection ?? 'accepted', message)
  }
})

test('during a migration, a resource has both entries, and one that has a single name flips at "switch"', () => {
  const router = (key: string) =>
    resource('ServiceRouter', key, { routes: [{ destination: { service: 'db', namespace: 'data' } }] })
  for (const step of ['prepare', 'switch'] as const) {
    assert.deepEqual(namesIn(router('shop/api'), step), ['api: db', 'shop_api: data_db'])
    const linked = resource('TerminatingGateway', 'mesh/out', { services: [{ name: 'mail', namespace: 'shop' }] })
    assert.deepEqual(namesIn(linked, step), ['out: mail shop_mail'])
    const { rejection, warnings } = review(resource('ProxyDefaults', 'default/global'), step)
    assert.equal(rejection, undefined)
    assert.match(String(warnings), /only to flat names.*--namespace mesh/)
  }
  assert.deepEqual(namesIn(router('default/api'), 'prepare'), ['api: db'])
  assert.deepEqual(namesIn(router('default/api'), 'switch'), ['api: data_db'])

  const services = [{ name: 'api', namespace: 'shop' }]
  const listeners = [
    { port: 80, protocol: 'http', services },
    { port: 81, services },
  ]
  const ingress = resource('IngressGateway', 'mesh/edge', { listeners })
  assert.deepEqual(namesIn(ingress, 'prepare'), ['edge: api api'])
  const [entry] = entriesOf(ingress, 'switch')
  assert.deepEqual(entry?.Kind === 'ingress-gateway' && entry.Listeners?.map(({ Services }) => Services?.[0]?.Hosts), [
    ['api.ingress.*', 'shop_api.ingress.*'],
    null,
  ])
})

test('during a migration, intentions list each source under both names, and never widen a rule', () => {
  const sources = [allow('web', 'a'), allow('web', 'b', 'deny'), allow('*', 'ops')]
  const entries = entriesOf(intentions('shop', { name: 'api' }, sources), 'prepare')
  assert.deepEqual(entries.map(configEntryName), ['api', 'shop_api'])
  for (const entry of entries) {
    const rules = entry.Kind === 'service-intentions' && entry.Sources?.map((each) => `${each?.Name} ${each?.Action}`)
    assert.deepEqual(rules, ['web deny', 'a_web allow', 'b_web deny', 'ops_* allow'])
  }
  assert.deepEqual(namesIn(intentions('shop', { name: '*', namespace: 'shop' }), 'switch'), ['shop_*: shop_web web'])
})

test('findRequiredMigrationEdits() lists what changes its meaning with qualified names', () => {
  const podNamespaces = new Map(Object.entries({ api: new Set(['shop']), web: new Set(['front']) }))
  const sources = [allow('web'), allow('api'), allow('vm'), allow('*'), allow('ingress-gateway'), allow('x', 'y')]
  const resources = [
    intentions('shop', { name: 'api' }, sources),
    resource('ServiceDefaults', 'default/api'),
    resource('ServiceDefaults', 'shop/api'),
    resource('ProxyDefaults', 'default/global'),
  ]
  const metadata = { name: 'edge', namespace: 'shop' }
  const objects = {
    gateways: [{ metadata, spec: { gatewayClassName: 'consul', listeners: [] } }],
    routes: [
      { kind: 'HTTPRoute', route: { metadata, spec: { rules: [{ backendRefs: [{ name: 'api', port: 90 }] }] } } },
    ],
  }
  const edits = findRequiredMigrationEdits({ resources, podNamespaces, ...objects }, naming('prepare'))
  const expected = [
    /^problem ServiceIntentions shop\/rules: spec.sources\[0\] .* that service is in "front"/,
    /^warning .*sources\[2\] .* no pod/,
    /^problem .*sources\[3\] will match only namespace "shop"/,
    /^problem .*sources\[4\] .* that service is in "default"/,
    /^problem ServiceDefaults default\/api: service "api" is in namespace "shop"/,
    /^problem ProxyDefaults default\/global: .*--namespace mesh/,
    /^problem Gateway shop\/edge: /,
  ]
  assert.equal(edits.length, expected.length)
  for (const [at, { level, object, text }] of edits.entries())
    assert.match(`${level} ${object}: ${text}`, expected[at] ?? /^$/)
})

test("a tenant's Destination is confined to its namespace under its qualified name", () => {
  const external = (key: string, address = 'db.example.com') =>
    resource('ServiceDefaults', key, { destination: { addresses: [address], port: 5432 } })
  const scopes = (of: CustomResource, rules: ServiceNaming = naming()) =>
    buildDesiredConfigEntries(of, 'dc1', rules).entries.map(
      ({ name, entry }) => `${name}:${destinationNamespaceOf(entry)}`,
    )
  assert.deepEqual(scopes(external('shop/db')), ['shop_db:shop'])
  assert.deepEqual(scopes(external('default/db')), ['db:default'])
  assert.deepEqual(scopes(external('mesh/db')), ['mesh_db:'])
  assert.deepEqual(scopes(resource('ServiceDefaults', 'shop/api', { protocol: 'http' })), ['shop_api:'])
  assert.deepEqual(scopes(external('shop/db'), naming('flat')), ['db:'])
  assert.deepEqual(scopes(external('shop/db'), naming('prepare')), ['db:', 'shop_db:shop'])

  const [edit] = findRequiredMigrationEdits({ resources: [external('shop/db')], podNamespaces: new Map() }, naming())
  assert.match(edit?.text ?? '', /only to the pods of namespace "shop"/)
  const { kind, object } = external('shop/db', '127.0.0.1')
  assert.match(admitCustomResource(kind.kind, object, undefined, 'dc1', naming()).rejection ?? '', /loopback/)
})

test('a rate limit names a caller in any namespace', () => {
  const callers = [{ name: 'web' }, { name: 'jobs', namespace: 'billing' }].map((each) => ({
    ...each,
    requestsPerSecond: 5,
  }))
  const limited = resource('ServiceDefaults', 'shop/api', { rateLimits: { instanceLevel: { callers } } })
  assert.deepEqual(namesIn(limited), ['shop_api: billing_jobs shop_web'])
  // Kubernetes would prune a field that the CRD lacks.
  assert.match(JSON.stringify(crdManifest(limited.kind)), /"callers":(?:(?!"perAddress").)*"namespace"/)
})

test("a reference with a peer names the peer's service, in every naming mode", () => {
  const ofPeer = (name: string, namespace = '') => ({ ...allow(name, namespace), peer: 'partner' })
  const sources = [ofPeer('web'), ofPeer('cart', 'store'), ofPeer('*', 'batch'), ofPeer('vm', 'default')]
  const rules = intentions('shop', { name: 'api' }, sources)
  const resolver = resource('ServiceResolver', 'shop/api', {
    failover: { '*': { targets: [{ peer: 'partner', service: 'api', namespace: 'store' }] } },
  })
  for (const mode of ['flat', 'prepare', 'switch', 'qualified'] as const) {
    const referred = (of: CustomResource) => [...new Set(namesIn(of, mode).map((line) => line.split(': ')[1]))]
    assert.deepEqual(referred(rules), ['batch_* store_cart vm web'], mode)
    assert.deepEqual(referred(resolver), ['store_api'], mode)
  }
  assert.equal(review(rules).warnings.filter((each) => each.includes('outside any namespace')).length, 1)
})

test('with peering, a tenant cannot export a service in any naming mode', () => {
  const spec = { services: [{ name: 'api', consumers: [{ peer: 'partner' }] }] }
  for (const mode of ['flat', 'prepare', 'switch', 'qualified'] as const) {
    const build = (key: string) =>
      buildDesiredConfigEntries(resource('ExportedServices', key, spec), 'dc1', { ...naming(mode), hasPeering: true })
    assert.deepEqual(build('shop/default').entries, [], mode)
    assert.match(build('shop/default').rejection ?? '', /not allowed in namespace "shop"/)
    assert.equal(build('mesh/default').rejection, undefined)
  }
})

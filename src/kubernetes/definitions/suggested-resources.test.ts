/**
 * Tests that suggested resources match the CRD, and that the controller turns them into the suggested entries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { NAMING_MODES } from '#base'
import { KubernetesService, type ServiceIntentions, TrafficEdge, TrafficStats } from '#codec'
import { decodeEntryValue, normalizeEntry, suggestIntentions } from '#mesh'
import { readClusterIntentions } from '../../k8s-commands/testing/commands-fixture.ts'
import { FakeCluster } from '../../k8s-commands/testing/fake-cluster.ts'
import { crdManifest } from './crd-manifests.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from './custom-resources.ts'
import { buildDesiredConfigEntries, resourceKey } from './desired-entries.ts'
import { isServiceIntentionsKind } from './namespace-rules.ts'
import { FLAT_SERVICE_NAMING, type ServiceNaming } from './naming.ts'
import { isSpecObject } from './service-references.ts'
import { renderResourcesAsYaml, suggestIntentionResources, type TargetCluster } from './suggested-resources.ts'

const kind = CUSTOM_RESOURCE_KINDS.find(isServiceIntentionsKind)!
const QUALIFIED: ServiceNaming = {
  ...NAMING_MODES.qualified,
  releaseNamespace: 'consul',
  reservedNames: ['ingress-gateway'],
}
const at = (value: unknown, path: string): unknown =>
  path.split('.').reduce((inside, key) => (inside as Record<string, unknown> | undefined)?.[key], value)
const SPEC_SCHEMA = at(crdManifest(kind), 'spec.versions.0.schema.openAPIV3Schema.properties.spec')

function assertDeclared(value: unknown, schema: unknown, path: string): void {
  assert.ok(schema, `the CRD has no field ${path}`)
  if (Array.isArray(value)) for (const item of value) assertDeclared(item, at(schema, 'items'), path)
  else if (isSpecObject(value))
    for (const [key, inside] of Object.entries(value))
      assertDeclared(inside, at(schema, `properties.${key}`), `${path}.${key}`)
}

const stored = (object: CustomResourceObject, naming: ServiceNaming, datacenter = 'dc1') =>
  buildDesiredConfigEntries({ kind, object }, datacenter, naming).entries[0]?.entry as ServiceIntentions
const service = (Namespace: string, Service: string) => KubernetesService.of({ Namespace, Service })

/** Suggests resources for calls such as `web>api`, and checks what the controller makes of their YAML. */
function resourcesFor(calls: readonly string[], naming: ServiceNaming, given: Partial<TargetCluster>) {
  const cluster = {
    datacenter: 'dc1',
    releaseNamespace: 'consul',
    services: [],
    entries: [],
    known: undefined,
    ...given,
  }
  const edges = calls.map((call) => {
    const [Source = '', Destination = ''] = call.split('>')
    return TrafficEdge.of({ Source, SourceDatacenter: 'dc1', Destination, Figures: TrafficStats.of({ Requests: 1 }) })
  })
  const { entries } = suggestIntentions({
    edges,
    datacenters: [],
    entries: cluster.entries,
    routes: [],
    observedOnly: false,
  })
  const { resources, warnings } = suggestIntentionResources(entries, cluster)
  const documents = parseAllDocuments(renderResourcesAsYaml(resources), { version: '1.1' })
  const objects: CustomResourceObject[] = documents.map((each) => each.toJS())
  const essence = ({ Name, Sources, JWT }: ServiceIntentions) => ({ Name, JWT, Sources: new Set(Sources) })
  for (const object of objects) {
    assertDeclared(object.spec, SPEC_SCHEMA, 'spec')
    assert.equal(buildDesiredConfigEntries({ kind, object }, 'dc1', naming).rejection, undefined)
    const written = stored(object, naming)
    const wanted = entries.find(({ entry }) => entry.Name === written.Name)?.entry
    assert.ok(wanted, `unexpected entry ${written.Name}`)
    assert.deepEqual(essence(written), essence(normalizeEntry(wanted) as ServiceIntentions))
  }
  return { objects, warnings, keys: objects.map((object) => resourceKey({ object })) }
}

const EXISTING: CustomResourceObject = {
  metadata: {
    ...{ name: 'api-callers', namespace: 'shop', labels: { team: 'shop' } },
    annotations: { 'kubectl.kubernetes.io/last-applied-configuration': '{}' },
  },
  spec: {
    destination: { name: 'api' },
    jwt: { providers: [{ name: 'login', verifyClaims: [{ path: ['role'], value: 'admin' }] }] },
    sources: [
      { name: 'job', datacenter: 'dc2', action: 'deny', description: 'Not from there' },
      {
        name: 'cart',
        permissions: [{ action: 'deny', http: { methods: ['PUT'], header: [{ name: 'x', present: true }] } }],
      },
      { name: '*', namespace: '*', datacenter: 'dc1', action: 'allow' },
    ],
  },
}

test('a new resource is next to its Service, or else in the namespace of the release', () => {
  const calls = [
    'no>shop_api',
    'blog_web>shop_api',
    'shop_api>far_db',
    'shop_api>far-db',
    'Big_vm>my_Legacy_db',
    'a>Big_vm',
  ]
  const { keys, warnings } = resourcesFor(calls, QUALIFIED, { services: [service('shop', 'shop_api')] })
  assert.deepEqual(warnings, [])
  assert.match(
    keys.join(' '),
    /^consul\/big-vm consul\/far-db consul\/far-db-[0-9a-f]{8} consul\/my-legacy-db shop\/api$/,
  )
})

test('without a sign of qualified names, a resource is valid in both modes', () => {
  for (const naming of [FLAT_SERVICE_NAMING, QUALIFIED]) {
    const { keys } = resourcesFor(['my_vm>api', 'api>my_db'], naming, { services: [service('default', 'api')] })
    assert.deepEqual(keys, ['default/api', 'consul/my-db'])
  }
  assert.deepEqual(resourcesFor(['web>api'], FLAT_SERVICE_NAMING, { services: [service('shop', 'api')] }).keys, [
    'shop/api',
  ])
})

test('without the Kubernetes API, an existing resource is omitted', () => {
  for (const [naming, call] of [
    [QUALIFIED, 'shop_cart>shop_api'],
    [FLAT_SERVICE_NAMING, 'cart>api'],
  ] as const) {
    const { keys, warnings } = resourcesFor([call], naming, { entries: [stored(EXISTING, naming)] })
    assert.deepEqual(keys, [])
    assert.match(warnings.join(), /omits the ServiceIntentions resource for \w*api, .* pass -context/)
  }
})

test('with the Kubernetes API, an existing resource keeps its name, rules and labels, with either kind of name', async () => {
  for (const [naming, call] of [
    [QUALIFIED, 'shop_cart>shop_api'],
    [FLAT_SERVICE_NAMING, 'cart>api'],
  ] as const) {
    const cluster = new FakeCluster({ qualifiedNames: naming === QUALIFIED })
    cluster.objects['serviceintentions.consul.hashicorp.com'] = [EXISTING]
    const known = await readClusterIntentions(undefined, cluster)
    const { objects, warnings } = resourcesFor([call], naming, { entries: [stored(EXISTING, naming)], known })
    assert.deepEqual(objects[0]?.metadata, { name: 'api-callers', namespace: 'shop', labels: { team: 'shop' } })
    assert.deepEqual(warnings, [])
  }
})

test('an entry of the API is adopted, and one of another cluster is left to that cluster', () => {
  const Sources = [
    { Name: 'ops_*', Action: 'allow' },
    { Name: '*', Peer: 'partner', Action: 'deny' },
  ]
  const written = normalizeEntry(
    decodeEntryValue({ Kind: 'service-intentions', Name: 'shop_db', Sources }),
  ) as ServiceIntentions
  const given = { entries: [written, stored(EXISTING, QUALIFIED, 'dc2')], services: [service('shop', 'shop_db')] }
  const { objects, warnings } = resourcesFor(['web>shop_db', 'shop_cart>shop_api'], QUALIFIED, given)
  assert.deepEqual(
    objects.map(({ metadata }) => metadata),
    [{ name: 'db', namespace: 'shop', annotations: { 'consul.hashicorp.com/migrate-entry': 'true' } }],
  )
  assert.match(warnings.join(), /omits shop_api, .* cluster of dc2/)
})

test('no resources are suggested during a migration of names', () => {
  const known = { naming: { ...QUALIFIED, ...NAMING_MODES.switch }, objects: [] } as const
  assert.throws(() => resourcesFor(['web>api'], QUALIFIED, { known }), /migrating to namespace-qualified/)
})

test('text with Unicode line breaks or invisible characters stays one visible scalar', () => {
  const description = 'x\u2028kind:\u2028 Other\u2029\u0085\u009b\u202e\u{e0041}\t\n'
  const resource = { metadata: { name: 'api' }, spec: { sources: [{ name: 'a\u2028b', description }] } }
  const yaml = renderResourcesAsYaml([resource])
  assert.match(yaml, /^[ -~\n]+$/)
  assert.deepEqual(parseAllDocuments(yaml, { version: '1.1' })[0]?.toJS(), resource)
})

test('a resource that differs from the stored entry is left alone', () => {
  const spec = { destination: { name: 'api' }, sources: [{ name: 'cart', action: 'deny' }] }
  const known = { naming: QUALIFIED, objects: [{ ...EXISTING, spec }] }
  const outdated = stored(EXISTING, QUALIFIED)
  for (const entries of [[], [outdated], [{ ...outdated, Meta: null }]]) {
    const { keys, warnings } = resourcesFor(['shop_cart>shop_api'], QUALIFIED, { entries, known })
    assert.deepEqual(keys, [])
    assert.match(warnings.join(), /omits .*shop\/api-callers/)
  }
})

test("the output does not silently replace another destination's resource", () => {
  const own = stored(EXISTING, QUALIFIED)
  const entries = [own, { ...own, Name: 'blog_db' }]
  const known = { naming: QUALIFIED, objects: [EXISTING] }
  assert.deepEqual(resourcesFor(['shop_cart>blog_db'], QUALIFIED, { entries, known }).keys, ['consul/blog-db'])
  const flat = resourcesFor(['web>api-callers'], FLAT_SERVICE_NAMING, {
    entries: [stored(EXISTING, FLAT_SERVICE_NAMING)],
    services: [service('shop', 'api-callers')],
  })
  assert.match(flat.warnings.join(), /the new shop\/api-callers may overwrite an existing resource/)
})

test("a reported name does not turn into that of the chart's gateway", () => {
  const calls = ['consul_ingress-gateway>shop_api', 'web>consul_ingress-gateway']
  for (const known of [undefined, { naming: QUALIFIED, objects: [] }])
    assert.equal(resourcesFor(calls, QUALIFIED, { services: [service('shop', 'shop_api')], known }).keys.length, 2)
})

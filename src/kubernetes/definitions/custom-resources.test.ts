/**
 * Tests converting custom resources to config entries, and their CRDs.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { admitCustomResource } from '../controller/admission/resource-review.ts'
import { crdManifest, gatewayJwtManifests, portExceptionManifest, toCrdFieldName } from './crd-manifests.ts'
import {
  CUSTOM_RESOURCE_KINDS,
  type CustomResourceKind,
  type CustomResourceObject,
  resourceToConfigEntry,
} from './custom-resources.ts'
import { FLAT_SERVICE_NAMING } from './naming.ts'

const validateCustomResource = (
  kind: string,
  object: CustomResourceObject,
  datacenter: string,
  before?: CustomResourceObject,
) =>
  admitCustomResource(kind, object, before, datacenter, { ...FLAT_SERVICE_NAMING, releaseNamespace: 'default' })
    .rejection

function kindOf(name: string): CustomResourceKind {
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === name)
  assert.ok(kind, name)
  return kind
}

/** The part of a CRD that declares the fields of its objects. */
interface CustomDefinition {
  readonly spec: {
    readonly versions: readonly {
      readonly schema: {
        readonly openAPIV3Schema: {
          readonly properties: {
            readonly spec: {
              readonly properties: Readonly<
                Record<string, { readonly items?: { readonly properties: Readonly<Record<string, object>> } }>
              >
            }
          }
        }
      }
    }[]
  }
}

test('resourceToConfigEntry() maps spec fields to config entry fields, and records the source in Meta', () => {
  const object = {
    metadata: { name: 'global' },
    spec: { meshGateway: { mode: 'local' }, config: { protocol: 'http' } },
  }
  const entry = resourceToConfigEntry(kindOf('ProxyDefaults'), object, 'dc2')
  assert.equal(entry.Kind, 'proxy-defaults')
  assert.equal('MeshGateway' in entry && entry.MeshGateway.Mode, 'local')
  assert.deepEqual(entry.Meta, { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc2' })
})

test('resourceToConfigEntry() names intentions by their destination, whatever namespace they are in', () => {
  const spec = { destination: { name: 'api' }, sources: [{ name: 'web', action: 'allow' }] }
  const entry = resourceToConfigEntry(
    kindOf('ServiceIntentions'),
    { metadata: { name: 'web-to-api', namespace: 'mine' }, spec },
    'dc1',
  )
  assert.equal('Name' in entry && entry.Name, 'api')
})

/** One valid spec for each kind, in the style of Consul's documentation. */
const GOOD: Readonly<Record<string, object>> = {
  ProxyDefaults: { config: { protocol: 'http' }, meshGateway: { mode: 'local' }, accessLogs: { enabled: true } },
  Mesh: { tls: { incoming: { tlsMinVersion: 'TLSv1_2' } }, transparentProxy: { meshDestinationsOnly: true } },
  ServiceDefaults: { protocol: 'http', upstreamConfig: { defaults: { limits: { maxConnections: 9 } } } },
  ServiceResolver: {
    connectTimeout: '15s',
    defaultSubset: 'v1',
    subsets: { v1: { filter: 'Service.Meta.version == v1' } },
    failover: { '*': { datacenters: ['dc2'] } },
  },
  ServiceRouter: {
    routes: [{ match: { http: { pathPrefix: '/admin' } }, destination: { service: 'admin', requestTimeout: '5s' } }],
  },
  ServiceSplitter: { splits: [{ weight: 90 }, { weight: 10, service: 'next' }] },
  ServiceIntentions: { destination: { name: 'api' }, sources: [{ name: 'web', action: 'allow' }] },
  ExportedServices: { services: [{ name: 'api', consumers: [{ peer: 'partner' }] }] },
  IngressGateway: {
    listeners: [{ port: 8080, protocol: 'http', services: [{ name: 'api', hosts: ['example.com'] }] }],
  },
  JWTProvider: {
    issuer: 'https://login.example.com',
    jsonWebKeySet: {
      remote: {
        uri: 'https://login.example.com/keys',
        cacheDuration: '10m',
        useSNI: true,
        retryPolicy: { numRetries: 2, retryPolicyBackOff: { baseInterval: '1s', maxInterval: '10s' } },
        jwksCluster: { connectTimeout: '5s', tlsCertificates: { trustedCA: { filename: '/etc/ssl/ca.pem' } } },
      },
    },
    locations: [{ header: { name: 'Authorization', valuePrefix: 'Bearer ', forward: true } }],
  },
  TerminatingGateway: { services: [{ name: 'mail', caFile: '/etc/ssl/ca.pem', sni: 'mail.example.com' }] },
}

test('every custom resource accepts a valid spec', () => {
  for (const { kind, onlyName } of CUSTOM_RESOURCE_KINDS) {
    const metadata = { name: onlyName ?? 'default' }
    assert.equal(validateCustomResource(kind, { metadata, spec: { ...GOOD[kind] } }, 'dc1'), undefined, kind)
  }
})

test('the webhook reports an invalid field or name', () => {
  const refused = (kind: string, name: string, spec: object) =>
    validateCustomResource(kind, { metadata: { name }, spec: { ...spec } }, 'dc1')
  assert.match(refused('ServiceDefaults', 'api', { protocl: 'http' }) ?? '', /protocl/)
  assert.match(refused('ServiceSplitter', 'api', { splits: [{ weight: 40 }] }) ?? '', /100/)
  assert.match(refused('ProxyDefaults', 'mine', {}) ?? '', /must be "global"/)
  assert.equal(refused('ServiceDefaults', 'api', { protocol: 'http' }), undefined)
  assert.match(refused('Pod', 'x', {}) ?? '', /unknown kind/)
})

test('the webhook rejects values that Envoy would reject, unless the object already had them', () => {
  const router = { metadata: { name: 'api' }, spec: { routes: [{ match: { http: { pathRegex: '*.php' } } }] } }
  assert.match(validateCustomResource('ServiceRouter', router, 'dc1') ?? '', /PathRegex "\*.php" is not a valid RE2/)
  assert.equal(validateCustomResource('ServiceRouter', router, 'dc1', router), undefined)
})

test('a rule for an unsupported namespace or partition is rejected instead of applying to all', () => {
  const refused = (place: object) => {
    const sources = [{ name: 'web', action: 'allow', ...place }]
    return validateCustomResource('ServiceIntentions', { metadata: { name: 'api' }, spec: { sources } }, 'dc1')
  }
  assert.equal(refused({ namespace: 'default', partition: 'default' }), undefined)
  assert.equal(refused({ namespace: '*' }), undefined)
  assert.equal(refused({ partition: 'east' }), 'spec.sources[0].partition is "east", but only "default" is supported')
  const to = (namespace: string) => {
    const spec = { destination: { name: 'api', namespace }, sources: [{ name: 'web', action: 'allow' }] }
    return validateCustomResource('ServiceIntentions', { metadata: { name: 'api' }, spec }, 'dc1')
  }
  assert.equal(to('default'), undefined)
  assert.equal(to('bank'), 'spec.destination.namespace is "bank", but only "default" is supported')
  // Kubernetes prunes fields that the CRD does not declare before it calls the webhook.
  const [version] = (crdManifest(kindOf('ServiceIntentions')) as CustomDefinition).spec.versions
  const { sources } = version?.schema.openAPIV3Schema.properties.spec.properties ?? {}
  assert.ok(sources?.items?.properties['partition'])
})

test('the webhook rejects changing the destination of intentions, which would leave the old ones in effect', () => {
  const intentions = (name: string, action = 'allow') => ({
    metadata: { name: 'web' },
    spec: { destination: { name }, sources: [{ name: 'web', action }] },
  })
  const refused = (before: string, after: string) =>
    validateCustomResource('ServiceIntentions', intentions(after, 'deny'), 'dc1', intentions(before))
  assert.match(refused('api', 'pay') ?? '', /destination\.name: cannot change from "api" to "pay": delete this object/)
  assert.equal(refused('api', 'api'), undefined)
  const metadata = { name: 'web', finalizers: ['finalizers.consul.hashicorp.com'] }
  const invalidSinceWritten = { ...intentions('api', 'maybe'), metadata }
  assert.match(
    validateCustomResource('ServiceIntentions', intentions('pay'), 'dc1', invalidSinceWritten) ?? '',
    /cannot change/,
  )
})

test('toCrdFieldName() spells fields as the reference does', () => {
  const names = [
    'MeshGateway',
    'TLS',
    'CAFile',
    'HTTP',
    'EnvoyListenerJSON',
    'ExternalSNI',
    'Name',
    'TLSMinVersion',
    'JWT',
  ]
  assert.deepEqual(names.map(toCrdFieldName), [
    ...['meshGateway', 'tls', 'caFile', 'http', 'envoyListenerJSON', 'externalSNI', 'name', 'tlsMinVersion', 'jwt'],
  ])
})

test('the ProxyDefaults CRD lists all mesh gateway modes', () => {
  const mode = { mode: { type: 'string', enum: ['', 'none', 'local', 'remote'] } }
  const text = JSON.stringify(crdManifest(kindOf('ProxyDefaults')))
  assert.ok(text.includes(`"meshGateway":${JSON.stringify({ type: 'object', properties: mode })}`))
})

test('every CRD has the printer columns that the guide shows, and the names that Kubernetes requires', () => {
  for (const kind of CUSTOM_RESOURCE_KINDS) {
    const text = JSON.stringify(crdManifest(kind))
    assert.match(text, /"name":"Synced".*"name":"Last Synced".*"name":"Age"/)
    assert.ok(text.includes(`"name":"${kind.plural}.consul.hashicorp.com"`))
  }
  const plurals = CUSTOM_RESOURCE_KINDS.map(({ plural }) => plural)
  assert.deepEqual(plurals, [
    ...['proxydefaults', 'meshes', 'servicedefaults', 'serviceresolvers', 'servicerouters', 'servicesplitters'],
    ...['serviceintentions', 'exportedservices', 'ingressgateways', 'terminatinggateways', 'jwtproviders'],
  ])
})

test("neither Helm nor Argo CD's pruning deletes one of the chart's CRDs", () => {
  const template = readFileSync(
    new URL('../../../charts/hanse/templates/custom-resources.yaml', import.meta.url),
    'utf8',
  )
  const definitions = template.split('kind: CustomResourceDefinition').slice(1)
  assert.ok(definitions.length > CUSTOM_RESOURCE_KINDS.length)
  for (const text of definitions)
    assert.match(text, /helm.sh\/resource-policy: keep\n +argocd.argoproj.io\/sync-options: Prune=false\n/)
})

test('the protocol of ProxyDefaults becomes config.protocol, unless that is set', () => {
  const protocolOf = (spec: NonNullable<CustomResourceObject['spec']>) => {
    const entry = resourceToConfigEntry(kindOf('ProxyDefaults'), { metadata: { name: 'global' }, spec }, 'dc1')
    return entry.Kind === 'proxy-defaults' && [entry.Protocol, entry.Config?.['protocol']]
  }
  assert.deepEqual(protocolOf({ protocol: 'http' }), ['http', 'http'])
  assert.deepEqual(protocolOf({ protocol: 'http', config: { protocol: 'grpc' } }), ['grpc', 'grpc'])
  assert.deepEqual(protocolOf({ protocol: '' }), ['', undefined])
})

test('a manifest that selects a gateway with proxyType is admitted with a warning', () => {
  const lua = { name: 'builtin/lua', arguments: { proxyType: 'api-gateway', listener: 'inbound', script: 'a' } }
  const object = { metadata: { name: 'edge', namespace: 'default' }, spec: { envoyExtensions: [lua] } }
  const { rejection, warnings } = admitCustomResource('ServiceDefaults', object, undefined, 'dc1', FLAT_SERVICE_NAMING)
  assert.equal(rejection, undefined)
  assert.match(warnings.join(), /"proxyType" must be spelled "ProxyType"/)
})

test("an IngressGateway's trusted proxies become Meta, and admission rejects invalid ones", () => {
  const key = 'hanse/trusted-proxies'
  const trusting = (value: string) => ({ metadata: { name: 'edge', annotations: { [key]: value } }, spec: {} })
  assert.equal(resourceToConfigEntry(kindOf('IngressGateway'), trusting('2'), 'dc1').Meta?.[key], '2')
  assert.match(validateCustomResource('IngressGateway', trusting('two'), 'dc1') ?? '', /annotation .* is "two"/)
})

test('admission validates the scope', () => {
  const scoped = (name: string, scope: string) => ({
    metadata: { name, annotations: { 'hanse/scope': scope } },
    spec: {},
  })
  const web = scoped('web', 'cluster')
  assert.equal(validateCustomResource('ServiceDefaults', web, 'dc1'), undefined)
  assert.match(validateCustomResource('ServiceDefaults', scoped('web', 'local'), 'dc1') ?? '', /must be "cluster" or/)
  assert.match(validateCustomResource('Mesh', scoped('mesh', 'cluster'), 'dc1') ?? '', /whole federation/)
})

test('admission accepts the kinds that have no config entry', () => {
  for (const manifest of [portExceptionManifest(), ...gatewayJwtManifests()]) {
    const { kind } = (manifest as { spec: { names: { kind: string } } }).spec.names
    assert.equal(validateCustomResource(kind, { metadata: { name: 'a' }, spec: {} }, 'dc1'), undefined, kind)
  }
})

/**
 * Tests the guarantees that depend on the order of the pipeline's stages, for desired and for fallback resources.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ENVOY_PROFILES, type EnvoyProfile, resolveEnvoyFeatures, type SidecarConfig, withIssuerPolicy } from '#mesh'
import { EnvoyMessageCodec, packAny } from './messages.ts'
import { type PipelineOptions, renderResources } from './pipeline.ts'
import { ISSUER_FILTER_NAME } from './resources/authorization/issuer-rbac.ts'
import type { FilterChain, ProxyResources } from './resources/kinds.ts'
import { connectionManagerOf } from './resources/listener-settings.ts'
import { ConnectionRevoker } from './revocation/revocation.ts'
import { RECONNECT_FILTER_PREFIX } from './stability/graceful-reconnect.ts'
import { sidecarFromJson } from './testing/sidecar-fixture.ts'

const messages = await EnvoyMessageCodec.load()
const Issuers = [{ Datacenter: 'dc1', Subject: 'CN=dc1.1', CertPEM: 'PEM' }]
const POLICY = { Enforced: true, Issuers, RevokedSubjects: [], RevokedDatacenters: [] }

function sidecar(Protocol: string, more: object = {}, Shared = false) {
  const LocalApp = { Address: '127.0.0.1', Port: 80 }
  const Public = { Name: 'public', Address: '127.0.0.1', Port: 20_000, Protocol, LocalApp, Shared, DefaultAllow: true }
  return sidecarFromJson({ Service: 'web', Datacenter: 'dc1', TrustDomain: 'c.consul', Public, ...more })
}

const rendererFor =
  ({ build }: EnvoyProfile) =>
  (config: SidecarConfig, options: Partial<PipelineOptions> = {}) =>
    renderResources(withIssuerPolicy(config, POLICY), {
      envoy: resolveEnvoyFeatures(build),
      messages,
      onProblem: ({ reason }) => assert.fail(reason),
      ...options,
    })

const meshChains = ({ listeners }: ProxyResources) =>
  listeners.flatMap(({ filter_chains = [] }) => filter_chains.filter((each) => each.transport_socket))
const managerOf = (chain: FilterChain | undefined) => connectionManagerOf(chain?.filters?.at(-1) ?? {}) ?? assert.fail()
/** Skips the reconnect filter, which reads no request and only closes its connection afterwards. */
const firstFilterOf = (chain: FilterChain | undefined) =>
  managerOf(chain).http_filters?.find(({ name }) => !name?.startsWith(RECONNECT_FILTER_PREFIX))?.name
const lua = (Script: string, Required = true) => ({
  Name: 'builtin/lua',
  Required,
  Arguments: { Listener: 'inbound', Script },
})
const override = (ResourceType: string, Path: string, Value: unknown) => ({
  Name: 'builtin/property-override',
  Required: true,
  Arguments: { Patches: [{ ResourceFilter: { ResourceType, TrafficDirection: 'inbound' }, Op: 'add', Path, Value }] },
})

const typed_config = packAny('envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager', {
  route_config: { virtual_hosts: [{ name: 'all', domains: ['*'] }] },
  http_filters: [{ name: 'router' }],
})
const envoy_public_listener_json = JSON.stringify({ name: 'own', filter_chains: [{ filters: [{ typed_config }] }] })

const cases = ENVOY_PROFILES.flatMap((profile) => [false, true].map((isFallback) => ({ profile, isFallback })))
for (const { profile, isFallback } of cases) {
  const kind = `${profile.name}, ${isFallback ? 'fallback' : 'desired'}`
  const render = rendererFor(profile)

  test(`${kind}: an escape-hatch listener gets required extensions, denial logs, issuer checks and revocation`, () => {
    const Extensions = [lua('-- required'), lua('-- optional', false)]
    const config = sidecar('http', {
      Config: { envoy_public_listener_json },
      Extensions,
      AccessLogs: { Enabled: true },
    })
    const resources = render(config, { isFallback })
    const [chain] = meshChains(resources)
    const { http_filters = [], access_log = [], rds } = managerOf(chain)
    assert.match(JSON.stringify(http_filters), /-- required/)
    assert.equal(JSON.stringify(http_filters).includes('-- optional'), !isFallback)
    assert.equal(access_log.map(({ name }) => name).join(), 'hanse_denials')
    assert.equal(firstFilterOf(chain), ISSUER_FILTER_NAME)
    assert.match(JSON.stringify(chain?.transport_socket), /"name":"issuers"/)
    const [host] = resources.routes.find(({ name }) => name === rds?.route_config_name)?.virtual_hosts ?? []
    assert.match(JSON.stringify(host?.typed_per_filter_config?.['connect_authz']), /"issuer"/)
  })

  test(`${kind}: neither a custom cluster nor a property override keeps denied TCP connections open`, () => {
    const envoy_local_cluster_json = JSON.stringify({ name: 'local_app', load_assignment: {} })
    const Extensions = [override('cluster', '/close_connections_on_host_health_failure', false)]
    const [cluster] = render(sidecar('tcp', { Config: { envoy_local_cluster_json }, Extensions }), {
      isFallback,
    }).clusters
    assert.equal(cluster?.close_connections_on_host_health_failure, true)
    assert.equal(cluster?.health_checks?.length, 1)
  })

  test(`${kind}: a service's extensions change or close only its own ports`, () => {
    const chainsWith = (ofWeb: readonly object[], ofShop: readonly object[]) => {
      const web = sidecar('http', { Extensions: ofWeb }, true)
      const shop = sidecar('http', { Service: 'shop', Extensions: ofShop }, true)
      const config: SidecarConfig = { ...web, Services: [...web.Services, ...shop.Services] }
      return meshChains(render(config, { isFallback, onProblem: () => undefined }))
    }
    const [web, shop] = chainsWith([], [])
    for (const chain of [web, shop]) assert.equal(firstFilterOf(chain), ISSUER_FILTER_NAME)
    const scripts = chainsWith([lua('-- web')], [lua('-- shop')]).map((each) =>
      JSON.stringify(each).match(/-- (web|shop)/g),
    )
    assert.deepEqual(scripts, [['-- web'], ['-- shop']])
    assert.deepEqual(chainsWith([lua('')], []), [shop])
    assert.deepEqual(chainsWith([], [lua('')]), [web])
    assert.deepEqual(chainsWith([], [override('listener', '/stat_prefix', 'shop')]), [web])
  })
}

// With lanes, connections close with their lane, whatever happens to the application's cluster.
for (const profile of ENVOY_PROFILES.filter(({ build }) => !resolveEnvoyFeatures(build).lanes)) {
  test(`${profile.name}: after a change from TCP to HTTP, the old cluster is unchanged and requests use another cluster`, () => {
    const render = rendererFor(profile)
    const previous = sidecar('tcp')
    const { clusters, routes } = render(sidecar('http'), { stream: { revoker: new ConnectionRevoker(), previous } })
    assert.deepEqual(
      clusters.filter(({ name }) => name === 'local_app'),
      render(previous).clusters,
    )
    const targets = routes[0]?.virtual_hosts?.[0]?.routes?.flatMap(({ route }) => route?.cluster ?? [])
    assert.deepEqual([...new Set(targets)], ['local_app__next'])
  })
}

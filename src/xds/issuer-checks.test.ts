/**
 * The issuer policy in the resources of every kind of proxy. test/compat/issuer-policy.test.ts tests its effect on calls.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ProxyConfig, type ProxyIssuerPolicy, resolveEnvoyFeatures, withIssuerPolicy } from '#mesh'
import { EnvoyMessageCodec } from './messages.ts'
import { renderResources } from './pipeline.ts'
import type { ProxyResources } from './resources/kinds.ts'
import { proxyConfigOf, readScenario } from './testing/scenario-fixture.ts'

const messages = await EnvoyMessageCodec.load()
const issuer = (Datacenter: string, generation = 1) => {
  const Subject = `CN=${Datacenter}.${generation}`
  return { Datacenter, Subject, CertPEM: Subject }
}
const ENFORCED: ProxyIssuerPolicy = {
  ...{ Enforced: true, Issuers: [issuer('dc1'), issuer('dc2')] },
  ...{ RevokedSubjects: [], RevokedDatacenters: [] },
}

function render(
  config: ProxyConfig,
  change: Partial<ProxyIssuerPolicy> | null,
  stableListeners = false,
): ProxyResources {
  const withPolicy = withIssuerPolicy(config, change && { ...ENFORCED, ...change })
  const context = {
    envoy: resolveEnvoyFeatures({ version: '1.40.0', tls: 'BoringSSL', stableListeners }),
    messages,
    onProblem: () => assert.fail(),
  }
  return renderResources(withPolicy, context)
}

/** Returns the names of the SDS secrets that verify a mesh identity. */
const verifiersIn = (resource: unknown) =>
  [...JSON.stringify(resource).matchAll(/\]\},"validation_context_sds_secret_config":\{"name":"([^"]*)"/g)].map(
    ([, name]) => name,
  )

const SCENARIOS = [
  ...['api-gateway-http', 'escape-public-listener', 'extension-ext-authz-http', 'failover-datacenters'],
  ...['inbound-permissive-mtls', 'ingress-tcp-failover', 'prepared-query', 'terminating-plain', 'tproxy-destination'],
  ...['tproxy-dialed-directly', 'tproxy-upstream-in-dc2', 'upstream-escape-hatches'],
]

for (const name of SCENARIOS) {
  test(`${name}: only issuers verify a peer, and a change of issuers replaces no listener or cluster`, async () => {
    const config = await proxyConfigOf(readScenario(name))
    const plain = render(config, null)
    assert.deepEqual(render(config, { Enforced: false }), plain)
    const { listeners, clusters, secrets } = render(config, {})
    const used = verifiersIn([listeners, clusters])
    assert.ok(used.length > 0 && used.length === verifiersIn([plain.listeners, plain.clusters]).length)
    for (const secret of used) assert.ok(secret !== 'roots' && secrets.some((each) => each.name === secret), secret)
    for (const cluster of clusters) {
      const [, datacenter] = /\/dc\/(\w+)\/svc\//.exec(JSON.stringify(cluster)) ?? []
      if (datacenter) assert.deepEqual(verifiersIn(cluster), [`issuers:${datacenter}`])
    }
    const later = render(config, { Issuers: [issuer('dc1', 2), issuer('dc2'), issuer('dc9')] })
    assert.deepEqual([later.listeners, later.clusters], [listeners, clusters])
  })
}

test('with lanes, a new datacenter changes the L4 issuer rule only in ECDS', async () => {
  const config = await proxyConfigOf(readScenario('prepared-query'))
  const [before, after] = [render(config, {}, true), render(config, { Issuers: [issuer('dc9')] }, true)]
  assert.deepEqual(after.listeners, before.listeners)
  assert.doesNotMatch(JSON.stringify(after.listeners), /re\.extract/)
  assert.match(JSON.stringify(after.extensionConfigs), /issuer=\(\?:CN=dc9[^"]+\/dc\/\(\?i:dc9\)/)
  assert.doesNotMatch(JSON.stringify(after.extensionConfigs), /CN=dc1/)
})

test('a revoked upstream loses its endpoints, fails every handshake, and drains its listener', async () => {
  const config = await proxyConfigOf(readScenario('mesh-gateway-mode-remote'))
  const before = render(config, {})
  const after = render(config, { Issuers: [issuer('dc1')], RevokedDatacenters: ['dc2'] })
  const endpointsInDc2 = ({ endpoints }: ProxyResources) =>
    endpoints
      .filter(({ cluster_name }) => cluster_name?.includes('.dc2.'))
      .flatMap(({ endpoints = [] }) => endpoints.flatMap(({ lb_endpoints = [] }) => lb_endpoints))
  assert.notDeepEqual(endpointsInDc2(before), [])
  assert.deepEqual(endpointsInDc2(after), [])
  const secret = after.secrets.find(({ name }) => name === 'issuers:dc2')
  assert.deepEqual(secret?.validation_context?.verify_certificate_hash, ['0'.repeat(64)])
  const drained = after.listeners.filter((listener) => JSON.stringify(listener).includes('revoked_datacenters'))
  assert.ok(drained.length > 0)
  for (const { name } of drained) assert.match(name ?? '', /dc=dc2/)
})

test('with lanes, an eviction drains an upstream with other targets only if no local gateway ends its connections', async () => {
  const config = await proxyConfigOf(readScenario('failover-datacenters'))
  assert.ok(config.Kind === 'connect-proxy')
  const listeners = (Gateway: 'local' | 'remote' | 'none', RevokedDatacenters: string[]) => {
    const Clusters = config.Clusters.map((each) => ({
      ...each,
      Targets: each.Targets.map((target) => ({ ...target, Gateway })),
    }))
    return render({ ...config, Clusters }, { RevokedDatacenters }, true).listeners.filter(({ address }) => address)
  }
  assert.deepEqual(listeners('local', ['dc2']), listeners('local', []))
  for (const mode of ['remote', 'none'] as const)
    assert.match(JSON.stringify(listeners(mode, ['dc2'])), /revoked_datacenters/)
})

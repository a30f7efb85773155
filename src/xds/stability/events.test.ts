/**
 * Renders each event of docs/reference/connections.md. An event may change an existing filter chain or a listener-wide
 * field if and only if the CLI and the admission webhook warn of it.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import {
  DRAINING_CHANGES,
  decodeEntryJson,
  findDrainWarnings,
  type ProxyConfig,
  type ProxyIssuerPolicy,
  resolveEnvoyFeatures,
  withIssuerPolicy,
} from '#mesh'
import { ResourceEncoder } from '../delta/encoder.ts'
import { findResourceReferences } from '../delta/references.ts'
import { renderResources } from '../pipeline.ts'
import { CONNECTION_REVOCATION_LISTENER } from '../revocation/health-checks.ts'
import { LaneLedger } from '../revocation/lanes/ledger.ts'
import { DRAINING_EVENTS, type MeshEvent, ROUTINE_EVENTS } from '../testing/events-fixture.ts'
import { proxyConfigOf, readScenario } from '../testing/scenario-fixture.ts'
import { isSwitching } from './chain-history.ts'
import { maxRetainedChains } from './retained-chains.ts'

const encoder = await ResourceEncoder.load()
const onProblem = ({ reason }: { reason: string }) => assert.fail(reason)

/** An Envoy's listeners. Each update sees only their versions, as a server does to which Envoy has just reconnected. */
class Listeners {
  versions = new Map<string, string>()
  readonly lanes = new LaneLedger()
  version = '1.40.0'
  resources: ReturnType<typeof renderResources> | undefined

  /** Applies a config, and returns what Envoy would drain. */
  update(config: ProxyConfig): string[] {
    const envoy = resolveEnvoyFeatures({
      version: this.version,
      tls: 'BoringSSL',
      reports: true,
      stableListeners: true,
    })
    const before = this.resources?.listeners.filter(({ name }) => name !== CONNECTION_REVOCATION_LISTENER) ?? []
    const now = renderResources(config, {
      envoy,
      messages: encoder.messages,
      onProblem,
      lanes: this.lanes,
      listenerVersions: this.versions,
    })
    const encoded = encoder.encode(now, undefined, onProblem).listeners
    this.versions = new Map([...encoded].map(([name, { version }]) => [name, version]))
    this.resources = now
    return before.flatMap(({ filter_chains: chains = [], filter_chain_matcher: _, ...fields }) => {
      const {
        filter_chains: kept = [],
        filter_chain_matcher: __,
        ...next
      } = now.listeners.find(({ name }) => name === fields.name) ?? {}
      if (!isDeepStrictEqual(fields, next)) return [`${fields.name}`]
      const texts = new Set(kept.map((chain) => JSON.stringify(chain)))
      assert.equal(new Set(kept.map(({ name }) => name)).size, kept.length)
      return chains.filter((chain) => !texts.has(JSON.stringify(chain))).map(({ name }) => `${fields.name} ${name}`)
    })
  }
}

const configs = new Map<string, Promise<ProxyConfig>>()

function configOf(name: string, writes: MeshEvent['writes'] = []): Promise<ProxyConfig> {
  const key = JSON.stringify([name, writes])
  const scenario = readScenario(name)
  const more = writes.map((body) => ({ api: 'ID' in body ? 'PUT /v1/agent/service/register' : 'PUT /v1/config', body }))
  if (!configs.has(key)) configs.set(key, proxyConfigOf({ ...scenario, inputs: [...scenario.inputs, ...more] }))
  return configs.get(key)!
}

function warningsOf(scenario: string, { setup = [], writes }: MeshEvent): string[] {
  const earlier = [...readScenario(scenario).inputs.map(({ body }) => body), ...setup]
  const decoded = (body: object | undefined) => body && decodeEntryJson(JSON.stringify(body))
  return writes
    .filter((body) => !('ID' in body))
    .flatMap((body) => {
      const before = earlier.findLast(
        (each) => !('ID' in each) && each['Kind'] === body['Kind'] && each['Name'] === body['Name'],
      )
      return findDrainWarnings(decoded(before), decoded(body))
    })
}

async function play(scenario: string, { setup = [], writes }: MeshEvent) {
  const [before, after] = [await configOf(scenario, setup), await configOf(scenario, [...setup, ...writes])]
  const envoy = new Listeners()
  envoy.update(before)
  return { envoy, before, after, drained: envoy.update(after) }
}

for (const [name, event] of Object.entries(ROUTINE_EVENTS)) {
  test(`${name}: nothing drains`, async () => {
    for (const scenario of event.scenarios) {
      const { envoy, before, after, drained } = await play(scenario, event)
      assert.deepEqual([...drained, ...warningsOf(scenario, event)], [], scenario)
      const { versions } = envoy
      envoy.update(after)
      assert.deepEqual(envoy.versions, versions, 'a reconnect sends no listener')
      assert.deepEqual(
        envoy.update(before).filter((each) => !event.adds?.test(each)),
        [],
        `${scenario}, undone`,
      )
    }
  })
}

for (const [change] of DRAINING_CHANGES) {
  test(`${change}: Envoy drains, and the warning and the manual say so`, async () => {
    const event = DRAINING_EVENTS[change]!
    for (const scenario of event.scenarios) {
      assert.notDeepEqual((await play(scenario, event)).drained, [])
      assert.deepEqual(
        warningsOf(scenario, event).map((each) => each.split(' makes ')[0]),
        [change],
      )
    }
    assert.ok(
      readFileSync(new URL('../../../docs/reference/connections.md', import.meta.url), 'utf8').includes(
        `| ${change} |`,
      ),
    )
  })
}

test('the HTTP inspector runs only on a port with an HTTP destination', async () => {
  const event = ROUTINE_EVENTS['an HTTP destination on the port of a TLS destination']!
  const { envoy, before, after } = await play(event.scenarios[0]!, event)
  const inspectorsOf = (config: ProxyConfig) => {
    envoy.update(config)
    const listener = (wanted: unknown) => envoy.resources?.listeners.find(({ name }) => name === wanted)
    const matcher = JSON.stringify(listener('outbound_listener:127.0.0.1:15001')?.filter_chain_matcher)
    const [, next] = /"443":\{"action":.*?"value":"(.+?)"/.exec(matcher) ?? []
    return listener(next)?.listener_filters?.flatMap(({ name = '' }) => /(\w+)_inspector/.exec(name)?.[1] ?? [])
  }
  assert.deepEqual([before, after].map(inspectorsOf), [['tls'], ['tls', 'http']])
})

const enforced = (members: string[], RevokedDatacenters: string[] = [], generation = 1): ProxyIssuerPolicy => ({
  Enforced: true,
  Issuers: members.map((Datacenter) => ({
    Datacenter,
    Subject: `CN=${Datacenter}.${generation}`,
    CertPEM: `${generation}`,
  })),
  RevokedSubjects: RevokedDatacenters.map((name) => `CN=${name}.1`),
  RevokedDatacenters,
})

test('invitations, a rotation and the eviction of an invited datacenter drain nothing', async () => {
  for (const scenario of ['inbound-http', 'inbound-tcp-intentions', 'terminating-plain', 'ingress-tls']) {
    const config = await configOf(scenario)
    const envoy = new Listeners()
    for (const policy of [
      null,
      enforced(['dc1']),
      enforced(['dc1', 'dc2']),
      enforced(['dc1', 'dc2'], [], 2),
      enforced(['dc1'], ['dc2']),
    ]) {
      const drained = envoy.update(withIssuerPolicy(config, policy))
      assert.deepEqual(drained, [], `${scenario} ${JSON.stringify(policy)}`)
    }
  }
})

test('connections without issuer checks drain if a datacenter that could forge them is evicted, and on Envoy 1.36', async () => {
  const config = await configOf('inbound-http')
  const [envoy, old] = [new Listeners(), Object.assign(new Listeners(), { version: '1.36.4' })]
  for (const each of [envoy, old]) each.update(config)
  assert.match(old.update(withIssuerPolicy(config, enforced(['dc1']))).join(), /public_listener/)
  assert.deepEqual(envoy.update(withIssuerPolicy(config, enforced(['dc1', 'dc2']))), [])
  assert.match(envoy.update(withIssuerPolicy(config, enforced(['dc1'], ['dc2']))).join(), /public_listener\S* 0(?:,|$)/)
})

test('retained chains are limited, and a restriction drains all of them', async () => {
  const config = await configOf('inbound-http')
  const envoy = new Listeners()
  for (let round = 0; round < 40; round++) {
    envoy.update({ ...config, AccessLogs: { ...config.AccessLogs, Enabled: true, TextFormat: `${round}` } })
  }
  const chains = () =>
    envoy.resources?.listeners.find(({ name }) => name?.startsWith('public_listener'))?.filter_chains?.length
  assert.equal(chains(), 1 + maxRetainedChains(1))
  envoy.update(await configOf('extension-ext-authz-grpc'))
  assert.equal(chains(), 1)
})

test('only the update that retains a chain needs another render after its ACK', async () => {
  const { setup, writes } = ROUTINE_EVENTS['a new service']!
  const { envoy, before, after } = await play('inbound-tcp-none', { scenarios: [], setup: setup!, writes })
  const switches = (config: ProxyConfig) => {
    envoy.update({ ...config, AccessLogs: { ...config.AccessLogs, Enabled: true } })
    return isSwitching(envoy.versions.get('outbound_listener:127.0.0.1:15001')!)
  }
  assert.deepEqual([switches(before), switches(after)], [true, false])
})

test('a corrupt version counts as no history', async () => {
  const config = await configOf('inbound-http')
  const envoy = new Listeners()
  envoy.update(config)
  const { versions } = envoy
  envoy.versions = new Map([...versions.keys()].map((name) => [name, 'a~retaining.b.corrupt']))
  envoy.update(config)
  assert.deepEqual(envoy.versions, versions)
})

/** A pod with a name for each prefix. Its explicit upstreams, `db` over TCP and `api` over HTTP, have the first. */
function podNamed(prefixes: readonly string[], ...more: MeshEvent['writes']): Promise<ProxyConfig> {
  const proxy = (name: string, ID: string, fields: object = {}) => ({
    ...{ Kind: 'connect-proxy', ID, Name: `${name}-sidecar-proxy`, Address: '10.1.0.10', Port: 20_000 },
    Proxy: { DestinationServiceName: name, LocalServicePort: 8080, ...fields },
  })
  const [first = '', ...others] = prefixes
  const Upstreams = ['db', 'api'].map((name, at) => ({ DestinationName: first + name, LocalBindPort: 9000 + at }))
  const Config = {
    additional_proxy_ids: others.map((prefix) => `${prefix}second`),
    ...(others.length > 0 && { name_migration: true }),
  }
  return configOf('inbound-tcp-none', [
    ...prefixes.flatMap((prefix) => [
      ...['api', 'pod'].map((name) => ({ Kind: 'service-defaults', Name: prefix + name, Protocol: 'http' })),
      ...['db', 'api'].map((name) => proxy(prefix + name, prefix + name)),
    ]),
    ...others.map((prefix) => proxy(`${prefix}pod`, `${prefix}second`)),
    proxy(`${first}pod`, 'front-sidecar-proxy', { Mode: 'transparent', Upstreams, Config }),
    ...more,
  ])
}

test('no step of a name migration drains, forwards or back, and each retained chain has a route table', async () => {
  const [flat, prepare, switched, qualified] = [[''], ['', 'shop_'], ['shop_', ''], ['shop_']]
  const envoy = new Listeners()
  for (const step of [prepare, switched, prepare, flat, prepare, switched, qualified, switched, qualified]) {
    const config = await podNamed(step)
    assert.deepEqual(envoy.update(config), [], step.join())
    const { versions } = envoy
    envoy.update(config)
    assert.deepEqual(envoy.versions, versions, 'a reconnect sends no listener')
    const { listeners = [], routes = [] } = envoy.resources ?? {}
    const missing = findResourceReferences('listeners', '', listeners).children.filter(
      (table) => !routes.some(({ name }) => name === table),
    )
    assert.deepEqual(missing, [])
  }
})

test('after a name migration, a restriction also drains the chain of the flat name', async () => {
  const envoy = new Listeners()
  for (const step of [['shop_', ''], ['shop_']]) envoy.update(await podNamed(step))
  const drained = envoy.update(await podNamed(['shop_'], ...DRAINING_EVENTS['Changing inbound TLS settings']!.writes))
  assert.deepEqual(drained.map((each) => each.split(' ')[1]).sort(), [
    'local_app_pod_8080_http',
    'local_app_shop_pod_8080_http',
  ])
})

test('outside a migration, an explicit upstream that moves to a namesake drains', async () => {
  for (const [from = '', to = ''] of [
    ['prod_', 'staging_'],
    ['', 'staging_'],
    ['prod_', ''],
  ]) {
    const envoy = new Listeners()
    envoy.update(await podNamed([from]))
    const drained = envoy.update(await podNamed([to])).filter((each) => /:900\d$/.test(each))
    assert.deepEqual(drained.sort(), [`${from}api:127.0.0.1:9001`, `${from}db:127.0.0.1:9000`])
  }
})

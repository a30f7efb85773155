/**
 * Real Envoys evaluate an address table, and close the connection if the lookup fails.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { findFreePorts } from '#local'
import { listenerRulesOf, NO_TRANSPARENT_PROXY } from '#mesh'
import {
  buildEnvoyAddress,
  inlineEndpoints,
  type OutboundConfig,
  PASSTHROUGH_CLUSTER,
  podsClusterName,
  renderAddressTables,
  tableChains,
} from '../../src/xds/testing/address-table-fixture.ts'
import { ENVOY, OLD_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const Address = '127.0.0.1'
const ODD_NAME = `a"'\\)%%CEL(1)% é😀`
const Transparent = listenerRulesOf({ ...NO_TRANSPARENT_PROXY, RoutesPorts: true })
const CONFIG = { Datacenter: 'dc1', TrustDomain: 'test.consul', Transparent } as OutboundConfig
const [otherwise, lookup, proxy] = tableChains(Transparent)[1]?.filters ?? []

const podsOf = (Service: string, Port: number) => ({
  Service,
  PortName: '',
  SidecarPort: 1,
  AddressPorts: [{ Address, Port }],
})
const tableOf = (...Pods: ReturnType<typeof podsOf>[]) => renderAddressTables(CONFIG, { ...Transparent, Pods })[1]

const NEVER_ARRIVES = {
  initial_fetch_timeout: '0.01s',
  api_config_source: { api_type: 'DELTA_GRPC', grpc_services: [{ envoy_grpc: { cluster_name: 'empty' } }] },
}

/** The response that a client gets, and the lookup filter for a listener's port. */
const CASES: Readonly<Record<string, readonly [string, (port: number) => unknown]>> = {
  'a pod': ['mesh', (port) => tableOf(podsOf('db', port))],
  'an unknown address': ['plain', () => tableOf(podsOf('db', 1))],
  'an empty table': ['plain', () => tableOf()],
  'CEL in a name': ['mesh', (port) => tableOf(podsOf(ODD_NAME, port))],
  'more than one expression may hold': [
    'mesh',
    (port) =>
      tableOf(...Array.from({ length: 64 }, (_, at) => podsOf(at + '%'.repeat(999), at + 1)), podsOf('db', port)),
  ],
  'an unknown cluster': ['', (port) => tableOf(podsOf('gone', port))],
  'a CEL error': ['', () => JSON.parse(JSON.stringify(tableOf(podsOf('db', 1))).replace('.address in', '.none in'))],
  'a missing table': [
    '',
    () => ({ ...lookup, config_discovery: { ...lookup?.config_discovery, config_source: NEVER_ARRIVES } }),
  ],
}

for (const [age, binary] of Object.entries({ newest: ENVOY, oldest: OLD_ENVOY })) {
  test(`the ${age} Envoy passes a connection through only after a successful lookup`, async (t) => {
    const bed = new TestBed()
    t.after(() => bed.stop())
    const cases = Object.entries(CASES)
    const [mesh = 0, plain = 0, ...ports] = await findFreePorts(2 + cases.length)
    for (const [response, port] of Object.entries({ mesh, plain })) {
      const server = createServer((socket) => socket.end(response)).listen(port, Address)
      t.after(() => server.close())
      await once(server, 'listening')
    }
    const clusterTo = (Port: number, name: string) => ({
      name,
      load_assignment: inlineEndpoints(name, [{ address: buildEnvoyAddress({ Address, Port }) }]),
    })
    const static_resources = {
      clusters: [
        ...['db', ODD_NAME].map((each) => clusterTo(mesh, podsClusterName(CONFIG, podsOf(each, 0)))),
        clusterTo(plain, PASSTHROUGH_CLUSTER),
        { name: 'empty' },
      ],
      listeners: cases.map(([, [, filterOf]], at) => ({
        address: buildEnvoyAddress({ Address, Port: ports[at]! }),
        filter_chains: [{ filters: [otherwise, filterOf(ports[at]!), proxy] }],
      })),
    }
    const file = join(bed.root, 'bootstrap.json')
    writeFileSync(file, JSON.stringify({ node: { id: 'a', cluster: 'a' }, static_resources }))
    const envoy = bed.programs.start('Envoy', [binary, '-c', file, '--concurrency', '1', '--disable-hot-restart'])
    await eventually('Envoy has started', () => !envoy.running || envoy.output.includes('starting workers'))
    assert.ok(envoy.running, envoy.output.slice(-2_000))
    await eventually('Envoy listens', () => text(connect(ports.at(-1)!, Address)).then(() => true))
    for (const [at, [name, [expected]]] of cases.entries())
      assert.equal(await text(connect(ports[at]!, Address)), expected, name)
  })
}

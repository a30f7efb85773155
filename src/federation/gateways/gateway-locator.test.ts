/**
 * Which gateways are tried for which datacenter, and in which order.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, seededRandom } from '#base'
import { CheckServiceNode, FederationState, HealthCheck, Node, NodeService } from '#codec'
import { type Gateway, GatewayLocator, MAX_PUSHED_GATEWAYS } from './gateway-locator.ts'
import { Reachability } from './reachability.ts'

interface GatewayFacts {
  readonly lan?: string
  readonly wan?: string
  readonly service?: string
  readonly critical?: boolean
  readonly federation?: boolean
}

function split(at: string): { Address: string; Port: number } {
  const [Address = '', port = '0'] = at.split(':')
  return { Address, Port: Number(port) }
}

function gateway({ lan, wan, service, critical, federation = true }: GatewayFacts): CheckServiceNode {
  return CheckServiceNode.of({
    Node: Node.of({ Node: 'n', Address: '10.0.0.1' }),
    Service: NodeService.of({
      Kind: 'mesh-gateway',
      ID: 'gw',
      Service: 'mesh-gateway',
      ...(service ? split(service) : { Port: 8443 }),
      ...(service ? { Address: split(service).Address } : {}),
      Meta: federation ? { 'consul-wan-federation': '1' } : {},
      TaggedAddresses: {
        ...(lan ? { lan: split(lan) } : {}),
        ...(wan ? { wan: split(wan) } : {}),
      },
    }),
    Checks: [HealthCheck.of({ Status: critical ? 'critical' : 'passing' })],
  })
}

const stateOf = (datacenter: string, ...gateways: CheckServiceNode[]) =>
  FederationState.of({ Datacenter: datacenter, MeshGateways: gateways })

function locator(datacenter: string): GatewayLocator {
  const made = new GatewayLocator({
    datacenter,
    primaryDatacenter: 'dc1',
    configured: datacenter === 'dc1' ? [] : [{ host: '198.51.100.9', port: 443 }],
  })
  made.setOwn([gateway({ lan: `10.${datacenter.slice(2)}.0.1:8443` })])
  made.setStates([
    stateOf('dc1', gateway({ lan: '10.1.0.1:8443', wan: '198.51.100.1:443' })),
    stateOf('dc2', gateway({ lan: '10.2.0.1:8443', wan: '198.51.100.2:443' })),
    stateOf('dc3', gateway({ lan: '10.3.0.1:8443', wan: '198.51.100.3:443' })),
  ])
  return made
}

const show = (gateways: readonly Gateway[]) => gateways.map(({ host, port, source }) => `${source} ${host}:${port}`)
const random = () => seededRandom(1)

test('candidates() of the primary for a secondary are its own gateways by LAN address', () => {
  assert.deepEqual(show(locator('dc1').candidates('dc2', random())), ['local 10.1.0.1:8443'])
})

test('candidates() of a secondary for the primary begin with its own gateways and go on with the primary’s', () => {
  assert.deepEqual(show(locator('dc2').candidates('dc1', random())), [
    'local 10.2.0.1:8443',
    'federation-state 198.51.100.1:443',
    'configured 198.51.100.9:443',
  ])
})

test('a gateway of our own that is replaced while the primary cannot be told leads to other datacenters at its new address', () => {
  const secondary = locator('dc2')
  secondary.setOwn([gateway({ lan: '10.2.0.7:8443' })])
  assert.deepEqual(show(secondary.candidates('dc3', random())), ['local 10.2.0.7:8443'])
})

test('candidates() of a secondary for another secondary are its own gateways only', () => {
  assert.deepEqual(show(locator('dc2').candidates('dc3', random())), ['local 10.2.0.1:8443'])
})

test('a fresh secondary dials the configured gateways', () => {
  const fresh = new GatewayLocator({
    datacenter: 'dc2',
    primaryDatacenter: 'dc1',
    configured: [{ host: 'gw.example', port: 443 }],
  })
  assert.deepEqual(show(fresh.candidates('dc1', random())), ['configured gw.example:443'])
  assert.deepEqual(show(fresh.candidates('dc3', random())), [])
})

test('a secondary whose replication failed three times dials the primary’s gateways first, until a success', () => {
  const secondary = locator('dc2')
  secondary.replicationFailed()
  secondary.replicationFailed()
  assert.equal(show(secondary.candidates('dc1', random()))[0], 'local 10.2.0.1:8443')
  secondary.replicationFailed()
  assert.match(show(secondary.candidates('dc1', random()))[0] ?? '', /^(federation-state|configured) /)
  assert.equal(show(secondary.candidates('dc1', random())).at(-1), 'local 10.2.0.1:8443')
  secondary.replicationSucceeded()
  assert.equal(show(secondary.candidates('dc1', random()))[0], 'local 10.2.0.1:8443')
})

test('a gateway that the primary pushed is tried before what replication knew', () => {
  const secondary = locator('dc2')
  secondary.setPushed([gateway({ wan: '203.0.113.7:443' })])
  assert.deepEqual(show(secondary.of('dc1')), [
    'pushed 203.0.113.7:443',
    'federation-state 198.51.100.1:443',
    'configured 198.51.100.9:443',
  ])
})

test('false addresses, however many are pushed, never displace a way that works, nor keep the configured one from its turn', () => {
  const secondary = new GatewayLocator({
    datacenter: 'dc2',
    primaryDatacenter: 'dc1',
    configured: [{ host: '198.51.100.9', port: 443 }],
  })
  const told = Array.from({ length: 20_000 }, (_, i) =>
    gateway({ wan: `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}:1` }),
  )
  secondary.setPushed(told)
  assert.equal(secondary.of('dc1').length, MAX_PUSHED_GATEWAYS + 1)
  const reachability = new Reachability(new ManualClock())
  const first = (count: number) =>
    show(secondary.candidates('dc1', random(), (at) => reachability.route('dc1', at))).slice(0, count)
  assert.ok(first(2).includes('configured 198.51.100.9:443'))
  reachability.gatewaySucceeded('dc1', '198.51.100.9:443')
  assert.deepEqual(first(1), ['configured 198.51.100.9:443'])
  secondary.setPushed(told.slice(100))
  assert.deepEqual(first(1), ['configured 198.51.100.9:443'])
  const refused = new Error('closed during the TLS handshake')
  reachability.gatewayFailed('dc1', '198.51.100.9:443', refused)
  assert.match(first(1)[0] ?? '', /^pushed /)
})

test('gateways with a critical check or without the federation mark are not used', () => {
  const made = new GatewayLocator({ datacenter: 'dc1', primaryDatacenter: 'dc1', configured: [] })
  made.setOwn([gateway({ lan: '10.1.0.1:1', critical: true }), gateway({ lan: '10.1.0.2:2', federation: false })])
  assert.deepEqual(made.candidates('dc2', random()), [])
})

test('an address falls back from the tag to the service and to the node', () => {
  const made = new GatewayLocator({ datacenter: 'dc1', primaryDatacenter: 'dc1', configured: [] })
  made.setOwn([gateway({ service: '10.1.0.5:9000' }), gateway({})])
  assert.deepEqual(new Set(show(made.local())), new Set(['local 10.1.0.5:9000', 'local 10.0.0.1:8443']))
})

test('setConfigured() replaces the gateways that the configuration named, and nothing else', () => {
  const configured = [{ host: '192.0.2.1', port: 443 }]
  const locator = new GatewayLocator({ datacenter: 'dc2', primaryDatacenter: 'dc1', configured })
  locator.setConfigured([{ host: '192.0.2.2', port: 8443 }])
  assert.deepEqual(locator.of('dc1'), [{ host: '192.0.2.2', port: 8443, source: 'configured' }])
})

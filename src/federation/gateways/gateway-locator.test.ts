/**
 * Tests which mesh gateways are tried for each datacenter, and in which order.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, seededRandom } from '#base'
import { CheckServiceNode, FederationState, HealthCheck, Node, NodeService } from '#codec'
import { tunnelMeta } from '#mesh'
import { GatewayLocator, MAX_GATEWAY_ADDRESSES_PER_PUSH, type MeshGatewayAddress } from './gateway-locator.ts'
import { ReachabilityTracker } from './reachability.ts'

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

const show = (gateways: readonly MeshGatewayAddress[]) =>
  gateways.map(({ host, port, source }) => `${source} ${host}:${port}`)
const random = () => seededRandom(1)

test('candidates() from the primary to a secondary are the local gateways, by LAN address', () => {
  assert.deepEqual(show(locator('dc1').candidates('dc2', random())), ['local 10.1.0.1:8443'])
})

test('candidates() from a secondary to the primary are the local gateways, then the primary’s', () => {
  assert.deepEqual(show(locator('dc2').candidates('dc1', random())), [
    'local 10.2.0.1:8443',
    'federation-state 198.51.100.1:443',
    'configured 198.51.100.9:443',
  ])
})

test('a local gateway that is replaced while the primary is unreachable is dialed at its new address', () => {
  const secondary = locator('dc2')
  secondary.setOwn([gateway({ lan: '10.2.0.7:8443' })])
  assert.deepEqual(show(secondary.candidates('dc3', random())), ['local 10.2.0.7:8443'])
})

test('candidates() between secondaries are only the local gateways', () => {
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

test('a gateway that the primary pushed is tried before replicated gateways', () => {
  const secondary = locator('dc2')
  secondary.setPushed([gateway({ wan: '203.0.113.7:443' })])
  assert.deepEqual(show(secondary.of('dc1')), [
    'pushed 203.0.113.7:443',
    'federation-state 198.51.100.1:443',
    'configured 198.51.100.9:443',
  ])
})

test('any number of bogus pushed addresses never displaces a working gateway or starves the configured one', () => {
  const secondary = new GatewayLocator({
    datacenter: 'dc2',
    primaryDatacenter: 'dc1',
    configured: [{ host: '198.51.100.9', port: 443 }],
  })
  const told = Array.from({ length: 20_000 }, (_, i) =>
    gateway({ wan: `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}:1` }),
  )
  secondary.setPushed(told)
  assert.equal(secondary.of('dc1').length, MAX_GATEWAY_ADDRESSES_PER_PUSH + 1)
  const reachability = new ReachabilityTracker(new ManualClock())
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

test('gateways with a critical check or without the WAN federation service meta are not used', () => {
  const made = new GatewayLocator({ datacenter: 'dc1', primaryDatacenter: 'dc1', configured: [] })
  made.setOwn([gateway({ lan: '10.1.0.1:1', critical: true }), gateway({ lan: '10.1.0.2:2', federation: false })])
  assert.deepEqual(made.candidates('dc2', random()), [])
})

test('an address falls back from the tagged address to the service address, then to the node address', () => {
  const made = new GatewayLocator({ datacenter: 'dc1', primaryDatacenter: 'dc1', configured: [] })
  made.setOwn([gateway({ service: '10.1.0.5:9000' }), gateway({})])
  assert.deepEqual(new Set(show(made.local())), new Set(['local 10.1.0.5:9000', 'local 10.0.0.1:8443']))
})

test('setConfigured() replaces only the configured gateways', () => {
  const configured = [{ host: '192.0.2.1', port: 443 }]
  const locator = new GatewayLocator({ datacenter: 'dc2', primaryDatacenter: 'dc1', configured })
  locator.setConfigured([{ host: '192.0.2.2', port: 8443 }])
  assert.deepEqual(locator.of('dc1'), [{ host: '192.0.2.2', port: 8443, source: 'configured' }])
})

test('an outbound gateway is dialed only from its own datacenter', () => {
  const { Service, ...others } = gateway({ lan: '10.0.0.2:443', wan: '198.51.100.2:443' })
  const outbound = { ...others, Service: { ...Service!, Meta: { ...Service?.Meta, ...tunnelMeta('outbound') } } }
  const gateways = locator('dc2')
  gateways.setStates([stateOf('dc3', outbound)])
  gateways.setOwn([outbound])
  assert.deepEqual(gateways.of('dc3'), [])
  assert.deepEqual(gateways.candidates('dc3', seededRandom(1)), [{ host: '10.0.0.2', port: 443, source: 'local' }])
})

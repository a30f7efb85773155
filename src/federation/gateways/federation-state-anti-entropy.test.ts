/**
 * Tests publishing the federation state to the primary: once per change, with retries until it succeeds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, seededRandom, silentLogger, sleep, systemClock } from '#base'
import { CheckServiceNode, ConnectProxyConfig, FederationState, Node, NodeService, ServiceResolver } from '#codec'
import { INSTANCE_ROUTING_META, routesToInstances } from '#mesh'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { eventually } from '../../../test/support/eventually.ts'
import { FederationStateAntiEntropy, GATEWAY_RECONFIGURATION_MS } from './federation-states.ts'

async function openState() {
  const engine = await openMemoryStore()
  const state = await State.open({
    engine,
    clock: systemClock,
    log: silentLogger,
    metrics: new Metrics(),
    datacenter: 'dc2',
  })
  return {
    state,
    close: async () => {
      await state.close()
      await engine.close()
    },
  }
}

function registerGateway(state: State, port: number) {
  return state.write((tx) => {
    tx.putNode(Node.of({ Node: 's2', Address: '127.0.0.1', Datacenter: 'dc2' }))
    tx.putService(
      's2',
      NodeService.of({
        Kind: 'mesh-gateway',
        ID: 'gw',
        Service: 'mesh-gateway',
        Port: port,
        Meta: INSTANCE_ROUTING_META,
      }),
    )
  })
}

function registerSidecar(state: State, DestinationServiceName: string) {
  const service = { Kind: 'connect-proxy', ID: 'p', Service: 'p', Port: 21_000 }
  const sidecar = ConnectProxyConfig.of({ DestinationServiceName })
  return state.write((tx) => tx.putService('s2', NodeService.of({ ...service, Proxy: sidecar })))
}

test('anti-entropy publishes each change to the local gateways exactly once', async () => {
  const { state, close } = await openState()
  const told: FederationState[] = []
  const antiEntropy = new FederationStateAntiEntropy('dc2', {
    metrics: new Metrics(),
    state,
    clock: systemClock,
    random: seededRandom(1),
    log: silentLogger,
    servers: () => [],
    apply: async ({ State: told_ }) => {
      if (!told_) return
      told.push(told_)
      // The primary's record comes back by replication.
      await state.write((tx) => tx.putFederationState({ ...told_, PrimaryModifyIndex: 40 + told.length }))
    },
  })
  antiEntropy.start()
  await eventually('the state is published', () => told.length === 1)
  assert.equal(told[0]?.MeshGateways, null)
  await registerGateway(state, 8443)
  await eventually('the gateway is published', () => told.length === 2)
  assert.deepEqual(
    told[1]?.MeshGateways?.map((entry) => entry.Service?.Port),
    [8443],
  )
  await registerGateway(state, 9443)
  await eventually('its new port is published', () => told.length === 3)
  await state.write((tx) => tx.putNode(Node.of({ Node: 'other', Address: '127.0.0.2', Datacenter: 'dc2' })))
  await sleep(systemClock, 100)
  assert.equal(told.length, 3)
  antiEntropy.stop()
  await close()
})

test('anti-entropy retries after a failure, immediately when the primary is back', async () => {
  const { state, close } = await openState()
  let attempts = 0
  const antiEntropy = new FederationStateAntiEntropy('dc2', {
    metrics: new Metrics(),
    state,
    clock: systemClock,
    random: seededRandom(1),
    log: silentLogger,
    servers: () => [],
    apply: async () => {
      attempts++
      if (attempts < 3) throw new Error('Remote DC has no server currently reachable')
    },
  })
  antiEntropy.start()
  await eventually('the first attempt', () => attempts === 1)
  antiEntropy.wake()
  await eventually('the first retry', () => attempts === 2)
  antiEntropy.wake()
  await eventually('the second retry', () => attempts === 3)
  antiEntropy.stop()
  await close()
})

test('the state is published only once to a primary that drops its extensions', async () => {
  const { state, close } = await openState()
  await registerGateway(state, 8443)
  await registerSidecar(state, 'web')
  let told = 0
  const antiEntropy = new FederationStateAntiEntropy('dc2', {
    metrics: new Metrics(),
    state,
    clock: systemClock,
    random: seededRandom(1),
    log: silentLogger,
    servers: () => [],
    apply: async ({ State: given }) => {
      told++
      if (given)
        await state.write((tx) => tx.putFederationState({ ...given, GatewayRoutes: null, PrimaryModifyIndex: told }))
    },
  })
  antiEntropy.start()
  await eventually('the state is published', () => told === 1)
  await sleep(systemClock, 150)
  assert.equal(told, 1)
  antiEntropy.stop()
  await close()
})

test('subsets are published after a delay, and so is instance routing for gateways that ran without it', async () => {
  const { state, close } = await openState()
  await registerGateway(state, 8443)
  const Subsets = { v1: { Filter: '', OnlyPassing: false } }
  await state.write((tx) => tx.putConfigEntry(ServiceResolver.of({ Name: 'web', Subsets })))
  const running = FederationState.of({ Datacenter: 'dc2', MeshGateways: [CheckServiceNode.of()] })
  await state.write((tx) => tx.putFederationState(running))
  const clock = new ManualClock()
  const sinceMs = clock.nowMs()
  const antiEntropy = new FederationStateAntiEntropy('dc2', {
    metrics: new Metrics(),
    state,
    clock,
    random: seededRandom(1),
    log: silentLogger,
    servers: () => [],
    apply: async ({ State: given }) => void (await state.write((tx) => tx.putFederationState(given!))),
  })
  const published = (what: string, holds: (stored: FederationState) => boolean) =>
    eventually(what, () => {
      clock.advance(GATEWAY_RECONFIGURATION_MS / 10)
      const stored = state.read((tx) => tx.federationStates.get('dc2')).value
      return stored !== undefined && holds(stored)
    })
  antiEntropy.start()
  await eventually('the first state has no subsets', () => {
    const routes = state.read((tx) => tx.federationStates.get('dc2')).value?.GatewayRoutes
    return Boolean(routes && !routes.Subsets?.length)
  })
  assert.ok(!routesToInstances(state.read((tx) => tx.federationStates.get('dc2')).value?.MeshGateways ?? []))
  await published('the subset', ({ GatewayRoutes }) => GatewayRoutes?.Subsets?.join() === 'v1.web')
  const proxy = ConnectProxyConfig.of({ DestinationServiceName: 'new', Config: { earlier_identities: ['old'] } })
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'pods', Address: '10.0.0.9' }))
    tx.putService(
      'pods',
      NodeService.of({ Kind: 'connect-proxy', ID: 'p', Service: 'p', Meta: { 'k8s-namespace': 'a' }, Proxy: proxy }),
    )
  })
  await published('the rename', ({ RenamedCallers }) => RenamedCallers?.join() === 'new old')
  await published('the support', ({ MeshGateways }) => routesToInstances(MeshGateways ?? []))
  assert.ok(clock.nowMs() - sinceMs >= GATEWAY_RECONFIGURATION_MS)
  antiEntropy.stop()
  await close()
})

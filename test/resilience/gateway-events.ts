/**
 * The event that keeps the connections between the clusters open through an upgrade and a rollout of the mesh gateways.
 * Callers in `dc1` use the mode `local`, and those in `dc2` the mode `remote`.
 */
import assert from 'node:assert/strict'
import type { Federation } from './federation.ts'
import { CONTEXTS, type Context, proxyDefaults } from './manifests.ts'
import type { MeshEvent, Step } from './mesh-event.ts'

const REMOTE = proxyDefaults({ meshGateway: { mode: 'remote' } })
/** The grace period of a gateway that does not wait. */
const DRAIN_TIMEOUT = '60s'

const gatewaysOf = ({ pods }: Federation) => pods.filter(({ role }) => role === 'mesh-gateway')

const keepingGateways =
  (step: Step): Step =>
  async (federation, ...rest) => {
    const before = gatewaysOf(federation)
    await step(federation, ...rest)
    await federation.settle()
    assert.deepEqual(gatewaysOf(federation), before)
  }

const rollOut: Step = (federation) => {
  for (const context of CONTEXTS)
    federation.kubectl(context, 'rollout restart deployment/consul-mesh-gateway --namespace consul')
}

/** Evicts no other pods, because the short form has no other node for them. */
const drainWaitingGateways =
  (context: Context): Step =>
  (federation) => {
    const waiting = gatewaysOf(federation).filter((pod) => pod.context === context && pod.isWaiting)
    assert.notDeepEqual(waiting, [], `no gateway of ${context} waits`)
    for (const { name, node = '' } of waiting) {
      const selector = `component=mesh-gateway,pod-template-hash=${name.split('-').at(-2)}`
      federation.drain(context, node, `--pod-selector ${selector} --timeout ${DRAIN_TIMEOUT}`)
    }
  }

/** @param upgrade - changes Hanse's image in both clusters */
export const gatewayUpgrade = (upgrade: Step): MeshEvent => ({
  title: 'In both gateway modes, Hanse is upgraded, the mesh gateways are replaced, and the old ones are drained',
  setUp: (federation) => federation.apply('dc2', REMOTE),
  steps: [
    keepingGateways(upgrade),
    rollOut,
    (_federation, _random, checkDeny) => checkDeny(),
    drainWaitingGateways('dc2'),
    drainWaitingGateways('dc1'),
  ],
  tearDown: (federation) => federation.delete('dc2', REMOTE),
  bypassesOwnGateways: 'dc2',
})

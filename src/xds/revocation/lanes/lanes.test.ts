/**
 * Tests the resources of a proxy with lanes. test/compat/envoy-lanes.test.ts tests their effect on connections.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveEnvoyFeatures, type SidecarConfig } from '#mesh'
import { EnvoyMessageCodec } from '../../messages.ts'
import { renderResources } from '../../pipeline.ts'
import { proxyConfigOf, readScenario } from '../../testing/scenario-fixture.ts'
import { QUEUE_DELAY_MS, withHeldCheck } from './held-checks.ts'
import { ROUNDS_MS } from './lane.ts'

const messages = await EnvoyMessageCodec.load()
/** It cannot hold health checks, so its lanes poll at their intervals. */
const envoy = resolveEnvoyFeatures({
  version: '1.40.0',
  tls: 'BoringSSL',
  stableListeners: true,
  lacksHoldFilters: true,
})

async function lanesOf(change: Partial<SidecarConfig>) {
  const config = await proxyConfigOf(readScenario('inbound-http'))
  assert.ok(config.Kind === 'connect-proxy')
  const [own] = config.Services
  const Services = [{ ...own, Public: { ...own.Public, Rules: [], DefaultAllow: true } }] as const
  const { clusters } = renderResources(
    { ...config, Services, ...change },
    { envoy, messages, onProblem: () => assert.fail() },
  )
  return clusters.filter(({ name }) => name?.startsWith('lane:'))
}

test('an escape-hatch cluster gets its connections directly from the public listener', async () => {
  const envoy_local_cluster_json = JSON.stringify({ name: 'local_app', type: 'ORIGINAL_DST' })
  assert.notDeepEqual(await lanesOf({}), [])
  assert.deepEqual(await lanesOf({ Config: { envoy_local_cluster_json } }), [])
})

test('a mesh with many namespaces costs a sidecar fewer than 70 health checks a second', async () => {
  const Sources = Array.from({ length: 100 }, (_, index) => `team${index}_*`)
  const lanes = await lanesOf({ KnownCallers: [{ Datacenter: 'dc1', Sources }] })
  const rates = lanes.map(({ health_checks }) => 1 / Number.parseFloat(String(health_checks?.[0]?.interval)))
  assert.ok(lanes.length > 60 && rates.reduce((sum, rate) => sum + rate) < 70, String(rates))
})

test('a lane whose check is released only by the route table has two more checks in its last failing round', () => {
  const intervalMs = 1_000 * Number.parseFloat(String(withHeldCheck({}).health_checks?.[0]?.interval))
  const endMs = ROUNDS_MS.reduce((sum, each) => sum + each)
  const lastRoundStartMs = endMs - ROUNDS_MS.at(-1)!
  assert.equal(ROUNDS_MS.length % 2, 1, 'the last round fails')
  assert.ok(Math.max(QUEUE_DELAY_MS, lastRoundStartMs) + 2 * intervalMs < endMs)
})

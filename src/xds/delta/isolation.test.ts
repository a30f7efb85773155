/**
 * Tests fault isolation in a shared inbound listener, with a slow Envoy that NACKs every filter chain named `bad`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tcpProxyFilter } from '../resources/http-manager.ts'
import type { Listener } from '../resources/kinds.ts'
import { buildEnvoyAddress } from '../resources/values.ts'
import { DeltaStream } from './delta-stream.ts'
import { ResourceEncoder } from './encoder.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import { NACK_FAULT_ISOLATION_TIMEOUT_MS } from './fallbacks.ts'
import { buildValidationProbeListener, VALIDATION_PROBE_LISTENER_NAME } from './resource-parts.ts'

const ROUND_TRIP_MS = 20
const REQUEST = { kind: 'listeners', subscribe: [], unsubscribe: [], initialVersions: {} } as const

/** @param initialVersions - the listeners that Envoy has from an earlier stream */
async function slowEnvoy(initialVersions: Record<string, string> = {}) {
  const encoder = await ResourceEncoder.load()
  const stream = new DeltaStream()
  stream.request({ ...REQUEST, initialVersions, responseNonce: '', errorDetail: undefined })
  let nowMs = 0
  let probes = 0
  /** Sends a listener with these chains. @returns each version that Envoy has ACKed, and when */
  const tell = (names: readonly string[], rejectedInProbes = 'bad') => {
    const listener: Listener = {
      ...{
        name: 'gateway',
        address: buildEnvoyAddress({ Address: '127.0.0.1', Port: 1 }),
        traffic_direction: 'INBOUND',
      },
      filter_chains: names.map((name, at) => ({
        filter_chain_match: { server_names: [`service-${at}`] },
        filters: [tcpProxyFilter('upstream', name, { cluster: 'any' })],
      })),
    }
    const all = { secrets: [], clusters: [], endpoints: [], listeners: [listener], routes: [] }
    stream.update(encoder.encode(all, undefined, assert.ifError), undefined, FAIL_CLOSED_POLICY, encoder)
    const startMs = nowMs
    const acked: { readonly afterMs: number; readonly chains: readonly unknown[] }[] = []
    for (let [response] = stream.next(nowMs); response; [response] = stream.next(nowMs)) {
      const [resource] = response.resources
      const decoded: Listener = resource ? encoder.decode('listeners', resource) : {}
      const chains = (decoded.filter_chains ?? []).map(
        ({ filters }) => filters?.[0]?.typed_config?.['stat_prefix'] ?? 'closed',
      )
      const isRejected =
        chains.includes('bad') ||
        (resource?.name === VALIDATION_PROBE_LISTENER_NAME && chains.includes(rejectedInProbes))
      const refusal = isRejected ? 'bad' : undefined
      if (resource?.name === VALIDATION_PROBE_LISTENER_NAME) probes++
      else if (resource && !refusal) acked.push({ afterMs: nowMs - startMs, chains })
      nowMs += ROUND_TRIP_MS
      stream.request({ ...REQUEST, responseNonce: response.nonce, errorDetail: refusal })
    }
    return acked
  }
  return { stream, tell, probes: () => probes }
}

const many = (name: string): string[] => Array(100).fill(name)

test('many faults are isolated with few probes, and stale intentions do not stay in effect meanwhile', async () => {
  const { stream, tell, probes } = await slowEnvoy()
  tell([...many('good'), 'allows', 'unchanged'])
  const acked = tell([...many('bad'), 'denies', 'unchanged'])
  assert.deepEqual(
    acked.map(({ chains }) => chains),
    [
      [...many('closed'), 'closed', 'unchanged'],
      [...many('closed'), 'denies', 'unchanged'],
    ],
  )
  assert.ok(acked[0]!.afterMs < 2 * NACK_FAULT_ISOLATION_TIMEOUT_MS)
  assert.ok(probes() < 600, `${probes()} probes`)
  assert.equal(stream.nacks.length, 100)
})

test('fault isolation after a reconnect closes no healthy chain', async () => {
  const { tell } = await slowEnvoy({ gateway: 'earlier' })
  assert.deepEqual(
    tell([...many('bad'), 'healthy']).map(({ chains }) => chains.at(-1)),
    ['healthy'],
  )
})

test("an unchanged chain stays open though another chain's file is gone", async () => {
  const { tell } = await slowEnvoy()
  tell([...many('good'), 'file', 'unchanged'])
  assert.deepEqual(
    tell([...many('bad'), 'file', 'unchanged'], 'file').map(({ chains }) => chains.at(-1)),
    ['unchanged', 'unchanged'],
  )
})

test('the probe for an internal listener is not internal, because Envoy rejects that together with an address', () => {
  const probe = buildValidationProbeListener('listeners', { name: 'lanes', internal_listener: {} })
  assert.deepEqual(['address' in probe, 'internal_listener' in probe], [true, false])
})

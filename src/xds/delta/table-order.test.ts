/**
 * Tests when a delta xDS stream sends address tables, and when it counts them as applied.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ResourceKind } from '../resources/kinds.ts'
import { DeltaStream } from './delta-stream.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import { NO_REFERENCES } from './references.ts'
import type { DeltaRequest, EncodedResource, EncodedResources } from './types.ts'
import { CDS_ACK_WAIT_MS, CLUSTER_WARMING_TIMEOUT_MS } from './update-holds.ts'

const TABLE = 'addresses~0'

const named = (names: readonly string[], more: Partial<EncodedResource> = {}) =>
  new Map(names.map((name) => [name, { name, version: '1', bytes: new Uint8Array(), ...NO_REFERENCES, ...more }]))

const BASE: EncodedResources = {
  ...{ secrets: named([]), clusters: named(['app']), endpoints: named([]), routes: named([]) },
  listeners: named(['out'], { extensionConfigs: [TABLE] }),
  extensionConfigs: named([TABLE]),
}

function open() {
  const stream = new DeltaStream()
  stream.update(BASE)
  const empty = { subscribe: [], unsubscribe: [], initialVersions: {}, responseNonce: '', errorDetail: undefined }
  const request = (kind: ResourceKind, more: Partial<DeltaRequest> = {}) => stream.request({ kind, ...empty, ...more })
  /** Returns the types of the next responses, and ACKs all but the withheld one. */
  const take = (nowMs = 0, withheld?: ResourceKind) =>
    stream.next(nowMs).map(({ kind, nonce }) => {
      if (kind !== withheld) request(kind, { responseNonce: nonce })
      return kind
    })
  request('clusters', { initialVersions: { app: '1' } })
  request('endpoints')
  take()
  return { stream, request, take }
}

test('a proxy is not current before it has requested and ACKed its tables', () => {
  const { stream, request, take } = open()
  request('listeners')
  assert.deepEqual([take(), stream.hasEnforcingChildren()], [['listeners'], false])
  request('extensionConfigs', { subscribe: [TABLE] })
  assert.deepEqual([take(), take(), stream.hasEnforcingChildren()], [['extensionConfigs'], [], true])
  const changed = { ...BASE, extensionConfigs: named([TABLE], { version: '2' }) }
  assert.equal(stream.replaceEndpoints(changed, FAIL_CLOSED_POLICY, 0)?.length, 1)
  assert.equal(stream.replaceEndpoints(changed, FAIL_CLOSED_POLICY, 0), undefined)
})

test('after a reconnect, a listener with retained chains follows the tables that Envoy has yet to report', () => {
  const [stale, tableless, plain] = [open(), open(), open()]
  for (const { request, take } of [stale, tableless]) {
    request('listeners', { initialVersions: { out: '0~retaining.a' } })
    assert.deepEqual(take(), [])
  }
  stale.request('extensionConfigs', { subscribe: [TABLE], initialVersions: { [TABLE]: '0' } })
  assert.deepEqual([stale.take(), stale.take()], [['extensionConfigs'], ['listeners']])
  assert.deepEqual(tableless.take(CDS_ACK_WAIT_MS), ['listeners'])
  plain.request('listeners', { initialVersions: { out: '0' } })
  assert.deepEqual(plain.take(), ['listeners'])
})

test('a table waits briefly for each new pod cluster, and longer for one that carries passthrough', () => {
  const { stream, request, take } = open()
  request('extensionConfigs', { subscribe: [TABLE] })
  take()
  let [nowMs, clusters] = [0, ['app']]
  for (const [version, waitMs] of [
    ['pods_1~a', CDS_ACK_WAIT_MS],
    ['pods_1~b', CDS_ACK_WAIT_MS],
    ['named_destinations', CLUSTER_WARMING_TIMEOUT_MS],
  ] as const) {
    clusters = [...clusters, version]
    stream.update({ ...BASE, clusters: named(clusters), extensionConfigs: named([TABLE], { version, clusters }) })
    assert.deepEqual(take(nowMs, 'clusters'), ['clusters'])
    nowMs += waitMs
    assert.deepEqual([take(nowMs - 1), take(nowMs)], [[], ['extensionConfigs']])
  }
})

test('the tables of retained chains do not keep endpoints from their short path', () => {
  const { stream, request, take } = open()
  const earlier = { ...BASE, listeners: named(['out']), extensionConfigs: named([]) }
  stream.update(earlier)
  request('listeners', { initialVersions: { out: '1' } })
  request('extensionConfigs', { subscribe: [TABLE], initialVersions: { [TABLE]: '1' } })
  while (take().length > 0);
  assert.deepEqual(stream.replaceEndpoints(earlier, FAIL_CLOSED_POLICY, 0), [])
})

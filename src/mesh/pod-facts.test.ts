/**
 * Tests the stored form of a pod's facts, and how invalid values are read.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type PodFacts, podConfigOf, podFactsIn } from './pod-facts.ts'

type Row = readonly [Partial<PodFacts>, Readonly<Record<string, unknown>>]
const UNSET = podFactsIn(null)

test('each fact is written and read as 0.3.0 stores it', () => {
  const rows: readonly Row[] = [
    [{ isFixedIdentity: true }, { fixed_identity: true }],
    [{ identityScope: 'account' }, { identity_scope: 'account' }],
    [{ identityScope: 'service' }, { identity_scope: 'service' }],
    [{ sharesIntentions: true }, { shared_intentions: true }],
    [{ isHeadless: true }, { headless_service: true }],
    [{ isStandby: true }, { standby: true }],
    [{ isTerminating: true }, { pod_terminating: true }],
    [{ waitsForConnections: true }, { gateway_waits: true }],
    [{ isMigrating: true }, { name_migration: true }],
    [{ bypassesOwnService: true }, { bypass_own_service: true }],
    [{ additionalProxyIds: ['a'] }, { additional_proxy_ids: ['a'] }],
    [{ additionalProxyIds: [] }, { additional_proxy_ids: [] }],
    [{ earlierIdentities: ['a'] }, { earlier_identities: ['a'] }],
    [{ earlierDestinations: ['a'] }, { earlier_destinations: ['a'] }],
    [{ excludedPorts: [80, 443] }, { excluded_inbound_ports: '80,443' }],
    [{ keepHttpVersionPorts: [80] }, { keep_http_version_ports: [80] }],
    [{ fallbackAddress: '10.0.0.1' }, { local_fallback_address: '10.0.0.1' }],
    [{ isStandby: false, excludedPorts: [], earlierDestinations: [], additionalProxyIds: undefined }, {}],
  ]
  for (const [facts, stored] of rows) {
    assert.deepEqual(podConfigOf(facts), stored)
    assert.deepEqual(podFactsIn(stored), { ...UNSET, ...facts })
  }
  assert.deepEqual(new Set(rows.flatMap(([facts]) => Object.keys(facts))), new Set(Object.keys(UNSET)))
})

test('podFactsIn() skips invalid values', () => {
  const names = Array.from({ length: 20 }, (_, at) => `name-${at}`)
  const rows: readonly Row[] = [
    [{}, { fixed_identity: 'true', standby: 1, local_fallback_address: 1 }],
    [{}, { earlier_identities: 'a', excluded_inbound_ports: [80], keep_http_version_ports: ['80'] }],
    [{ identityScope: 'service' }, { identity_scope: 'cluster' }],
    [{ additionalProxyIds: [] }, { additional_proxy_ids: 'a' }],
    [{ additionalProxyIds: ['a'] }, { additional_proxy_ids: ['a', 1, 'a'] }],
    [{ excludedPorts: [80] }, { excluded_inbound_ports: '80, 81,082,,http' }],
    [{ earlierDestinations: names.slice(0, 16) }, { earlier_destinations: names }],
  ]
  for (const [facts, stored] of rows) assert.deepEqual(podFactsIn(stored), { ...UNSET, ...facts })
})

test('podFactsIn() parses an object once', () => {
  const config = { standby: true }
  assert.equal(podFactsIn(config), podFactsIn(config))
})

test('podConfigOf() keeps the order of the facts', () => {
  assert.deepEqual(Object.keys(podConfigOf({ isStandby: true, isHeadless: true })), ['standby', 'headless_service'])
})

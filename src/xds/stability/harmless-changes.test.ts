/**
 * The changes that remove identity headers keep the connections that are open during an upgrade.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PLAINTEXT_STAT_PREFIX } from '../plaintext.ts'
import { httpConnectionManager, luaFilter, tcpProxyFilter } from '../resources/http-manager.ts'
import { PERMISSIVE_STAT_PREFIX } from '../resources/inbound/inbound.ts'
import type { Filter } from '../resources/kinds.ts'
import { originalDstOverride } from '../resources/values.ts'
import { isHarmlessChange } from './harmless-changes.ts'

const SCOPE = { isOutbound: false, keepsUnchecked: false, inheritsRoutes: false }
const isHarmless = (earlier: readonly Filter[], current: readonly Filter[]) =>
  isHarmlessChange({ filters: earlier }, { filters: current }, SCOPE)
const relay = (statPrefix: string, cluster = 'app') => tcpProxyFilter('application', statPrefix, { cluster })
const parser = (statPrefix: string, request_headers_to_remove: readonly string[] = []) =>
  httpConnectionManager('application', { statPrefix, protocol: 'http', routes: { request_headers_to_remove } })

test('plaintext connections stay when their port begins to parse requests, but not when it gets another filter', () => {
  const [permissive, audited] = [relay(PERMISSIVE_STAT_PREFIX), relay(PLAINTEXT_STAT_PREFIX)]
  assert.ok(isHarmless([permissive], [parser(PERMISSIVE_STAT_PREFIX)]))
  assert.ok(isHarmless([audited], [originalDstOverride('address'), relay(PLAINTEXT_STAT_PREFIX, 'internal')]))
  assert.ok(!isHarmless([permissive], [luaFilter(''), parser(PERMISSIVE_STAT_PREFIX)]))
  assert.ok(!isHarmless([relay('public_listener')], [parser('public_listener')]))
})

test('connections stay when their routes begin to remove an identity header, but not for any other header', () => {
  assert.ok(isHarmless([parser('exposed')], [parser('exposed', ['x-envoy-external-address'])]))
  assert.ok(!isHarmless([parser('exposed')], [parser('exposed', ['x-role'])]))
})

/**
 * Tests which clusters get the health check that closes open TCP connections.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Intention } from '#codec'
import { buildIntentionRules, intentionPrecedence, MIGRATION_ALIAS_DESCRIPTION } from '#mesh'
import type { Cluster } from '../resources/kinds.ts'
import { sidecarFromJson } from '../testing/sidecar-fixture.ts'
import { LaneLedger } from './lanes/ledger.ts'
import { ConnectionRevoker } from './revocation.ts'
import { connectionRevocationRoutes, servicesWithNewlyDeniedCallers, withTcpConnectionRevocation } from './tcp-close.ts'

const Public = { Protocol: 'tcp', Ports: [], LocalApp: { Port: 5432 }, DefaultAllow: true, Rules: [] }
const DB = { Service: 'db', ProxyID: 'db-proxy', Node: 'n1', Datacenter: 'dc1', TrustDomain: 'c.consul', Public }

test('an ORIGINAL_DST application cluster gets no health check', () => {
  const isChecked = (cluster: Cluster) => {
    const resources = { secrets: [], clusters: [cluster], endpoints: [], listeners: [], routes: [] }
    return withTcpConnectionRevocation(sidecarFromJson(DB), resources).clusters[0]?.health_checks !== undefined
  }
  const address = { socket_address: { address: '127.0.0.1', port_value: 5432 } }
  const load_assignment = { cluster_name: 'local_app', endpoints: [{ lb_endpoints: [{ endpoint: { address } }] }] }
  assert.equal(isChecked({ name: 'local_app', type: 'STATIC', load_assignment }), true)
  // The checks would reach the application, because there is no endpoint on which to redirect them to Envoy.
  assert.equal(isChecked({ name: 'local_app', type: 'ORIGINAL_DST', lb_policy: 'CLUSTER_PROVIDED' }), false)
})

test("the port of Envoy's self-check listener avoids the application's ports", () => {
  const portWith = (Ports: readonly object[]) => {
    const of = sidecarFromJson({ ...DB, Public: { ...Public, LocalApp: { Port: 20_700 }, Ports } })
    const { listeners } = withTcpConnectionRevocation(of, {
      secrets: [],
      clusters: [],
      endpoints: [],
      listeners: [],
      routes: [],
    })
    return listeners[0]?.address?.socket_address?.port_value
  }
  assert.equal(portWith([]), 20_701)
  assert.equal(portWith([{ Name: 'admin', Port: 20_701 }]), 20_702)
})

test('adding or removing the alias of a caller closes no connections, but denying or removing the caller does', () => {
  /** Each source is `NAME ACTION`, followed by `alias` for an alias. */
  const withSources = (...sources: readonly string[]) => {
    const intentions = sources.map((source) => {
      const [SourceName = '', Action = '', alias] = source.split(' ')
      const Description = alias ? MIGRATION_ALIAS_DESCRIPTION : ''
      return Intention.of({ SourceName, DestinationName: 'db', Action, Description, Precedence: 9 })
    })
    const Rules = buildIntentionRules('c.consul', intentions)
    return sidecarFromJson(DB, { DefaultAllow: false, Rules })
  }
  const prepared = withSources('web allow', 'shop_web allow alias')
  const switched = withSources('web allow alias', 'shop_web allow')
  assert.deepEqual(servicesWithNewlyDeniedCallers(withSources('web allow'), prepared), [])
  assert.deepEqual(servicesWithNewlyDeniedCallers(prepared, switched), [])
  assert.deepEqual(servicesWithNewlyDeniedCallers(switched, withSources('shop_web allow')), [])
  assert.deepEqual(servicesWithNewlyDeniedCallers(switched, withSources()), ['db'])
  assert.deepEqual(servicesWithNewlyDeniedCallers(switched, withSources('web deny alias', 'shop_web deny')), ['db'])
})

test('a change that Envoy missed closes connections only if the service denies a caller', () => {
  /** Each source is `NAME ACTION`, followed by its datacenter if it has one. */
  const closes = (DefaultAllow: boolean, ...sources: readonly string[]) => {
    const intentions = sources.map((source) => {
      const [SourceName = '', Action = '', SourceDatacenter = ''] = source.split(' ')
      const Precedence = intentionPrecedence(SourceName, 'db')
      return Intention.of({ SourceName, DestinationName: 'db', Action, SourceDatacenter, Precedence })
    })
    const Rules = buildIntentionRules('c.consul', intentions)
    const config = sidecarFromJson(DB, { DefaultAllow, Rules })
    const revoker = new ConnectionRevoker()
    revoker.resumeFrom('earlier')
    revoker.catchUp(config, 'current')
    return revoker.activeRoutes(config) !== undefined
  }
  assert.equal(closes(true), false)
  assert.equal(closes(false, '* allow', 'web allow'), false)
  assert.equal(closes(false, 'web allow'), true)
  assert.equal(closes(false, '* allow dc1'), true)
  assert.equal(closes(false, '* allow', 'web deny'), true)
  assert.equal(closes(true, '* deny dc2'), true)
})

test('a missed deny still closes connections if the stream resumes lanes that an escape hatch then rules out', () => {
  const config = sidecarFromJson(DB, { DefaultAllow: false })
  const revoker = new ConnectionRevoker()
  revoker.resumeFrom('earlier')
  revoker.catchUp(config, 'current')
  revoker.useLanes(new LaneLedger())
  assert.equal(revoker.activeRoutes(config), undefined)
  revoker.useLanes(undefined)
  assert.equal(revoker.step(revoker.step(0, true).nextMs!, true).changed, 'routes')
  assert.deepEqual(revoker.activeRoutes(config), connectionRevocationRoutes(config, ['db'], true))
})

test('with graceful_default_deny, a new default closes no connections, but every other denial does', () => {
  /** Each intention is `SOURCE DESTINATION ACTION`, followed by the source's datacenter if it has one. */
  const graceful = (DefaultAllow: boolean, ...texts: readonly string[]) => {
    const intentions = texts.map((text) => {
      const [SourceName = '', DestinationName = '', Action = '', SourceDatacenter = ''] = text.split(' ')
      const Precedence = intentionPrecedence(SourceName, DestinationName)
      return Intention.of({ SourceName, DestinationName, Action, SourceDatacenter, Precedence })
    })
    const policy = { DefaultAllow, Rules: buildIntentionRules('c.consul', intentions) }
    return sidecarFromJson({ ...DB, Config: { graceful_default_deny: true } }, policy)
  }
  const web = 'web db allow'
  const after = graceful(false, web)
  for (const before of [
    graceful(true, web),
    graceful(false, web, '* * allow'),
    graceful(false, web, '* * allow dc2'),
  ]) {
    assert.deepEqual(servicesWithNewlyDeniedCallers(before, after), [])
    assert.deepEqual(connectionRevocationRoutes(before), connectionRevocationRoutes(after))
    assert.deepEqual(servicesWithNewlyDeniedCallers(before, sidecarFromJson(DB, after.Services[0].Public)), ['db'])
    for (const denial of ['job db deny', 'job * deny', '* db deny', '* * deny dc2']) {
      assert.deepEqual(servicesWithNewlyDeniedCallers(before, graceful(false, web, denial)), ['db'], denial)
      assert.notDeepEqual(
        connectionRevocationRoutes(before),
        connectionRevocationRoutes(graceful(false, web, denial)),
        denial,
      )
    }
  }
  assert.deepEqual(servicesWithNewlyDeniedCallers(after, graceful(false)), ['db'])
  assert.deepEqual(servicesWithNewlyDeniedCallers(after, graceful(false, web, '* * deny dc2')), ['db'])
})

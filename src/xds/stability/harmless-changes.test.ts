/**
 * The changes that remove identity headers or deprecated fields keep the connections that are open during an upgrade.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { packAny } from '../messages.ts'
import { PLAINTEXT_STAT_PREFIX } from '../plaintext.ts'
import { discoveredIssuerFilters, networkIssuerFilters, typedStruct } from '../resources/authorization/issuer-rbac.ts'
import { jwtMetadataMatcher } from '../resources/authorization/json-web-tokens.ts'
import { TOKEN_KEEPER_PREFIX } from '../resources/authorization/token-checks.ts'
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

test('connections that cannot be asked to reconnect stay when their chain begins to keep tokens', () => {
  const having = (...names: string[]) => {
    const filters = names.map((name) => ({ name }))
    return [httpConnectionManager('application', { statPrefix: 'public', protocol: 'http', routes: 'own', filters })]
  }
  assert.ok(isHarmless(having('jwt_authn:api'), having(`${TOKEN_KEEPER_PREFIX}save:api`, 'jwt_authn:api')))
  assert.ok(!isHarmless(having(), having(`${TOKEN_KEEPER_PREFIX}save:api`, 'jwt_authn:api')))
})

test('HTTP connections stay when a filter leaves a deprecated field, but not when the value changes', () => {
  const manager = (typed_config: Filter['typed_config']): Filter[] => {
    const filter = parser('public_listener')
    return [{ ...filter, typed_config: { ...filter.typed_config!, http_filters: [{ name: 'own', typed_config }] } }]
  }
  const WASM = 'envoy.extensions.filters.http.wasm.v3.Wasm'
  const allowing = (name: string) => ({ capability_restriction_config: { allowed_capabilities: { [name]: {} } } })
  const plugin = manager(packAny(WASM, { config: { vm_config: {}, ...allowing('a') } }))
  const vm = (name: string) => manager(typedStruct(WASM, { config: { vm_config: allowing(name) } }))
  assert.deepEqual([isHarmless(plugin, vm('a')), isHarmless(plugin, vm('b'))], [true, false])

  const AUTHZ = 'envoy.extensions.filters.http.ext_authz.v3.ExtAuthz'
  const headers = (exact: string) => ({ allowed_headers: { patterns: [{ exact }] } })
  const nested = manager(packAny(AUTHZ, { http_service: { authorization_request: headers('a') } }))
  const own = (name: string) =>
    manager(packAny(AUTHZ, { http_service: { authorization_request: {} }, ...headers(name) }))
  assert.deepEqual([isHarmless(nested, own('a')), isHarmless(nested, own('b'))], [true, false])

  const claim = (exact: string) => jwtMetadataMatcher(['role'], { string_match: { exact } })
  const requiring = (condition: object) =>
    manager(
      packAny('envoy.extensions.filters.http.rbac.v3.RBAC', {
        rules: { policies: { own: { permissions: [condition], principals: [condition] } } },
      }),
    )
  const deprecated = requiring({ metadata: claim('a') })
  const sourced = (role: string) => requiring({ sourced_metadata: { metadata_matcher: claim(role) } })
  assert.deepEqual([isHarmless(deprecated, sourced('a')), isHarmless(deprecated, sourced('b'))], [true, false])
})

test('connections stay when the issuer rule moves to ECDS, but not if it has never applied to them', () => {
  const Issuers = [{ Datacenter: 'dc1', Subject: 'CN=dc1.1', CertPEM: '' }]
  const policy = { Enforced: true, Issuers, RevokedSubjects: ['CN=dc2.1'], RevokedDatacenters: ['dc2'] }
  const chain = (filters: readonly Filter[]) => [...filters, relay('public_listener')]
  const inline = (Enforced: boolean) => chain(networkIssuerFilters('example.consul', { ...policy, Enforced }))
  const discovered = chain(discoveredIssuerFilters('example.consul', policy).filters)
  assert.ok(isHarmless(inline(true), discovered))
  assert.ok(isHarmless(discovered, inline(true)))
  assert.ok(!isHarmless(inline(false), discovered))
  assert.ok(!isHarmless(chain([]), discovered))
})

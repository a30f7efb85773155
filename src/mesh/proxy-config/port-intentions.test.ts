/**
 * Tests how the intentions of a pod's other services apply to the callers of one of its Services.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isWildcardName, seededRandom } from '#base'
import { ConnectProxyConfig, Intention, IntentionPermission, JwtRequirement, NodeService } from '#codec'
import { intentionPrecedence } from '../entries/intentions.ts'
import { evaluateIntentions } from '../intentions/view.ts'
import { type PodFacts, podConfigOf } from '../pod-facts.ts'
import { buildIntentionRules, MIGRATION_ALIAS_DESCRIPTION } from './intention-rules.ts'
import {
  enforcedIntentions,
  intentionsForHeadlessService,
  intentionsForPodPort,
  type PodService,
} from './port-intentions.ts'

const EFFECTS = {
  allow: { Action: 'allow' },
  deny: { Action: 'deny' },
  l7: { Permissions: [IntentionPermission.of({ Action: 'allow' })] },
  jwt: { Action: 'allow', JWT: JwtRequirement.of({}) },
}
const intention = (SourceName: string, DestinationName: string, effect: keyof typeof EFFECTS, SourceDatacenter = '') =>
  Intention.of({
    ...{ SourceName, DestinationName, SourceDatacenter, ...EFFECTS[effect] },
    Precedence: intentionPrecedence(SourceName, DestinationName),
  })

function service(name: string, intentions: readonly Intention[] = [], LocalServicePort = 2379): PodService {
  const sidecar = ConnectProxyConfig.of({ DestinationServiceName: name, LocalServicePort })
  return { proxy: NodeService.of({ Kind: 'connect-proxy', Proxy: sidecar }), intentions, extensions: [] }
}

function admitted(own: PodService, ...others: readonly PodService[]): readonly string[] {
  const intentions = intentionsForHeadlessService(own, others, true)
  return ['a_etcd', 'a_web', 'b_web'].filter(
    (source) => evaluateIntentions(intentions, { source, datacenter: 'dc1', defaultAllow: true }).allowed,
  )
}

test('a headless Service denies the callers that a service on the same port restricts', () => {
  const headless = service('a_etcd-headless')
  for (const effect of ['deny', 'l7', 'jwt'] as const) {
    const intentions = [intention('a_etcd', 'a_etcd', 'allow'), intention('*', 'a_etcd', effect)]
    const etcd = service('a_etcd', intentions)
    assert.deepEqual(admitted(headless, etcd), ['a_etcd'])
    const open = service('a_etcd-headless', [intention('b_*', 'a_etcd-headless', 'allow')])
    assert.deepEqual(admitted(open, etcd), ['a_etcd', 'b_web'])
    assert.equal(admitted(headless, service('a_etcd', intentions, 9100)).length, 3)
  }
})

test("a caller's alias during a migration stays an alias", () => {
  const alias = { ...intention('web', 'a_etcd', 'allow'), Description: MIGRATION_ALIAS_DESCRIPTION }
  const etcd = service('a_etcd', [alias, intention('a_web', 'a_etcd', 'allow'), intention('*', 'a_etcd', 'deny')])
  const rules = buildIntentionRules('t', intentionsForHeadlessService(service('a_etcd-headless'), [etcd], true))
  const aliases = Object.fromEntries(rules.map(({ Source, IsAlias = false }) => [Source, IsAlias]))
  assert.deepEqual(aliases, { a_web: false, web: true, '*': false })
})

test('a required inbound extension that the headless Service lacks restricts every caller', () => {
  const headless = service('a_etcd-headless', [intention('a_etcd', 'a_etcd-headless', 'allow')])
  const guard = { Name: 'builtin/ext-authz', Required: true, Arguments: {}, EnvoyVersion: '' }
  const etcd = (fields = {}) => ({ ...service('a_etcd'), extensions: [{ ...guard, ...fields }] })
  assert.deepEqual(admitted(headless, etcd()), ['a_etcd'])
  assert.equal(admitted({ ...headless, extensions: [guard] }, etcd()).length, 3)
  assert.equal(admitted(headless, etcd({ Required: false })).length, 3)
  assert.equal(admitted(headless, etcd({ Arguments: { ListenerType: 'outbound' } })).length, 3)
  const Arguments = { ListenerType: '', Listener: 'outbound' }
  assert.equal(admitted(headless, etcd({ Name: 'builtin/lua', Arguments })).length, 3)
  assert.equal(admitted(headless, etcd({ Arguments: { listener_type: 'outbound' } })).length, 3)
  assert.equal(admitted(headless, etcd({ Arguments: { Listener: 'outbound' } })).length, 3)
})

test('the enforced intentions decide as the rule does, for any intentions', () => {
  const random = seededRandom(36)
  const pick = <T>(items: readonly T[]): T => items[random.int(items.length)]!
  const some = (destination: string) =>
    ['a_web', 'a_api', 'b_web', 'flat', 'a_*', 'default_*', '*'].flatMap((source) =>
      ['', 'dc2'].flatMap((datacenter) => {
        const effect = pick(['allow', 'allow', 'deny', isWildcardName(destination) ? 'deny' : 'l7', 'jwt'] as const)
        return random.float() < 0.15 ? intention(source, destination, effect, datacenter) : []
      }),
    )
  for (let round = 0; round < 300; round++) {
    const [broad, defaultAllow] = [[...some('a_*'), ...some('*')], pick([true, false])]
    const exact = [some('a_one'), some('a_two')]
    const own = service('a_db-headless', [...some('a_db-headless'), ...broad])
    const siblings = exact.map((each) => service('a_sibling', [...each, ...broad]))
    const enforced = intentionsForHeadlessService(own, siblings, defaultAllow)
    for (const source of ['a_web', 'A_API', 'a_new', 'b_web', 'c_new', 'flat', 'new']) {
      for (const datacenter of ['dc1', 'dc2']) {
        const winner = (all: readonly Intention[]) =>
          evaluateIntentions(all, { source, datacenter, defaultAllow }).intention
        const effectOf = (found: Intention | undefined) =>
          found ? (found.JWT ? 'jwt' : found.Action || 'l7') : defaultAllow ? 'allow' : 'deny'
        const usual = winner(own.intentions)
        const isRestricted = exact.map(winner).some((found) => found && effectOf(found) !== 'allow')
        const expected = isRestricted && usual?.DestinationName !== 'a_db-headless' ? 'deny' : effectOf(usual)
        assert.equal(effectOf(winner(enforced)), expected, `round ${round}: ${source} in ${datacenter}`)
      }
    }
  }
})

const asIdentity = (own: PodService, scope = 'pod'): PodService => ({
  ...own,
  proxy: {
    ...own.proxy,
    Proxy: { ...own.proxy.Proxy, Config: { fixed_identity: true, identity_scope: scope } },
  },
})

/** The effects for three callers on a pod with a fixed identity. */
function effects(own: PodService, ...others: readonly PodService[]): string {
  const intentions = intentionsForPodPort(own, others, own.proxy.Proxy.LocalServicePort, false)
  return ['a_web', 'a_job', 'b_web']
    .map((source) => evaluateIntentions(intentions, { source, datacenter: 'dc1', defaultAllow: false }).intention)
    .map((found) => (found ? found.Action || 'l7' : 'deny'))
    .join(' ')
}

test('a restriction holds through every Service on its port, and on no other port', () => {
  const rules = [intention('a_job', 'a_api', 'deny'), intention('a_web', 'a_api', 'l7')]
  for (const destination of ['a_*', 'a_other']) {
    const other = service('a_other', [intention('a_*', destination, 'allow')])
    assert.equal(effects(other, service('a_api', rules)), 'l7 deny deny')
    assert.equal(effects(other, service('a_api', rules, 9100)), 'allow allow deny')
  }
  assert.equal(
    effects(service('a_other', [intention('a_web', 'a_other', 'jwt')]), service('a_api', rules)),
    'deny deny deny',
  )
})

test('only a Service without intentions takes the allows of the identity and of its port', () => {
  const identity = asIdentity(service('a_id', [intention('a_web', 'a_id', 'allow')], 0))
  const sibling = service('a_api', [intention('b_*', 'a_api', 'allow')])
  const elsewhere = service('a_metrics', [intention('*', 'a_metrics', 'allow')], 9100)
  assert.equal(
    effects(service('a_v2', [intention('*', '*', 'deny')]), identity, sibling, elsewhere),
    'allow deny allow',
  )
  assert.equal(effects(service('a_v2', [intention('a_job', 'a_v2', 'allow')]), identity, sibling), 'deny allow deny')
})

test("the identity's scope decides what applies on another port, but a deny by name always does", () => {
  const rules = [
    intention('a_job', 'a_id', 'deny'),
    intention('b_web', 'a_id', 'allow'),
    intention('*', 'a_id', 'deny'),
  ]
  const inScopes = (own: PodService) =>
    ['pod', 'service', 'fallback'].map((scope) => effects(own, asIdentity(service('a_id', rules), scope)))
  assert.deepEqual(inScopes(service('a_db', [], 5432)), ['deny deny allow', 'deny deny deny', 'deny deny allow'])
  const open = service('a_db', [intention('a_*', 'a_db', 'allow')], 5432)
  assert.deepEqual(inScopes(open), ['deny deny deny', 'allow deny deny', 'allow deny deny'])
})

test('an inherited allow stays a rule of its own under a wildcard, so that its caller has a lane', () => {
  const own = service('a_v2', [intention('*', '*', 'allow')])
  const intentions = intentionsForPodPort(own, [service('a_api', [intention('a_web', 'a_api', 'allow')])], 2379, false)
  assert.deepEqual(
    intentions.map(({ SourceName }) => SourceName),
    ['*', 'a_web'],
  )
})

test("a metrics Service with the identity's name does not lift the identity's external authorization", () => {
  const extensions = [{ Name: 'builtin/ext-authz', Required: true, Arguments: {}, EnvoyVersion: '' }]
  for (const scope of ['pod', 'fallback']) {
    const identity = { ...asIdentity(service('a_id', [intention('*', 'a_id', 'allow')]), scope), extensions }
    assert.equal(effects(service('a_db', [], 5432), identity), 'deny deny deny', scope)
  }
})

test("a shared ServiceAccount's allows do not open a port whose Service has its own", () => {
  const rules = [intention('a_web', 'a_shop', 'allow'), intention('b_web', 'a_shop', 'l7')]
  const account = asIdentity(service('a_shop', rules), 'account')
  const [db, headless] = [service('a_db', [intention('a_job', 'a_db', 'allow')]), service('a_db-headless')]
  assert.equal(effects(headless, account), 'allow deny l7')
  assert.equal(effects(account, db, headless), 'deny allow deny')
  assert.equal(effects(headless, account, db), 'deny allow deny')
  assert.equal(effects(account, service('a_db', [intention('*', 'a_db', 'allow')])), 'allow allow l7')
})

test('enforcedIntentions() selects the rule by the kind of pod and Service', () => {
  const withFacts = (own: PodService, facts: Partial<PodFacts>): PodService => ({
    ...own,
    proxy: { ...own.proxy, Proxy: { ...own.proxy.Proxy, Config: podConfigOf(facts) } },
  })
  const api = service('a_api', [intention('a_web', 'a_api', 'allow'), intention('b_*', 'a_api', 'deny')], 80)
  const [fixed, headless] = [{ isFixedIdentity: true }, { isHeadless: true }]
  // The facts of the primary and of the dialed service, its port, the default policy, and the admitted callers.
  const rows: readonly (readonly [Partial<PodFacts>, Partial<PodFacts>, number, boolean, string])[] = [
    [{}, {}, 80, true, 'a_web a_job b_web'],
    [{}, {}, 80, false, ''],
    [{}, headless, 80, true, 'a_web a_job'],
    [{}, headless, 80, false, ''],
    [{}, headless, 90, true, 'a_web a_job b_web'],
    [{}, fixed, 80, false, ''],
    [fixed, {}, 80, true, 'a_web a_job'],
    [fixed, {}, 80, false, 'a_web'],
    [fixed, headless, 80, false, 'a_web'],
    [fixed, {}, 90, false, ''],
    [{ ...fixed, identityScope: 'pod' }, {}, 90, false, 'a_web'],
  ]
  for (const row of rows) {
    const [ofPrimary, ofOwn, port, defaultAllow, expected] = row
    const [first, own] = [withFacts(api, ofPrimary), withFacts(service('a_other', [], port), ofOwn)]
    const intentions = enforcedIntentions({ primary: first.proxy, services: [first, own], defaultAllow }, own, port)
    const allowed = ['a_web', 'a_job', 'b_web'].filter(
      (source) => evaluateIntentions(intentions, { source, datacenter: 'dc1', defaultAllow }).allowed,
    )
    assert.equal(allowed.join(' '), expected, JSON.stringify(row))
  }
})

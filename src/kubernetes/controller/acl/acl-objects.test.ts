/**
 * Tests which ServiceAccounts may log in, and with which permissions, in a primary and in a secondary.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parsePolicyRules } from '#acl'
import { compileFilter } from '#codec'
import { ControllerSettings } from '../settings.ts'
import { buildDesiredAclObjects, gatewayNameOfBindingRule, globalAuthMethodName } from './acl-objects.ts'

const primary = ControllerSettings.fromJson(
  {
    name: 'consul',
    namespace: 'consul',
    datacenter: 'dc1',
    acls: { manage: true, anonymousReads: true, bindingRuleSelector: 'serviceaccount.name!=default' },
  },
  '',
  { unknownKeys: 'refuse' },
)
const secondary = {
  ...primary,
  datacenter: 'dc2',
  primaryDatacenter: 'dc1',
  federation: { ...primary.federation, k8sAuthMethodHost: 'https://api.dc2.example:6443' },
}

test('buildDesiredAclObjects() gives each component of the primary a policy, a role and a login in its own namespace', () => {
  const { policies, roles, here, inPrimary, anonymous } = buildDesiredAclObjects(primary)
  assert.deepEqual(
    policies.map(({ Name }) => Name),
    ['controller-policy', 'mesh-gateway-policy'],
  )
  assert.deepEqual(
    roles.map(({ Name }) => Name),
    ['consul-controller-acl-role', 'consul-mesh-gateway-acl-role'],
  )
  assert.deepEqual(
    here.methods.map(({ Name }) => Name),
    ['consul-k8s-component-auth-method', 'consul-k8s-auth-method', 'consul-k8s-recovery-auth-method'],
  )
  const gateway = here.rules.find(({ BindName }) => BindName === 'consul-mesh-gateway-acl-role')
  assert.equal(gateway?.Selector, 'serviceaccount.name=="consul-mesh-gateway" and serviceaccount.namespace=="consul"')
  assert.deepEqual([inPrimary.methods, inPrimary.rules], [[], []])
  assert.equal(anonymous?.Name, 'anonymous-token-policy')
})

test('a ServiceAccount gets the identity of the service with its name, but never of a server or gateway', () => {
  const fields = { serviceaccount: { namespace: 'string', name: 'string', uid: 'string' } } as const
  const may = (bindingRuleSelector: string, name: string) => {
    const { here } = buildDesiredAclObjects({ ...primary, acls: { ...primary.acls, bindingRuleSelector } })
    const rule = here.rules.find(({ BindType }) => BindType === 'service')
    return compileFilter(rule?.Selector ?? '', fields)({ serviceaccount: { namespace: 'mine', name, uid: '1' } })
  }
  for (const selector of ['serviceaccount.name!=default', 'serviceaccount.name==a or serviceaccount.name!=b', '']) {
    assert.equal(may(selector, 'payments'), true, selector)
    // Gateways route traffic from other datacenters to any instance registered under these names.
    for (const name of ['consul', 'mesh-gateway']) assert.equal(may(selector, name), false, `${name}: ${selector}`)
  }
  assert.equal(may('serviceaccount.name!=default', 'default'), false)
})

test('the anonymous token can read nodes and services if federation or DNS needs it', () => {
  const rules = parsePolicyRules(buildDesiredAclObjects(primary).anonymous?.Rules ?? '')
  assert.equal(rules.scalars.size, 0)
  assert.deepEqual(
    rules.named.map(({ resource, policy }) => [resource, policy]),
    [
      ['node', 'read'],
      ['service', 'read'],
    ],
  )
  assert.equal(
    buildDesiredAclObjects({ ...primary, acls: { ...primary.acls, anonymousReads: false } }).anonymous,
    undefined,
  )
})

test('buildDesiredAclObjects() makes the components of a secondary log in to the primary, which calls the secondary’s API server', () => {
  const { policies, inPrimary, anonymous } = buildDesiredAclObjects(secondary)
  assert.deepEqual(
    policies.map(({ Name }) => Name),
    ['controller-policy-dc2', 'mesh-gateway-policy-dc2'],
  )
  const [method] = inPrimary.methods
  assert.equal(method?.Name, 'consul-k8s-component-auth-method-dc2')
  assert.equal(method?.Name, globalAuthMethodName(secondary))
  assert.deepEqual([method?.TokenLocality, method?.host], ['global', 'https://api.dc2.example:6443'])
  assert.ok(inPrimary.rules.every(({ AuthMethod }) => AuthMethod === method?.Name))
  assert.equal(anonymous, undefined)
})

test('an ingress gateway may write only its own service, a terminating gateway also its linked services', () => {
  const gateways = [
    { kind: 'ingress-gateway', name: 'edge', ports: [8080] },
    { kind: 'terminating-gateway', name: 'exit', ports: [8443] },
  ]
  const { policies, here, inPrimary } = buildDesiredAclObjects(
    { ...secondary, gateways },
    { exit: ['billing', 'mail'] },
  )
  const mayWrite = (policy: string) => {
    const rules = parsePolicyRules(policies.find(({ Name }) => Name === policy)?.Rules ?? '')
    return rules.named
      .filter(({ policy: right }) => right === 'write')
      .map(({ resource, name }) => `${resource} ${name}`)
  }
  assert.deepEqual(mayWrite('edge-policy-dc2'), ['service edge'])
  assert.deepEqual(mayWrite('exit-policy-dc2'), ['service exit', 'service billing', 'service mail'])
  const logins = ({ rules }: typeof here) => rules.filter(({ BindName }) => BindName.startsWith('consul-exit'))
  assert.equal(logins(here)[0]?.Selector, 'serviceaccount.name=="consul-exit" and serviceaccount.namespace=="consul"')
  assert.deepEqual(logins(inPrimary), [])
  // A ServiceAccount in another namespace must not get a gateway's identity either.
  const applications = here.rules.find(({ BindType }) => BindType === 'service')
  assert.match(applications?.Selector ?? '', / and serviceaccount\.name != "edge" and serviceaccount\.name != "exit"$/)
})

test('with qualified names, pods are bound by a rule of their own, and account names only during a migration', () => {
  const rulesOf = (
    qualifiedNames: boolean,
    nameMigration: string,
    bindingRuleSelector = 'serviceaccount.name!=default',
  ) => {
    const injection = { ...primary.injection, qualifiedNames, nameMigration }
    const { here } = buildDesiredAclObjects({ ...secondary, injection, acls: { ...primary.acls, bindingRuleSelector } })
    const ofPods = (some: typeof here.rules = []) =>
      some.filter(({ AuthMethod }) => AuthMethod === 'consul-k8s-auth-method')
    const types = (some?: typeof here.rules) => ofPods(some).map(({ BindType }) => BindType)
    return { types: [types(here.rules), types(here.obsoleteRules)], selector: ofPods(here.rules).at(-1)?.Selector }
  }
  assert.deepEqual(rulesOf(false, '').types, [['service'], ['policy']])
  for (const step of ['prepare', 'switch']) assert.deepEqual(rulesOf(true, step).types, [['service', 'policy'], []])
  assert.deepEqual(rulesOf(true, ''), { types: [['policy'], ['service']], selector: '' })
  assert.equal(rulesOf(true, '', 'serviceaccount.namespace!=guests').selector, 'serviceaccount.namespace!=guests')
})

test("client agents log in locally as their node, and their rule is not taken for a gateway's", () => {
  const isOfAgents = ({ BindName }: { BindName: string }) => BindName === 'builtin/kubernetes-node'
  for (const settings of [primary, secondary]) {
    const { here, inPrimary } = buildDesiredAclObjects({ ...settings, clientAgents: true })
    const rule = here.rules.find(isOfAgents)
    assert.ok(rule)
    assert.equal(rule.AuthMethod, 'consul-k8s-component-auth-method')
    assert.match(rule.Selector, /^serviceaccount.name=="\w+-client" and serviceaccount.namespace==/)
    assert.equal(gatewayNameOfBindingRule(settings, rule), undefined)
    assert.ok(!inPrimary.rules.some(isOfAgents))
    assert.ok(buildDesiredAclObjects(settings).here.obsoleteRules?.some(isOfAgents))
  }
})

test("with tunnels, only mesh gateways may act as the gateways' service, and only in their own datacenter", () => {
  const invited = { ...secondary, invitation: { secretName: 'invitation', secretKey: '' } }
  for (const settings of [primary, secondary, invited]) {
    const meshGateway = { ...settings.meshGateway, service: 'border' }
    assert.doesNotMatch(JSON.stringify(buildDesiredAclObjects({ ...settings, meshGateway })), /border/)
    const { policies, roles, here } = buildDesiredAclObjects({ ...settings, meshGateway, tunnelRole: 'accept' })
    const policy = policies.find(({ Rules }) => Rules === 'service "border" { policy = "write" }')
    assert.ok(policy)
    assert.deepEqual(policy.Datacenters, [settings.datacenter])
    const holders = roles.filter(({ Policies }) => Policies.includes(policy.Name))
    assert.match(holders.map(({ Name }) => Name).join(), /^consul-mesh-gateway-[\w-]+$/)
    assert.match(here.rules.find(({ BindType }) => BindType === 'service')?.Selector ?? '', /name != "border"/)
  }
})

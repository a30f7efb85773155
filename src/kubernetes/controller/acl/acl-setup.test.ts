/**
 * The controller changes and deletes only the ACL objects that it created, whatever users call their Gateways.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { aclPolicyResource, aclRoleResource, BINDING_RULES_RESOURCE, HttpClient, nonNullList } from '#client'
import { ACLPolicy, ACLRole, ACLToken, createCertificateAuthority } from '#codec'
import { eventually } from '../../../../test/support/eventually.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { ControllerSettings } from '../settings.ts'
import { buildDesiredAclObjects, buildGatewayAclObjects } from './acl-objects.ts'
import {
  reconcileAnonymousPolicy,
  reconcileApiGatewayAcl,
  reconcileAuthMethods,
  reconcileRoles,
  withActualRoleNames,
} from './acl-setup.ts'

const token = '11111111-2222-3333-4444-555555555555'
const settings = ControllerSettings.fromJson(
  {
    ...{ name: 'consul', namespace: 'consul', datacenter: 'dc1', acls: { manage: true, anonymousReads: true } },
    gateways: [{ kind: 'ingress-gateway', name: 'edge', ports: [80] }],
  },
  '',
  { unknownKeys: 'refuse' },
)
const gateway = (name: string) => ({ kind: 'api-gateway', name, ports: [80] })
const KEYS = 'key_prefix "billing/" { policy = "write" }'

test('ACL objects of components and Gateways', { timeout: 60_000 }, async (context) => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token } }
  const server = await (await testServers(context, { bootstrap_expect: 1, acl })).start('s1')
  const client = new HttpClient({ address: server.client.address, token })
  context.after(() => client.close())
  const put = (path: string, body: object) => client.expect('PUT', `/v1/acl/${path}`, { body })
  const reconcile = (...names: readonly string[]) => reconcileApiGatewayAcl(client, settings, names.map(gateway))
  const snapshot = async () => ({
    policies: await client.get({ path: '/v1/acl/policies', kind: nonNullList(ACLPolicy) }),
    roles: await client.get({ path: '/v1/acl/roles', kind: nonNullList(ACLRole) }),
    rules: await client.get(BINDING_RULES_RESOURCE),
  })
  /** The policies of the role that a login as the ServiceAccount gets. */
  const policiesOf = async (account: string) => {
    const rules = await client.get(BINDING_RULES_RESOURCE)
    const rule = rules.find(({ BindType, Selector }) => BindType === 'role' && Selector.includes(`=="${account}"`))
    return (await client.get(aclRoleResource(rule?.BindName ?? ''))).Policies?.map(({ Name }) => Name)
  }
  await eventually('the server is ready', () => put('policy', { Name: 'billing-policy', Rules: KEYS }))
  await put('policy', { Name: 'mesh-gateway-policy', Description: 'for machines', Rules: KEYS })
  await put('role', { Name: 'consul-billing-acl-role', Policies: [{ Name: 'billing-policy' }] })
  const desired = buildDesiredAclObjects(settings)

  await context.test("a component's policy is renamed to avoid an operator's policy", async () => {
    const reviewer = { caPem: createCertificateAuthority({}, { clock: systemClock }).certPem, jwt: 'e30.e30.x' }
    await reconcileAuthMethods(
      client,
      withActualRoleNames(await reconcileRoles(client, desired), desired.here),
      reviewer,
    )
    assert.equal((await client.get(aclPolicyResource('mesh-gateway-policy'))).Rules, KEYS)
    assert.deepEqual(await policiesOf('consul-mesh-gateway'), ['mesh-gateway-policy-k8s'])
    assert.deepEqual(await policiesOf('consul-controller'), ['controller-policy'])
  })

  await context.test("a change of naming replaces the controller's binding rule, and keeps an operator's", async () => {
    const reviewer = { caPem: createCertificateAuthority({}, { clock: systemClock }).certPem, jwt: 'e30.e30.x' }
    const AuthMethod = 'consul-k8s-auth-method'
    await put('binding-rule', { AuthMethod, Description: 'mine', BindType: 'service', BindName: 'web' })
    const rulesWith = async (qualifiedNames: boolean, nameMigration = '') => {
      const wanted = buildDesiredAclObjects({
        ...settings,
        injection: { ...settings.injection, qualifiedNames, nameMigration },
      })
      const roles = await reconcileRoles(client, wanted)
      await reconcileAuthMethods(client, withActualRoleNames(roles, wanted.here), reviewer)
      const rules = await client.get(BINDING_RULES_RESOURCE, { query: { authmethod: AuthMethod } })
      return rules.map(({ Description }) => Description).sort()
    }
    const [ofAccounts, ofPods] = ['Kubernetes binding rule', 'Kubernetes pod binding rule']
    assert.deepEqual(await rulesWith(true, 'prepare'), [ofAccounts, ofPods, 'mine'])
    assert.deepEqual(await rulesWith(true), [ofPods, 'mine'])
    assert.deepEqual(await rulesWith(false), [ofAccounts, 'mine'])
  })

  await context.test('the anonymous token keeps the links that an operator added', async () => {
    const path = 'token/00000000-0000-0000-0000-000000000002'
    await put(path, { Roles: [{ Name: 'consul-billing-acl-role' }], ServiceIdentities: [{ ServiceName: 'web' }] })
    await reconcileAnonymousPolicy(client, desired.anonymous ?? assert.fail())
    const { Policies, Roles, ServiceIdentities } = await client.get({ path: `/v1/acl/${path}`, kind: ACLToken })
    assert.deepEqual([Policies?.length, Roles?.length, ServiceIdentities?.length], [1, 1, 1])
  })

  await context.test('creating and deleting Gateways leaves unrelated ACL objects unchanged', async () => {
    // A policy left behind by Consul's chart.
    await put('policy', { Name: 'sync-policy', Description: 'sync-policy Token Policy', Rules: KEYS })
    const before = await snapshot()
    await reconcile('billing', 'anonymous-token', 'sync', 'shop')
    assert.deepEqual(await policiesOf('consul-billing'), ['billing-policy-k8s'])
    assert.deepEqual(await policiesOf('consul-shop'), ['shop-policy'])
    const created = await snapshot()
    await reconcile('billing', 'anonymous-token', 'sync', 'shop')
    assert.deepEqual(await snapshot(), created)
    await reconcile()
    assert.deepEqual(await snapshot(), before)
  })

  await context.test('objects of an earlier release are adopted, or deleted if their Gateway is gone', async () => {
    const before = await snapshot()
    for (const name of ['kept', 'gone']) {
      const { policy, role, rule } = buildGatewayAclObjects(settings, gateway(name))
      await put('policy', { Name: `${name}-policy`, Description: `${name}-policy Token Policy`, Rules: policy.Rules })
      await put('role', {
        Name: role.Name,
        Description: `ACL Role for consul-${name}`,
        Policies: [{ Name: policy.Name }],
      })
      await put('binding-rule', rule)
    }
    const { ID } = await client.get(aclRoleResource('consul-kept-acl-role'))
    await reconcile('kept')
    assert.deepEqual(await policiesOf('consul-kept'), ['kept-policy'])
    assert.equal((await client.get(aclRoleResource('consul-kept-acl-role'))).ID, ID)
    assert.equal((await snapshot()).roles.length, before.roles.length + 1)
    await reconcile()
    assert.deepEqual(await snapshot(), before)
  })

  await context.test("with allNamespaces, a gateway's policy also grants its private keys", async () => {
    const before = await snapshot()
    const { Name, Rules } = buildGatewayAclObjects(settings, gateway('old')).policy
    assert.doesNotMatch(Rules, /private-keys/)
    await put('policy', { Name, Description: `${Name} Token Policy`, Rules })
    const everywhere = { ...settings, apiGateways: { ...settings.apiGateways, allNamespaces: true } }
    await reconcileApiGatewayAcl(client, everywhere, [gateway('old')])
    assert.match((await client.get(aclPolicyResource(Name))).Rules, /service "old\/private-keys" { policy = "write" }/)
    await reconcile()
    assert.deepEqual(await snapshot(), before)
  })

  await context.test('a Gateway whose names are all taken does not block the next one', async () => {
    await put('policy', { Name: 'billing-policy-k8s', Rules: KEYS })
    await assert.rejects(reconcile('billing', 'shop'), { code: 'ACL_NAME_TAKEN' })
    assert.deepEqual(await policiesOf('consul-shop'), ['shop-policy'])
  })
})

/**
 * The ACL objects that the Kubernetes controller creates in a standalone cluster merge into a primary that has the same.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { approveMerge, GLOBAL_MANAGEMENT_ID } from '#acl'
import type { HttpClient } from '#client'
import { ACLToken, MergeApproval, MergePlan } from '#codec'
import { newCa } from '../../../../test/support/datacenter.ts'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { invite } from '../../../../test/support/invited.ts'
import { ControllerSettings } from '../settings.ts'
import { reconcileAccessRoles } from './access-roles.ts'
import { buildDesiredAclObjects } from './acl-objects.ts'
import { reconcileAnonymousPolicy, reconcileAuthMethods, reconcileRoles } from './acl-setup.ts'

const PLAN = { path: '/v1/internal/federation-primary', kind: MergePlan }
const JWT = [{ alg: 'RS256' }, { sub: 'reviewer' }, {}].map((each) =>
  Buffer.from(JSON.stringify(each)).toString('base64url'),
)

async function reconcileAcls(client: HttpClient, datacenter: string, secretName = '', cluster = ''): Promise<void> {
  const values = {
    name: 'consul',
    namespace: 'consul',
    datacenter,
    acls: { manage: true, anonymousReads: true },
    injection: { qualifiedNames: true },
    invitation: { secretName },
    cluster,
    externalServers: { k8sAuthMethodHost: 'https://127.0.0.1' },
  }
  const settings = ControllerSettings.fromJson(values, '', { unknownKeys: 'refuse' })
  const { here, anonymous, ...objects } = buildDesiredAclObjects(settings)
  const reviewer = { caPem: newCa().certPem, jwt: JWT.join('.') }
  await reconcileRoles(client, objects)
  await reconcileAuthMethods(client, here, reviewer)
  await reconcileAccessRoles(client, settings, { isPrimary: secretName === '', reviewer })
  if (anonymous) await reconcileAnonymousPolicy(client, anonymous)
}

test('an invited cluster’s roles survive its merge and its readmission', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const start = async (name: string) => {
    const token = randomUUID()
    const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token } }
    const made = await bed.make({ name, primary: name, token, settings: { acl } })
    made.startServer()
    await made.ready()
    made.startGateway(await bed.address())
    await eventually('the ACLs are set up', () => reconcileAcls(made.client, name))
    const entry = { Kind: 'service-defaults', Name: 'web', Protocol: 'http', Meta: { cluster: name } }
    await made.client.expect('PUT', '/v1/config', { body: entry })
    return [made, token] as const
  }
  const [[dc1, globalToken], [dc2]] = await Promise.all([start('dc1'), start('dc2')])
  await dc2.client.expect('PUT', '/v1/acl/policy', { body: { Name: 'keys', Rules: 'key "a" { policy = "write" }' } })
  await dc2.client.expect('PUT', '/v1/acl/role', { body: { Name: 'own', Policies: [{ Name: 'keys' }] } })
  const writer = await dc2.client.send(
    'PUT',
    { path: '/v1/acl/token', kind: ACLToken },
    { body: { Roles: [{ Name: 'own' }] } },
  )
  const local = { Local: true, Policies: [{ ID: GLOBAL_MANAGEMENT_ID }] }
  const client = dc2.as(
    (await dc2.client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body: local })).SecretID,
  )
  t.after(() => client.close())
  await client.expect('PUT', '/v1/federation/join', { body: { Invitation: await invite(dc1, 'dc2') } })
  await eventually('dc2 waits', async () => assert.notEqual((await client.get(PLAN)).ClusterID, ''))
  await assert.rejects(reconcileAcls(client, 'dc2', 'invitation'), /403/)

  const plan = await client.get(PLAN)
  const merge = (signed: MergePlan) => {
    const body = { Approval: MergeApproval.toJson(approveMerge(globalToken, signed, Date.now())) }
    return client.expect('PUT', PLAN.path, { query: { cluster: plan.ClusterID, keep: true }, body })
  }
  await assert.rejects(merge({ ...plan, Names: [] }), /does not cover/)
  await merge(plan)
  await eventually('the controller has its new roles', () => reconcileAcls(client, 'dc2', 'invitation'))
  assert.match(String((await client.expect('GET', '/v1/acl/binding-rules')).body), /"hanse-viewer-dc2"/)
  await eventually('a cluster without servers has its roles too', () => reconcileAcls(client, 'dc2', '', 'east'))
  const untilSameRoles = () =>
    eventually('dc2 has replicated the roles', async () => {
      const names = async (where: HttpClient) =>
        String((await where.expect('GET', '/v1/acl/roles')).body)
          .match(/"ID":"[^"]+"/g)
          ?.sort()
      assert.deepEqual(await names(client), await names(dc1.client))
    })
  await untilSameRoles()

  await dc1.client.expect('PUT', '/v1/federation/leave', { body: { Datacenter: 'dc2' } })
  await client.expect('PUT', '/v1/federation/join', { body: { Invitation: await invite(dc1, 'dc2') } })
  await untilSameRoles()
  await client.expect('PUT', '/v1/kv/a', { token: writer.SecretID })
  await reconcileAcls(client, 'dc2', 'invitation')
})

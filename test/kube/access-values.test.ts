/**
 * Tests global.acls.accessRoles in the chart. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { merged } from './installation.ts'
import type { AccessObject } from './permissions.ts'
import { render } from './rendering.ts'

const PROTECTED = { global: { name: 'consul', defaults: '0.6' } }
const withGlobal = (global: object) => merged(PROTECTED, { global })
const ROLES = ['consul-administrator', 'consul-operator', 'consul-viewer']

async function accessOf(values: object) {
  const objects = (await render(values)) as readonly (AccessObject & { readonly data?: Record<string, string> })[]
  const roles = objects.filter(({ kind, metadata }) => kind === 'ClusterRole' && ROLES.includes(metadata.name))
  const further = JSON.parse(objects.find(({ data }) => data?.['further.json'])?.data?.['further.json'] ?? '')
  assert.equal(further.accessRoles === true, roles.length > 0)
  return { objects, roles }
}

test('a release has the roles if ACLs and TLS are on, unless it declines them', async () => {
  const count = async (global: object) => (await accessOf(withGlobal(global))).roles.length
  assert.equal(await count({}), 3)
  assert.equal(await count({ defaults: null, tls: { enabled: true }, acls: { manageSystemACLs: true } }), 3)
  assert.equal(await count({ acls: { accessRoles: false } }), 0)
  assert.equal(await count({ acls: { manageSystemACLs: false } }), 0)
})

test('there are no roles where a port forward would reach etcd without a certificate', async () => {
  const plaintext = merged(withGlobal({ tls: { enabled: false } }), { server: { replicas: 1 } })
  assert.equal((await accessOf(plaintext)).roles.length, 0)
  await assert.rejects(render(merged(plaintext, { global: { acls: { accessRoles: true } } })), /accessRoles requires/)
})

test('the roles are bound to nobody, read no Secret, and write nothing but what they are for', async () => {
  const { objects, roles } = await accessOf(PROTECTED)
  assert.ok(!objects.some(({ roleRef }) => ROLES.includes(roleRef?.name ?? '')))
  const writes = roles.map(({ metadata, rules = [] }) => {
    for (const { apiGroups, resources = [], resourceNames } of rules.filter(({ apiGroups }) =>
      apiGroups?.includes(''),
    )) {
      assert.doesNotMatch(resources.join(), /secrets|exec|log|proxy|\*/, String(apiGroups))
      if (/configmaps|\//.test(resources.join())) assert.doesNotMatch(resourceNames?.join() ?? '', /^$|server-config/)
    }
    const writing = rules.filter(({ verbs }) => verbs.some((verb) => !['get', 'list', 'watch'].includes(verb)))
    return [metadata.name, writing.map(({ resources, resourceNames = [] }) => `${resources} ${resourceNames.length}`)]
  })
  assert.deepEqual(Object.fromEntries(writes), {
    'consul-viewer': ['serviceaccounts/token 1', 'pods/portforward 3'],
    'consul-operator': ['serviceaccounts/token 2', 'pods/portforward 3', 'serviceintentions 0'],
    'consul-administrator': ['serviceaccounts/token 3', 'pods/portforward 3', '* 0'],
  })
})

test('a gateway cannot take the ServiceAccount of a role', async () => {
  const ingressGateways = { enabled: true, gateways: [{ name: 'access-administrator' }] }
  await assert.rejects(render(merged(PROTECTED, { ingressGateways })), /already used by global\.acls\.accessRoles/)
})

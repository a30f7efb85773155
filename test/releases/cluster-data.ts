/**
 * What a controller and an operator store since 0.5.0: local entries, egress control, and the roles for people. These are
 * stored formats, so they do not come from this release's code.
 */
import assert from 'node:assert/strict'
import type { HttpClient } from '#client'
import { ControllerSettings } from '#kubernetes'
import { reconcileAccessRoles } from '../../src/kubernetes/controller/acl/testing/roles-fixture.ts'
import { newCa } from '../support/datacenter.ts'

type Write = readonly [path: string, body: object]

const intentions = (Name: string, sources: Readonly<Record<string, string>>) => ({
  Kind: 'service-intentions',
  Name,
  Sources: Object.entries(sources).map(([Name, Action]) => ({ Name, Action })),
})
const OF_RESOURCE = '/v1/internal/local-entries'
const WITHDRAWN = { Kind: 'service-resolver', Name: 'cart', ConnectTimeout: '9s' }

const LOCAL_ENTRIES: readonly Write[] = [
  // The federation's deny overrides one of the allows.
  ['/v1/config', intentions('cart', { web: 'allow', jobs: 'deny' })],
  [`${OF_RESOURCE}?published`, intentions('cart', { shop: 'allow' })],
  [`${OF_RESOURCE}?published`, intentions('cart', { shop: 'allow', jobs: 'allow' })],
  [`${OF_RESOURCE}?take-over`, { Kind: 'service-resolver', Name: 'shop', ConnectTimeout: '3s' }],
  ['/v1/local-config', { Kind: 'service-resolver', Name: 'shop', ConnectTimeout: '4s' }],
  ['/v1/local-config', intentions('shop_*', { '*': 'deny' })],
  [`${OF_RESOURCE}?published`, WITHDRAWN],
  [`${OF_RESOURCE}?published&withdraw`, WITHDRAWN],
]

const EGRESS: readonly Write[] = [
  [
    '/v1/config',
    {
      ...{ Kind: 'service-defaults', Name: 'shop_partners', Protocol: 'tcp' },
      Destination: { Addresses: ['*.example.com', '198.51.100.0/24'], Port: 443, TargetPort: 8443 },
      Meta: { 'hanse-destination-namespace': 'shop' },
    },
  ],
  [
    '/v1/config',
    {
      ...{ Kind: 'terminating-gateway', Name: 'egress' },
      Services: [{ Name: 'payments' }, { Name: 'shop_partners', CAFile: 'system' }],
    },
  ],
  ['/v1/internal/namespace-policies', { Namespace: 'shop', Egress: 'enforce' }],
  ['/v1/internal/namespace-policies', { Namespace: 'kube-system', NameServers: ['10.96.0.10'] }],
]

const AUTH_METHOD = 'consul-k8s-access-auth-method'
const REVIEWER = { caPem: newCa().certPem, jwt: 'a.b.c' }

const bindingRule = (role: string, BindType: string, BindName: string): Write => [
  '/v1/acl/binding-rule',
  {
    ...{ AuthMethod: AUTH_METHOD, Description: `Binding Rule for the ${role} role`, BindType, BindName },
    Selector: `serviceaccount.name=="consul:${role}" and serviceaccount.namespace=="consul"`,
  },
]

function accessRole(role: string, intentions: string): Write[] {
  const named = { Name: `hanse-${role}`, Description: `For the ${role} role` }
  const Rules = `operator = "read"
mesh = "read"
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "read" }
service_prefix "" { policy = "read" intentions = "${intentions}" }
key "mesh/private-keys" { policy = "deny" }`
  return [
    ['/v1/acl/policy', { ...named, Rules }],
    ['/v1/acl/role', { ...named, Policies: [{ Name: named.Name }] }],
    bindingRule(role, 'role', named.Name),
  ]
}

const ROLES: readonly Write[] = [
  [
    '/v1/acl/auth-method',
    {
      ...{ Name: AUTH_METHOD, Type: 'kubernetes', Description: 'Kubernetes Auth Method for people' },
      ...{ TokenLocality: 'global', MaxTokenTTL: '1h' },
      // Nobody logs in, so the server never calls this host.
      Config: { Host: 'https://kubernetes.default.svc', CACert: REVIEWER.caPem, ServiceAccountJWT: REVIEWER.jwt },
    },
  ],
  bindingRule('administrator', 'policy', 'global-management'),
  ...accessRole('viewer', 'read'),
  ...accessRole('operator', 'write'),
]

/** Writes the data. It builds on that of mesh-data.ts. */
export async function fillCluster(client: HttpClient): Promise<void> {
  for (const [path, body] of [...LOCAL_ENTRIES, ...EGRESS, ...ROLES]) await client.expect('PUT', path, { body })
}

/** The API paths that show the data, beyond the lists of config entries and ACL objects. */
export const CLUSTER_PATHS = [
  '/v1/local-config/',
  '/v1/effective-config/',
  ...['service-intentions', 'service-resolver'].map((kind) => `${OF_RESOURCE}/${kind}`),
  '/v1/internal/namespace-policies',
  '/v1/connect/intentions/check?source=shop&destination=cart',
  '/v1/connect/intentions/check?source=jobs&destination=cart',
]

/** This release's controller must update the stored roles. With a second set, people's tokens would keep the old rules. */
export async function assertRolesAreAdopted(client: HttpClient): Promise<void> {
  const ids = async () => {
    const lists = ['policies', 'roles', 'binding-rules'].map((list) => client.json('GET', `/v1/acl/${list}`))
    return ((await Promise.all(lists)).flat() as { ID: string }[]).map(({ ID }) => ID).sort()
  }
  const before = await ids()
  const release = { name: 'consul', namespace: 'consul', datacenter: 'dc1' }
  await reconcileAccessRoles(client, ControllerSettings.of(release), { isPrimary: true, reviewer: REVIEWER })
  assert.deepEqual(await ids(), before)
}

/**
 * Pod-bound tokens: their permissions follow the pod's registrations, and nobody but the controller can widen them.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ACL_LOGIN_RESOURCE, ACL_TOKEN_SELF_RESOURCE, HttpClient } from '#client'
import { deleteUnqualifiedNameTokens } from '#kubernetes'
import {
  ACCOUNT_RULE,
  POD_METHOD,
  POD_NODE,
  POD_RULE,
  sidecarOf,
  type TestPod,
  tokenReviewer,
} from '../support/pod-logins.ts'
import { testServers } from '../support/servers.ts'

const MANAGEMENT = '11111111-2222-4333-8444-555555555555'
const NAMESPACED = { 'hanse-namespaced': 'true' }
const NAMES = ['api', 'prod_api', 'prod_api-sidecar-proxy', 'prod_web', 'evil_api', 'default']
const API: TestPod = { namespace: 'prod', name: 'api-1', uid: 'uid-1', account: 'default' }
const EVIL: TestPod = { namespace: 'evil', name: 'api-1', uid: 'uid-2', account: 'api' }

async function cluster(context: TestContext, rules: readonly object[]) {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  // The sidecars have a virtual IP, so that restriction would reject them before the token's binding does.
  const settings = { acl: { ...acl, restrict_address_claims: false } }
  const { agent, client } = await (await testServers(context)).start('s1', settings)
  const kubernetes = await tokenReviewer(context)
  const put = async (path: string, body: object, token = MANAGEMENT) =>
    JSON.parse((await client.expect('PUT', path, { body, token })).body.toString())
  await put('/v1/acl/auth-method', kubernetes.method)
  const ruleIds: string[] = []
  for (const rule of rules) ruleIds.push((await put('/v1/acl/binding-rule', rule)).ID)
  const manager = new HttpClient({ address: agent.ports.http[0] ?? '', token: MANAGEMENT })
  context.after(() => manager.close())
  return {
    ...{ client, manager, put, ruleIds },
    register: (body: object, token = MANAGEMENT) => put('/v1/catalog/register', body, token),
    async login(pod: TestPod, Meta: object = NAMESPACED): Promise<string> {
      const body = { AuthMethod: POD_METHOD, BearerToken: kubernetes.issue(pod), Meta }
      return client.decode(ACL_LOGIN_RESOURCE, await client.expect('POST', ACL_LOGIN_RESOURCE.path, { body })).SecretID
    },
    /** Returns those of NAMES that the token has `service:write` on. */
    async writable(token: string): Promise<string[]> {
      const body = NAMES.map((Segment) => ({ Resource: 'service', Segment, Access: 'write' }))
      const response = await client.expect('POST', '/v1/internal/acl/authorize', { body, token })
      const verdicts: readonly { Allow: boolean }[] = JSON.parse(response.body.toString())
      return NAMES.filter((_, index) => verdicts[index]?.Allow)
    },
  }
}

test("a pod's token can act as exactly the services that are registered for the pod", async (context) => {
  const { client, put, register, login, writable } = await cluster(context, [POD_RULE])
  const token = await login(API)
  // The login's meta names another pod, which must have no effect.
  const evil = await login(EVIL, { pod: 'prod/api-1', uid: API.uid })
  assert.deepEqual(await writable(token), [])
  const sidecar = sidecarOf(API, 'prod_api', { ID: 'primary' })
  await register(sidecar)
  await register(sidecarOf(EVIL, 'evil_api'))
  assert.deepEqual(await writable(token), ['prod_api', 'prod_api-sidecar-proxy'])
  assert.deepEqual(await writable(evil), ['evil_api'])
  assert.deepEqual(await writable(await login({ ...API, namedIn: 'claims' })), ['prod_api', 'prod_api-sidecar-proxy'])
  assert.deepEqual(await writable(await login({ ...API, uid: 'successor' })), [])
  for (const Name of ['api', 'prod_api']) {
    await assert.rejects(put('/v1/config', { Kind: 'service-defaults', Name }, evil), /403/)
  }

  const leaf = async () => (await client.request('GET', '/v1/agent/connect/ca/leaf/prod_api', { token })).status
  // Repeat the request, so that its response is cached.
  for (let count = 0; count < 3; count++) assert.equal(await leaf(), 200)
  const { Service } = sidecarOf(API, 'prod_web', { ID: 'primary' })
  await put('/v1/txn', [{ Service: { Verb: 'set', Node: POD_NODE, Service } }])
  assert.equal(await leaf(), 403)
  assert.deepEqual(await writable(token), ['prod_web'])
  await put('/v1/catalog/deregister', { Node: POD_NODE, ServiceID: 'primary' })
  assert.deepEqual(await writable(token), [])
  assert.deepEqual(await writable(evil), ['evil_api'])
})

test("only a registration on the pod's node, written with node:write, adds to the pod's permissions", async (context) => {
  const { put, register, login, writable } = await cluster(context, [POD_RULE])
  const token = await login(API)
  await register(sidecarOf(API, 'prod_api'))
  // With a copy of its registration, a pod would keep a service after it is no longer selected.
  const copy = { ...sidecarOf(API, 'prod_api', { ID: 'copy' }), SkipNodeUpdate: true }
  await assert.rejects(register(copy, token), /node:write/)
  const set = [{ Service: { Verb: 'set', Node: POD_NODE, Service: copy.Service } }]
  await assert.rejects(put('/v1/txn', set, token), /node:write/)
  await register(
    { ...copy, Service: { ...copy.Service, Meta: { 'pod-uid': API.uid, 'k8s-namespace': 'prod' } } },
    token,
  )
  await put('/v1/catalog/deregister', { Node: POD_NODE, ServiceID: 'api-1-prod_api' })
  for (const Node of ['n2-virtual', 'n1']) await register({ ...sidecarOf(API, 'prod_web'), Node })
  await register(sidecarOf(API, 'evil_api'))
  await register(sidecarOf({ ...API, namespace: 'default' }, 'api'))
  assert.deepEqual(await writable(token), [])
})

test("an API gateway's registration gives its pod the gateway's name, but only within the pod's namespace", async (context) => {
  const { register, login, writable } = await cluster(context, [POD_RULE])
  const token = await login(API)
  const gateway = (Kind: string, name: string) => {
    const { Service, ...node } = sidecarOf(API, name)
    return register({ ...node, Service: { Kind, ID: `${Kind}-${name}`, Service: name, Port: 80, Meta: Service.Meta } })
  }
  await gateway('api-gateway', 'api')
  await gateway('api-gateway', 'evil_api')
  await gateway('terminating-gateway', 'prod_web')
  assert.deepEqual(await writable(token), [])
  await gateway('api-gateway', 'prod_api')
  assert.deepEqual(await writable(token), ['prod_api', 'prod_api-sidecar-proxy'])
})

test('without pod-bound tokens, service:write is enough for any registration, and a namespaced pod is told why it cannot log in', async (context) => {
  const { register, login, client } = await cluster(context, [ACCOUNT_RULE])
  await register(sidecarOf(EVIL, 'api'))
  const token = await login(EVIL, {})
  assert.equal((await client.get(ACL_TOKEN_SELF_RESOURCE, { token })).KubernetesPod, null)
  await register({ ...sidecarOf(EVIL, 'api', { ID: 'copy' }), SkipNodeUpdate: true }, token)
  await assert.rejects(login(EVIL), /no binding rule for pods/)
})

test('the token API can neither create nor change a binding', async (context) => {
  const { client, put, register, login, writable } = await cluster(context, [POD_RULE])
  await register(sidecarOf(API, 'prod_api'))
  const { KubernetesPod } = await client.get(ACL_TOKEN_SELF_RESOURCE, { token: await login(API) })
  assert.deepEqual(KubernetesPod, { Namespace: 'prod', Name: 'api-1', UID: 'uid-1', Node: 'n1' })
  const created = await put('/v1/acl/token', { Local: true, AuthMethod: POD_METHOD, KubernetesPod })
  assert.deepEqual(await writable(created.SecretID), [])
  const evil = await login(EVIL)
  const { AccessorID } = await client.get(ACL_TOKEN_SELF_RESOURCE, { token: evil })
  const updated = await put(`/v1/acl/token/${AccessorID}`, { Local: true, KubernetesPod })
  assert.equal(updated.KubernetesPod.UID, EVIL.uid)
  assert.deepEqual(await writable(evil), [])
  await assert.rejects(put(`/v1/acl/token/${AccessorID}/clone`, {}), /Cannot clone/)
  await assert.rejects(login({ ...API, namedIn: 'nothing' }), /not issued to a pod/)
  await assert.rejects(login({ ...API, namedIn: 'nothing' }, {}), /403/)
})

test("flat names end with the migration, while the user's binding rules keep working", async (context) => {
  const own = {
    ...ACCOUNT_RULE,
    Selector: 'serviceaccount.namespace==prod',
    BindName: `\${serviceaccount.namespace}_web`,
  }
  const { manager, ruleIds, register, login, writable } = await cluster(context, [ACCOUNT_RULE, POD_RULE, own])
  const running = { ...EVIL, namespace: 'default', uid: 'uid-3' }
  await register(sidecarOf(running, 'api'))
  const [flat, kept, namespaced, granted] = [
    await login(EVIL, {}),
    await login(running, {}),
    await login(EVIL),
    await login(API),
  ]
  assert.deepEqual(await writable(flat), ['api'])
  assert.deepEqual(await writable(namespaced), [])
  await manager.expect('DELETE', `/v1/acl/binding-rule/${ruleIds[0]}`)
  await deleteUnqualifiedNameTokens(manager, POD_METHOD)
  await assert.rejects(writable(flat), /ACL not found/)
  assert.deepEqual(await writable(await login(EVIL, {})), [])
  assert.deepEqual(
    [await writable(kept), await writable(namespaced), await writable(granted)],
    [['api'], [], ['prod_web']],
  )
})

test("a token from before the migration is not kept because its login names another namespace's pod", async (context) => {
  const { manager, ruleIds, register, login, writable } = await cluster(context, [ACCOUNT_RULE])
  const forged = await login(EVIL, { pod: 'default/api-1', uid: 'uid-3' })
  const sidecar = sidecarOf({ ...API, namespace: 'default', uid: 'uid-3' }, 'api')
  const Meta = { ...sidecar.Service.Meta, 'k8s-namespaced-pod': 'true' }
  await register({ ...sidecar, Service: { ...sidecar.Service, Meta } })
  assert.deepEqual(await writable(forged), ['api'])
  await manager.expect('DELETE', `/v1/acl/binding-rule/${ruleIds[0]}`)
  await deleteUnqualifiedNameTokens(manager, POD_METHOD)
  await assert.rejects(writable(forged), /ACL not found/)
})

test("a pod's token reads only its own services' entries, unless a binding rule adds a policy", async (context) => {
  const { client, put, register, login } = await cluster(context, [POD_RULE])
  await register(sidecarOf(API, 'prod_api'))
  for (const Name of ['prod_api', 'bank_payments']) {
    await put('/v1/config', { Kind: 'service-resolver', Name })
    await put('/v1/config', { Kind: 'service-intentions', Name, Sources: [{ Name: 'shop_web', Action: 'allow' }] })
  }
  async function readable(token: string) {
    const lists = ['service-resolver', 'service-intentions'].map(async (kind) => {
      const { body } = await client.expect('GET', `/v1/config/${kind}`, { token })
      return JSON.parse(body.toString()).map(({ Name }: { Name: string }) => Name)
    })
    const chain = await client.request('GET', '/v1/discovery-chain/bank_payments', { token })
    return [...(await Promise.all(lists)), chain.status]
  }
  assert.deepEqual(await readable(await login(API)), [['prod_api'], ['prod_api'], 403])
  assert.deepEqual(await readable(await login(EVIL)), [[], [], 403])

  await put('/v1/acl/policy', { Name: 'auditor', Rules: 'service_prefix "" { policy = "read" }' })
  await put('/v1/acl/binding-rule', { AuthMethod: POD_METHOD, BindType: 'policy', BindName: 'auditor' })
  const all = ['bank_payments', 'prod_api']
  assert.deepEqual(await readable(await login(API)), [all, all, 200])
})

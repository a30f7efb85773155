/**
 * Access to token secrets: the first bootstrap call gets the initial token, and all other secrets require acl:write.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { HIDDEN_SECRET } from '#acl'
import { seededRandom, systemClock } from '#base'
import {
  ACLAuthMethod,
  ACLAuthMethodGetRequest,
  ACLAuthMethodSetRequest,
  ACLInitialTokenBootstrapRequest,
  ACLPolicy,
  ACLToken,
  ACLTokenGetRequest,
  ACLTokenListRequest,
  createCertificateAuthority,
} from '#codec'
import { type Datacenter, federation } from '../testing/fixture.ts'
import { authMethodRead, authMethodSet } from './auth-methods.ts'
import { bootstrapTokens, seedAcls } from './bootstrap.ts'
import { tokenList, tokenRead } from './tokens.ts'

async function guarded(context: TestContext, initialManagement: string, reset?: () => number): Promise<Datacenter> {
  const takeBootstrapReset = async () => reset?.()
  const all = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny', takeBootstrapReset } })
  context.after(() => all.close())
  const dc1 = all.of('dc1')
  await seedAcls(dc1.state, { clock: systemClock, random: seededRandom(1) }, { primary: true, initialManagement })
  return dc1
}

const bootstrap = ({ endpoints }: Datacenter) =>
  endpoints.call(bootstrapTokens, ACLInitialTokenBootstrapRequest.of({ Datacenter: 'dc1' }))

test('only the first bootstrap call returns a token, unless the reset index is provided', async (context) => {
  let written = 0
  const dc1 = await guarded(context, '', () => written)
  const { SecretID } = await bootstrap(dc1)
  assert.ok((await dc1.endpoints.permissionsOf(SecretID)).allows.aclWrite())
  await assert.rejects(bootstrap(dc1), { code: 'BOOTSTRAP_DONE' })
  written = dc1.state.read((tx) => tx.aclBootstrapIndex()).value ?? 0
  assert.notEqual((await bootstrap(dc1)).SecretID, SecretID)
  assert.ok(
    (await dc1.endpoints.permissionsOf(SecretID)).allows.aclWrite(),
    'the first token stays valid until it is deleted',
  )
})

test('bootstrap is rejected when the configuration sets the initial management token', async (context) => {
  const dc1 = await guarded(context, 'aaaaaaaa-0000-4000-8000-00000000000a')
  await assert.rejects(bootstrap(dc1), { code: 'BOOTSTRAP_DONE' })
})

test('bootstrap is rejected before the leader has created the initial management token', async (context) => {
  const all = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny', hasInitialManagement: true } })
  context.after(() => all.close())
  await assert.rejects(bootstrap(all.of('dc1')), { code: 'BOOTSTRAP_DONE' })
})

/** Creates two tokens, with acl:read and acl:write. */
async function readerAndWriter({ state }: Datacenter): Promise<readonly [reader: string, writer: string]> {
  const [reader, writer] = ['bbbbbbbb-0000-4000-8000-00000000000b', 'cccccccc-0000-4000-8000-00000000000c']
  await state.write((tx) => {
    for (const [ID, level] of [
      [reader, 'read'],
      [writer, 'write'],
    ] as const) {
      tx.putAclPolicy(ACLPolicy.of({ ID, Name: level, Rules: `acl = "${level}"` }))
      tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: level }] }))
    }
  })
  return [reader, writer]
}

test('acl:read sees tokens with redacted secrets, and acl:write sees the secrets', async (context) => {
  const dc1 = await guarded(context, '')
  const [reader, writer] = await readerAndWriter(dc1)
  const seen = async (Token: string) => {
    const { Tokens } = await dc1.endpoints.call(tokenList, ACLTokenListRequest.of({ Token }))
    const one = await dc1.endpoints.call(tokenRead, ACLTokenGetRequest.of({ TokenID: writer, Token }))
    return [(Tokens ?? []).find(({ AccessorID }) => AccessorID === writer)?.SecretID, one.Token?.SecretID]
  }
  assert.deepEqual(await seen(reader), [HIDDEN_SECRET, HIDDEN_SECRET])
  assert.deepEqual(await seen(writer), [writer, writer])
})

test('acl:read does not reveal the service account JWT of a Kubernetes auth method', async (context) => {
  const dc1 = await guarded(context, '')
  const [reader, writer] = await readerAndWriter(dc1)
  const Config = { Host: 'https://k8s.test', CACert: createCertificateAuthority({}).certPem }
  // Config keys are case-insensitive.
  for (const key of ['ServiceAccountJWT', 'serviceaccountjwt']) {
    const AuthMethod = ACLAuthMethod.of({
      Name: 'k8s',
      Type: 'kubernetes',
      Config: { ...Config, [key]: 'aaa.bbb.ccc' },
    })
    await dc1.endpoints.call(authMethodSet, ACLAuthMethodSetRequest.of({ AuthMethod, Token: writer }))
    const seen = async (Token: string) => {
      const args = ACLAuthMethodGetRequest.of({ AuthMethodName: 'k8s', Token })
      return (await dc1.endpoints.call(authMethodRead, args)).AuthMethod?.Config
    }
    assert.deepEqual(await seen(reader), { ...Config, [key]: HIDDEN_SECRET })
    assert.deepEqual(await seen(writer), { ...Config, [key]: 'aaa.bbb.ccc' })
  }
})

test('bootstrap needs the reset index in a primary whose data comes from a secondary', async (context) => {
  const ID = '11111111-2222-4333-8444-555555555555'
  const sources = { clock: systemClock, random: seededRandom(2) }
  const histories: readonly ((datacenter: Datacenter) => Promise<unknown>)[] = [
    ({ state }) => seedAcls(state, sources, { primary: false, initialManagement: '' }),
    ({ state }) => state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: 'replicated' }))),
    ({ state }) => state.write((tx) => tx.putAclPolicy(ACLPolicy.of({ ID, Name: 'replicated' }))),
  ]
  for (const history of histories) {
    let written = 0
    const dc1 = await guarded(context, '', () => written)
    await history(dc1)
    await assert.rejects(bootstrap(dc1), ({ message }: Error) => {
      written = Number(/reset index: (\d+)/.exec(message)?.[1])
      return written > 0
    })
    assert.ok((await dc1.endpoints.permissionsOf((await bootstrap(dc1)).SecretID)).allows.aclWrite())
    await assert.rejects(bootstrap(dc1), { code: 'BOOTSTRAP_DONE' })
  }
})

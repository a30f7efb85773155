/**
 * Who gets the secret of a token: that of the first token whoever asks first, those of all others who may write ACLs.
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

test('whoever asks first gets the bootstrap token, and nobody after that but with the reset index', async (context) => {
  let written = 0
  const dc1 = await guarded(context, '', () => written)
  const { SecretID } = await bootstrap(dc1)
  assert.ok((await dc1.endpoints.permissionsOf(SecretID)).allows.aclWrite())
  await assert.rejects(bootstrap(dc1), { code: 'BOOTSTRAP_DONE' })
  written = dc1.state.read((tx) => tx.aclBootstrapIndex()).value ?? 0
  assert.notEqual((await bootstrap(dc1)).SecretID, SecretID)
  assert.ok(
    (await dc1.endpoints.permissionsOf(SecretID)).allows.aclWrite(),
    'the first one is good until it is deleted',
  )
})

test('where the configuration names the first token nobody gets one by asking first', async (context) => {
  const dc1 = await guarded(context, 'aaaaaaaa-0000-4000-8000-00000000000a')
  await assert.rejects(bootstrap(dc1), { code: 'BOOTSTRAP_DONE' })
})

/** Two tokens: one may read ACLs, the other may write them. */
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

test('who may read ACLs sees tokens without their secrets, who may write them sees those too', async (context) => {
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

test('who may only read ACLs does not see with which token an auth method asks Kubernetes', async (context) => {
  const dc1 = await guarded(context, '')
  const [reader, writer] = await readerAndWriter(dc1)
  const Config = { Host: 'https://k8s.test', CACert: createCertificateAuthority({}).certPem }
  // Keys are read in any spelling.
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

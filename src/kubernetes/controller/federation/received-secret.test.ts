/**
 * Tests the problems reported for a federation secret that does not match the secondary's settings.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { errorCodeOf, ManualClock } from '#base'
import { createCertificateAuthority } from '#codec'
import type { FederationSecret } from '#federation'
import { ReconcileProgress } from '../../api/progress.ts'
import { encodeSecretData } from '../../api/resources.ts'
import {
  type ExpectedFederationSettings,
  findReceivedSecretProblems,
  parseFederationKubeSecret,
  probePrimaryTls,
} from './received-secret.ts'

const ca = createCertificateAuthority()
const other = createCertificateAuthority()
const SECRET: FederationSecret = {
  caCert: ca.certPem,
  caKey: ca.keyPem,
  serverConfig: { primaryDatacenter: 'dc1', primaryGateways: ['198.51.100.1:443'] },
  gossipEncryptionKey: Buffer.alloc(32).toString('base64'),
  replicationToken: '5c7e2e31-0d3a-4b8e-9f55-000000000000',
}
const EXPECTED: ExpectedFederationSettings = {
  datacenter: 'dc2',
  primaryDatacenter: 'dc1',
  domain: 'consul',
  encryptsGossip: true,
  managesAccess: true,
}
const { gossipEncryptionKey: _key, ...withoutKey } = SECRET
const { replicationToken: _token, ...withoutToken } = SECRET

const CASES: readonly (readonly [string, FederationSecret, ExpectedFederationSettings, RegExp])[] = [
  ['the key of another CA', { ...SECRET, caKey: other.keyPem }, EXPECTED, /^caKey: /],
  ['a corrupt CA certificate', { ...SECRET, caCert: 'x' }, EXPECTED, /^caCert: /],
  [
    'another primary',
    SECRET,
    { ...EXPECTED, primaryDatacenter: 'dc9' },
    /from primary "dc1".*primaryDatacenter is "dc9"/,
  ],
  ["a primary with the secondary's name", SECRET, { ...EXPECTED, datacenter: 'dc1' }, /both named "dc1"/],
  ['no gossip key', withoutKey, EXPECTED, /no gossipEncryptionKey/],
  ['a short gossip key', { ...SECRET, gossipEncryptionKey: 'eA==' }, EXPECTED, /^gossipEncryptionKey: /],
  [
    'a gossip key that the secondary does not use',
    SECRET,
    { ...EXPECTED, encryptsGossip: false },
    /only in the primary/,
  ],
  ['no token', withoutToken, EXPECTED, /no replicationToken/],
  ['a token although the secondary has no ACLs', SECRET, { ...EXPECTED, managesAccess: false }, /only in the primary/],
]

for (const [what, secret, expected, text] of CASES) {
  test(`findReceivedSecretProblems() for a secret with ${what} reports only that problem, with a hint`, () => {
    const problems = findReceivedSecretProblems(secret, expected, Date.now())
    assert.deepEqual(problems.length, 1)
    assert.match(problems[0]?.text ?? '', text)
    assert.notEqual(problems[0]?.hint, '')
  })
}

test('findReceivedSecretProblems() is empty for a matching secret', () => {
  assert.deepEqual(findReceivedSecretProblems(SECRET, EXPECTED, Date.now()), [])
})

test('parseFederationKubeSecret() names the Secret and the key that is missing', () => {
  const found = { metadata: { name: 'consul-federation' }, data: encodeSecretData({ caCert: ca.certPem }) }
  assert.throws(
    () => parseFederationKubeSecret(found),
    (error) => errorCodeOf(error) === 'SECRET_KEY_MISSING' && /"consul-federation": key "caKey"/.test(String(error)),
  )
})

test('waiting for mesh gateways of the primary that do not respond does not count as stuck', async (context) => {
  const silent = createServer((socket) => context.after(() => socket.destroy())).listen(0, '127.0.0.1')
  context.after(() => silent.close())
  await once(silent, 'listening')
  const primaryGateways = [`127.0.0.1:${(silent.address() as AddressInfo).port}`]
  const secret = { ...SECRET, serverConfig: { primaryDatacenter: 'dc1', primaryGateways } }
  const clock = new ManualClock(0, Date.now())
  const progress = new ReconcileProgress(clock)
  const answer = progress.track(() => probePrimaryTls(secret, EXPECTED, { clock, signal: context.signal }))
  await once(silent, 'connection')
  await clock.advance(60_000)
  assert.deepEqual(await answer, { is: 'unreachable' })
  assert.ok(progress.stalledMs < 60_000)
})

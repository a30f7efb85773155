/**
 * Token keys and assertions: what a hashed replica verifies, and what it does not.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HOUR_MS, seededRandom, uuid } from '#base'
import { ACLToken } from '#codec'
import { createTokenAssertion, isValidTokenAssertion, parseTokenAssertion } from './token-assertion.ts'
import { isGuessableSecret, replaceSecretWithVerifier, signWithToken, verifyTokenSignature } from './token-keys.ts'

const SECRET = '6f0c1b52-7a0e-4c55-9d0a-3f1f6a8c2b11'
const NOW_MS = Date.UTC(2026, 0, 1, 0, 1)
const full = ACLToken.of({ SecretID: SECRET })
const hashed = replaceSecretWithVerifier(full)

function verifies(text: string, wallMs = NOW_MS): boolean {
  const assertion = parseTokenAssertion(text)
  return assertion !== undefined && isValidTokenAssertion(hashed, assertion, wallMs)
}

test('the verifier of a secret never changes, because replicas store it', () => {
  assert.equal(hashed.SecretID, '')
  assert.deepEqual(hashed.Verifier, {
    LookupHash: 'GV3riqcf_D7Ej1g23rDkqU1A5jlwbXvhJF5vOuJNAq4',
    PublicKey: 'y3-PIUdWWiUuNVZIGnqA4QPm0IFwMXXAip4htCj2g9Y',
  })
})

test('a full token and its hashed replica verify the same signatures, each for one purpose', () => {
  const message = Buffer.from('dc2')
  const signature = signWithToken(SECRET, 'promotion', message)
  for (const token of [full, hashed]) {
    assert.ok(verifyTokenSignature(token, 'promotion', message, signature))
    assert.ok(!verifyTokenSignature(token, 'assertion', message, signature))
    assert.ok(!verifyTokenSignature(token, 'promotion', Buffer.from('dc3'), signature))
    assert.ok(!verifyTokenSignature(token, 'promotion', message, ''))
  }
})

test('neither the anonymous token nor a token without a verifier verifies anything', () => {
  for (const SecretID of ['anonymous', '']) {
    const signature = signWithToken(SecretID, 'promotion', Buffer.alloc(0))
    assert.ok(!verifyTokenSignature(ACLToken.of({ SecretID }), 'promotion', Buffer.alloc(0), signature))
  }
})

test('an assertion names its datacenter, lasts a good hour, and is the same for a while', () => {
  const assertion = createTokenAssertion(SECRET, 'DC3', NOW_MS)
  assert.equal(parseTokenAssertion(assertion)?.datacenter, 'dc3')
  assert.equal(createTokenAssertion(SECRET, 'dc3', NOW_MS + 60_000), assertion)
  assert.ok(verifies(assertion, NOW_MS + HOUR_MS))
  assert.ok(!verifies(assertion, NOW_MS + 1.2 * HOUR_MS))
  assert.ok(
    createTokenAssertion(SECRET, 'd'.repeat(64), NOW_MS).length <= 256,
    'it fits the limit on the length of tokens',
  )
})

test('what a replica stores cannot make an assertion', () => {
  for (const stored of Object.values(hashed.Verifier ?? {}))
    assert.ok(!verifies(createTokenAssertion(stored, 'dc3', NOW_MS)))
})

test('a changed or shortened assertion is never valid', () => {
  const random = seededRandom(37)
  const below = (limit: number) => Buffer.from(random.bytes(4)).readUInt32BE() % limit
  const assertion = createTokenAssertion(SECRET, 'dc3', NOW_MS)
  for (let round = 0; round < 400; round++) {
    // The signature's last character has unused bits.
    const at = below(assertion.length - 1)
    const changed = assertion.slice(0, at) + String.fromCharCode(below(128)) + assertion.slice(at + 1)
    assert.equal(verifies(changed), changed === assertion, changed)
    assert.equal(parseTokenAssertion(assertion.slice(0, at)), undefined)
    assert.equal(parseTokenAssertion(uuid(random)), undefined)
  }
})

test('only a short configured secret counts as guessable', () => {
  assert.deepEqual(['root', SECRET, 'anonymous', ''].map(isGuessableSecret), [true, false, false, false])
})

/**
 * Proves the possession of an ACL token to a datacenter that must not learn the token's secret.
 *
 * An Ed25519 key pair is derived from the token's secret. A hashed replica of the token stores a verifier in place of
 * the secret. The verifier consists of a hash of the secret, used for lookups, and the public key. Neither value can be
 * presented as a token, but both allow an offline brute-force attack on the secret. A random UUID withstands that
 * attack, whereas a word chosen by an operator may not: see isGuessableSecret().
 */
import { createHmac, createPrivateKey, createPublicKey, type KeyObject, sign, verify } from 'node:crypto'
import { tokenLookupHash } from '#base'
import type { ACLToken, ACLTokenVerifier } from '#codec'
import { ANONYMOUS_SECRET } from './builtin-ids.ts'

/** The domain separation label of a signature. A signature that was made for one purpose is invalid for every other. */
export type SignaturePurpose = 'assertion' | 'merge' | 'promotion'

/** A stored token, with either a secret or a verifier. */
export type VerifiableToken = Pick<ACLToken, 'SecretID' | 'Verifier'>

/** The fixed bytes that precede the 32-byte seed in the PKCS #8 encoding of an Ed25519 key (RFC 8410 §7). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex')
const MIN_UNGUESSABLE_CHARACTERS = 22

function privateKeyOf(secret: string): KeyObject {
  const seed = createHmac('sha256', 'hanse token signing key 1').update(secret).digest()
  return createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, seed]), format: 'der', type: 'pkcs8' })
}

function signedBytes(purpose: SignaturePurpose, message: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(`hanse token ${purpose} 1\0`), message])
}

/** Returns a token's public key in base64url, or '' for the anonymous token, whose secret everybody knows. */
export function tokenPublicKey({ SecretID, Verifier }: VerifiableToken): string {
  if (SecretID === '') return Verifier?.PublicKey ?? ''
  if (SecretID === ANONYMOUS_SECRET) return ''
  return createPublicKey(privateKeyOf(SecretID)).export({ format: 'jwk' }).x ?? ''
}

/** Signs a message with the key derived from a token's secret. @returns the signature in base64url */
export function signWithToken(secret: string, purpose: SignaturePurpose, message: Uint8Array): string {
  return sign(null, signedBytes(purpose, message), privateKeyOf(secret)).toString('base64url')
}

/**
 * Whether a message was signed with the key derived from the token's secret. False for a malformed key or signature.
 */
export function verifyTokenSignature(
  token: VerifiableToken,
  purpose: SignaturePurpose,
  message: Uint8Array,
  signature: string,
): boolean {
  try {
    const key = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x: tokenPublicKey(token) }, format: 'jwk' })
    return verify(null, signedBytes(purpose, message), key, Buffer.from(signature, 'base64url'))
  } catch {
    return false
  }
}

/**
 * Returns a token with a verifier in place of its secret. The resulting empty SecretID cannot be used to authenticate,
 * even on a server of an earlier release, because such a server treats a request with an empty token as anonymous.
 */
export function replaceSecretWithVerifier(token: ACLToken): ACLToken {
  const { SecretID } = token
  if (SecretID === '' || SecretID === ANONYMOUS_SECRET) return token
  return { ...token, SecretID: '', Verifier: verifierOfSecret(SecretID) }
}

/** Returns the hash and the public key of a secret. */
export const verifierOfSecret = (SecretID: string): ACLTokenVerifier => ({
  LookupHash: tokenLookupHash(SecretID),
  PublicKey: tokenPublicKey({ SecretID, Verifier: null }),
})

/**
 * Whether a secret is too short to withstand offline guessing. Only a token set in the configuration can have such a
 * secret.
 */
export function isGuessableSecret(secret: string): boolean {
  return secret !== '' && secret !== ANONYMOUS_SECRET && secret.length < MIN_UNGUESSABLE_CHARACTERS
}

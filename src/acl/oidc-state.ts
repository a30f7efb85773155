/**
 * Seals a pending OIDC login into its `state` parameter. Any server of the datacenter can then complete the login, and
 * a client without a token cannot make a server store anything.
 *
 * The encryption key, the nonce and the PKCE verifier are derived from the datacenter's key, a random salt, the auth
 * method's version and the client's nonce. The browser never sees the client's nonce, so the URL of a redirect is not
 * enough to log in. A replay is harmless, because the provider accepts each authorization code only once.
 */
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'
import type { Random } from '#base'
import type { ACLAuthMethod, ACLLoginParams } from '#codec'

export const OIDC_STATE_KEY_BYTES = 32
const SALT_BYTES = 16
const TAG_BYTES = 16
const CIPHER = 'aes-256-gcm'
/** Each derived key encrypts only one message. */
const IV = new Uint8Array(12)

/** The inputs that must be the same when a state is sealed and when it is opened. */
export interface OidcStateBinding {
  /** The secret that the datacenter's servers share. */
  readonly key: string
  readonly method: Pick<ACLAuthMethod, 'Name' | 'ModifyIndex'>
  readonly clientNonce: string
}

interface PendingLogin {
  readonly expiresWallMs: number
  /** An index into AllowedRedirectURIs, because providers limit the length of the state. */
  readonly redirect: number
  readonly meta: ACLLoginParams['Meta']
}

interface LoginSecrets {
  readonly nonce: string
  readonly verifier: string
}

function derive({ key, method, clientNonce }: OidcStateBinding, salt: Buffer) {
  const bytes = (purpose: string) =>
    createHmac('sha256', key)
      .update(JSON.stringify([purpose, salt.toString('hex'), method.Name, method.ModifyIndex, clientNonce]))
      .digest()
  const [nonce, verifier] = [bytes('nonce').toString('base64url'), bytes('verifier').toString('base64url')]
  return { cipherKey: bytes('state'), nonce, verifier }
}

export function sealOidcState(
  binding: OidcStateBinding,
  { expiresWallMs, redirect, meta }: PendingLogin,
  random: Random,
): LoginSecrets & { readonly state: string } {
  const salt = random.bytes(SALT_BYTES)
  const { cipherKey, ...secrets } = derive(binding, salt)
  const cipher = createCipheriv(CIPHER, cipherKey, IV)
  const sealed = Buffer.concat([cipher.update(JSON.stringify([expiresWallMs, redirect, meta])), cipher.final()])
  return { ...secrets, state: Buffer.concat([salt, cipher.getAuthTag(), sealed]).toString('base64url') }
}

/** Returns undefined unless the state was sealed with the same binding. */
export function openOidcState(binding: OidcStateBinding, state: string): (PendingLogin & LoginSecrets) | undefined {
  const bytes = Buffer.from(state, 'base64url')
  const { cipherKey, ...secrets } = derive(binding, bytes.subarray(0, SALT_BYTES))
  try {
    const decipher = createDecipheriv(CIPHER, cipherKey, IV, { authTagLength: TAG_BYTES })
    decipher.setAuthTag(bytes.subarray(SALT_BYTES, SALT_BYTES + TAG_BYTES))
    const opened = Buffer.concat([decipher.update(bytes.subarray(SALT_BYTES + TAG_BYTES)), decipher.final()])
    const [expiresWallMs, redirect, meta] = JSON.parse(opened.toString())
    return { ...secrets, expiresWallMs, redirect, meta }
  } catch {
    return undefined
  }
}

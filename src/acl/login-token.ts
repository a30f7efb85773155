/**
 * Builds the ACL token that a login creates.
 *
 * Source: docs/protocol/rpc.md §10 "Login"; test/vectors/rpc-cross-dc.json.
 */
import { NS_PER_MS, type Random } from '#base'
import { type ACLAuthMethod, ACLToken, encodeGoJson } from '#codec'
import type { LoginGrants } from './bindings.ts'
import { aclError } from './errors.ts'
import { tokenHash } from './hashes.ts'
import { generateUnusedUuid } from './prepare-policy.ts'
import { formatGoTimestamp } from './prepare-token.ts'
import type { AclObjectLookup } from './stored-objects.ts'

/** Maximum number of entries in a login's meta, and maximum length of a key or value in characters. */
export const MAX_LOGIN_META_ENTRIES = 64
export const MAX_LOGIN_META_CHARACTERS = 512

/** Dependencies for creating a token: a source of unused IDs, and the time in Unix milliseconds. */
export interface LoginTokenDependencies {
  readonly stored: Pick<AclObjectLookup, 'tokenByAccessor' | 'tokenBySecret'>
  readonly random: Random
  readonly wallMs: number
}

/**
 * Builds the token for a login.
 *
 * @param meta - included in the token's description; the Kubernetes integration uses the description to find a pod's
 *   tokens
 * @returns a global token if the method's TokenLocality is global, otherwise a local token. A token that is
 *   bound to a pod is always local, because only this datacenter's catalog has the pod.
 * @throws HanseError LOGIN_INVALID
 */
export function buildLoginToken(
  method: ACLAuthMethod,
  links: LoginGrants & Partial<Pick<ACLToken, 'LoginUser'>>,
  meta: Readonly<Record<string, string>> | null,
  { stored, random, wallMs }: LoginTokenDependencies,
): ACLToken {
  checkLoginMeta(meta)
  const token = ACLToken.of({
    ...links,
    AccessorID: generateUnusedUuid(random, (id) => stored.tokenByAccessor(id)),
    SecretID: generateUnusedUuid(random, (id) => stored.tokenBySecret(id)),
    Description: loginTokenDescription(meta, method.Type),
    Local: method.TokenLocality !== 'global' || links.KubernetesPod !== undefined,
    AuthMethod: method.Name,
    CreateTime: formatGoTimestamp(wallMs),
    ExpirationTime: method.MaxTokenTTL === 0 ? null : formatGoTimestamp(wallMs + method.MaxTokenTTL / NS_PER_MS),
  })
  return { ...token, Hash: tokenHash(token) }
}

/** Returns the description of a login's token, such as `token created via login: {"pod":"default/x"}`. */
export function loginTokenDescription(meta: Readonly<Record<string, string>> | null, methodType = ''): string {
  const text = methodType === 'oidc' ? 'token created via OIDC login' : 'token created via login'
  const entries = Object.entries(meta ?? {})
  return entries.length === 0 ? text : `${text}: ${encodeGoJson(new Map(entries))}`
}

/**
 * Rejects login meta that has too many entries, or a key or value that is too long.
 *
 * @throws HanseError LOGIN_INVALID
 */
export function checkLoginMeta(meta: Readonly<Record<string, string>> | null): void {
  const entries = Object.entries(meta ?? {})
  if (entries.length > MAX_LOGIN_META_ENTRIES) {
    throw aclError('LOGIN_INVALID', {
      problem: `Meta has ${entries.length} entries and the limit is ${MAX_LOGIN_META_ENTRIES}`,
    })
  }
  if (entries.some(([key, value]) => Math.max(key.length, value.length) > MAX_LOGIN_META_CHARACTERS)) {
    throw aclError('LOGIN_INVALID', {
      problem: `an entry of Meta is longer than ${MAX_LOGIN_META_CHARACTERS} characters`,
    })
  }
}

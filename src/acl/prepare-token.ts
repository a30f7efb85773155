/**
 * Validates and normalizes submitted ACL tokens for storage.
 *
 * Source: test/vectors/http-acl.json "acl token".
 */
import { formatDuration, NS_PER_MS, type Random, tokenLookupHash } from '#base'
import type { ACLToken } from '#codec'
import { ANONYMOUS_ACCESSOR, isUuid, RESERVED_ID_PREFIX } from './builtin-ids.ts'
import { prepareAclIdentities } from './check-identities.ts'
import { aclError } from './errors.ts'
import { tokenHash } from './hashes.ts'
import { generateUnusedUuid } from './prepare-policy.ts'
import { HIDDEN_SECRET, isTokenExpired } from './resolve.ts'
import { type AclObjectLookup, resolveAclLinks } from './stored-objects.ts'

/** The allowed range of a token's TTL, in nanoseconds. */
export interface TokenTtlBounds {
  readonly minTtlNs: number
  readonly maxTtlNs: number
}
/** The minimum and maximum token lifetime, as in the test vectors: one minute, and about 292 years. */
export const TOKEN_TTL_BOUNDS: TokenTtlBounds = { minTtlNs: 60e9, maxTtlNs: 2 ** 63 }

/** The context for validating and completing a submitted token. */
export interface PrepareTokenDependencies {
  readonly stored: AclObjectLookup
  readonly random: Random
  /** Milliseconds since 1970. */
  readonly wallMs: number
  readonly bounds: TokenTtlBounds
  /** Whether this datacenter supports local tokens: true in the primary, and in a secondary with token replication. */
  readonly localTokens: boolean
}

/**
 * Prepares a new token. The caller may choose its accessor and secret.
 *
 * @throws HanseError TOKEN_INVALID, TOKEN_EXPIRATION_INVALID, LINK_UNKNOWN, IDENTITY_INVALID, LOCAL_TOKENS_DISABLED
 */
export function prepareNewToken(given: ACLToken, dependencies: PrepareTokenDependencies): ACLToken {
  const { stored, random, wallMs } = dependencies
  checkRequestedId('AccessorID', given.AccessorID, given.AccessorID !== '' && stored.tokenByAccessor(given.AccessorID))
  checkRequestedId('SecretID', given.SecretID, given.SecretID !== '' && stored.tokenBySecret(given.SecretID))
  if (given.Local && !dependencies.localTokens) throw aclError('LOCAL_TOKENS_DISABLED', {})
  const createTime = formatGoTimestamp(wallMs)
  return finalize(
    {
      ...given,
      AccessorID: given.AccessorID || generateUnusedUuid(random, (id) => stored.tokenByAccessor(id)),
      SecretID: given.SecretID || generateUnusedUuid(random, (id) => stored.tokenBySecret(id)),
      Verifier: null,
      KubernetesPod: null,
      LoginUser: null,
      CreateTime: createTime,
      ExpirationTime: expirationTime(given, wallMs, dependencies.bounds),
      ExpirationTTL: 0,
    },
    stored,
  )
}

/**
 * Prepares a token update. Omitted fields are cleared, except for immutable fields.
 *
 * @throws HanseError ACL_UPDATE_NOT_FOUND, TOKEN_CHANGE_REFUSED, LINK_UNKNOWN, IDENTITY_INVALID
 */
export function prepareTokenUpdate(
  given: ACLToken,
  dependencies: Pick<PrepareTokenDependencies, 'stored' | 'wallMs'>,
): ACLToken {
  const { stored } = dependencies
  const before = stored.tokenByAccessor(given.AccessorID)
  if (before === undefined || isTokenExpired(before, dependencies.wallMs)) {
    throw aclError('ACL_UPDATE_NOT_FOUND', { kind: 'token', id: given.AccessorID })
  }
  const refused = forbiddenChange(given, before)
  if (refused !== undefined) throw aclError('TOKEN_CHANGE_REFUSED', { text: refused })
  const { SecretID, Verifier, Local, AuthMethod, KubernetesPod, LoginUser, CreateTime, ExpirationTime } = before
  const immutable = { SecretID, Verifier, Local, AuthMethod, KubernetesPod, LoginUser, CreateTime, ExpirationTime }
  return finalize({ ...given, ...immutable, ExpirationTTL: 0 }, stored)
}

/**
 * Prepares a clone of a token, with the same permissions and expiration, and a new accessor and secret.
 *
 * @throws HanseError TOKEN_CHANGE_REFUSED for a token created by a login, because its clones would outlive a logout
 */
export function prepareTokenClone(
  source: ACLToken,
  description: string,
  dependencies: PrepareTokenDependencies,
): ACLToken {
  if (source.AuthMethod !== '') {
    throw aclError('TOKEN_CHANGE_REFUSED', { text: 'Cannot clone a token created from an auth method' })
  }
  if (source.AccessorID === ANONYMOUS_ACCESSOR) {
    throw aclError('TOKEN_CHANGE_REFUSED', { text: 'Cannot clone the anonymous token' })
  }
  const { stored, random, wallMs } = dependencies
  const clone = {
    ...source,
    AccessorID: generateUnusedUuid(random, (id) => stored.tokenByAccessor(id)),
    SecretID: generateUnusedUuid(random, (id) => stored.tokenBySecret(id)),
    Verifier: null,
    Description: description === '' ? source.Description : description,
    CreateTime: formatGoTimestamp(wallMs),
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  return { ...clone, Hash: tokenHash(clone) }
}

/**
 * Rejects the deletion of the anonymous token or of the token that made the request.
 *
 * @param caller - the accessor ID of the request's token
 * @throws HanseError BUILTIN_IMMUTABLE, TOKEN_CHANGE_REFUSED
 */
export function assertTokenDeletable(accessor: string, caller: string): void {
  if (accessor === ANONYMOUS_ACCESSOR) {
    throw aclError('BUILTIN_IMMUTABLE', { text: 'Delete operation not permitted on the anonymous token' })
  }
  if (accessor.toLowerCase() === caller.toLowerCase()) {
    throw aclError('TOKEN_CHANGE_REFUSED', {
      text: "Deletion of the request's authorization token is not permitted",
    })
  }
}

const UUID_CHARACTERS = 36

/**
 * Rejects a bootstrap secret that is not a UUID. An empty secret is allowed, in which case a secret is generated later.
 *
 * @throws HanseError BOOTSTRAP_SECRET_INVALID
 */
export function checkBootstrapSecret(secret: string): void {
  if (secret === '' || isUuid(secret)) return
  const text = secret.length === UUID_CHARACTERS ? 'uuid is improperly formatted' : 'uuid string is wrong length'
  throw aclError('BOOTSTRAP_SECRET_INVALID', { text })
}

/** Formats a time as RFC 3339 in UTC. Like Go, it omits trailing zeros in the fraction. */
export function formatGoTimestamp(wallMs: number): string {
  return new Date(wallMs).toISOString().replace(/\.?0+Z$/, 'Z')
}

function finalize(token: ACLToken, stored: AclObjectLookup): ACLToken {
  const linked = {
    ...token,
    ...prepareAclIdentities(token, { kind: 'token', local: token.Local }),
    Policies: resolveAclLinks(
      token.Policies,
      { byId: (id) => stored.policyById(id), byName: (name) => stored.policyByName(name) },
      {
        unknownId: (id) => `No such ACL policy with ID "${id}"`,
        unknownName: (name) => `No such ACL policy with name "${name}"`,
      },
    ),
    Roles: resolveAclLinks(
      token.Roles,
      { byId: (id) => stored.roleById(id), byName: (name) => stored.roleByName(name) },
      {
        unknownId: (id) => `No such ACL role with ID "${id}"`,
        unknownName: (name) => `No such ACL role with name "${name}"`,
      },
    ),
  }
  return { ...linked, Hash: tokenHash(linked) }
}

function checkRequestedId(field: 'AccessorID' | 'SecretID', id: string, taken: unknown): void {
  if (id === '') return
  const problem = !isUuid(id)
    ? `${field} - not a valid UUID`
    : id.startsWith(RESERVED_ID_PREFIX)
      ? `${field} - UUIDs with the prefix "${RESERVED_ID_PREFIX}" are reserved`
      : taken
        ? `${field} is already in use`
        : undefined
  if (problem !== undefined) throw aclError('TOKEN_INVALID', { problem })
}

function expirationTime(given: ACLToken, wallMs: number, bounds: TokenTtlBounds): string | null {
  const { ExpirationTTL, ExpirationTime } = given
  if (ExpirationTTL === 0 && ExpirationTime === null) return null
  if (ExpirationTTL !== 0 && ExpirationTime !== null) {
    throw expirationInvalid('ExpirationTTL and ExpirationTime cannot both be set')
  }
  if (ExpirationTTL < 0) throw expirationInvalid(`ExpirationTTL should be > 0 (was ${formatDuration(ExpirationTTL)})`)
  const endMs = ExpirationTime === null ? wallMs + ExpirationTTL / NS_PER_MS : Date.parse(ExpirationTime)
  if (endMs <= wallMs) throw expirationInvalid('ExpirationTime cannot be before CreateTime')
  const ttlNs = ExpirationTime === null ? ExpirationTTL : (endMs - wallMs) * NS_PER_MS
  if (ttlNs < bounds.minTtlNs) throw expirationOutside('less', bounds.minTtlNs, ttlNs)
  if (ttlNs > bounds.maxTtlNs || endMs > LAST_WALL_MS) throw expirationOutside('more', bounds.maxTtlNs, ttlNs)
  return ExpirationTime ?? formatGoTimestamp(endMs)
}

/** The latest allowed expiration time, because RFC 3339 years have at most four digits. */
const LAST_WALL_MS = Date.UTC(9999, 11, 31)

function expirationOutside(side: 'less' | 'more', boundNs: number, ttlNs: number) {
  return expirationInvalid(
    `ExpirationTime cannot be ${side} than ${formatDuration(boundNs)} in the future (was ${formatDuration(ttlNs)})`,
  )
}

function expirationInvalid(text: string) {
  return aclError('TOKEN_EXPIRATION_INVALID', { text })
}

/**
 * Whether an update leaves the secret unchanged. The redaction placeholder is not a change, because a client may read a
 * redacted token and write it back.
 */
function keepsSecret(given: string, { SecretID, Verifier }: ACLToken): boolean {
  if (given === '' || given === SecretID || given === HIDDEN_SECRET) return true
  return Verifier !== null && tokenLookupHash(given) === Verifier.LookupHash
}

function forbiddenChange(given: ACLToken, before: ACLToken): string | undefined {
  if (!keepsSecret(given.SecretID, before)) return "Changing a token's SecretID is not permitted"
  if (given.Local !== before.Local) return `Cannot toggle local mode of ${before.AccessorID}`
  if (given.AuthMethod !== '' && given.AuthMethod !== before.AuthMethod) {
    return `Cannot change AuthMethod of ${before.AccessorID}`
  }
  const wanted = given.ExpirationTime
  const moved = wanted !== null && Date.parse(wanted) !== Date.parse(before.ExpirationTime ?? '')
  return moved || given.ExpirationTTL !== 0 ? `Cannot change expiration time of ${before.AccessorID}` : undefined
}

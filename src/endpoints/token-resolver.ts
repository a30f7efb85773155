/**
 * ACL token resolution: maps a token's secret to its permissions, with an LRU cache.
 *
 * Locally stored tokens are resolved from the tables and cached until a watch invalidates them or they expire. If a
 * token or one of its policies has not been replicated yet, a secondary looks the token up in the primary, so a token
 * that was just created or issued by a login works immediately. The primary's response is cached for the token TTL.
 *
 * While the primary is unreachable, cached and stored tokens stay valid. An unknown token fails with "ACL not found" if
 * token replication is on; otherwise the down policy applies.
 *
 * The down policy never applies while the primary responds, however high the load. Anyone can send made-up tokens, and
 * with the down policy `allow` a flood of them would bypass ACLs. Lookups of unknown tokens are therefore queued,
 * separately from lookups of known tokens.
 *
 * If the primary is no longer the cluster that this datacenter replicates from (for example, it lost its data and
 * started with a new store), known tokens also stay valid and unknown tokens fail with "ACL not found": see
 * primary-verifier.ts.
 *
 * Source: docs/protocol/rpc.md §10 "ACL"; docs/protocol/federation.md §11.
 */
import {
  ANONYMOUS_ACCESSOR,
  ANONYMOUS_SECRET,
  type Authorizer,
  AuthorizerCache,
  aclError,
  builtinPolicyById,
  compileAuthorizer,
  expandToken,
  isTokenExpired,
  parseTokenAssertion,
  policiesForDatacenter,
} from '#acl'
import { BoundedMap, type Clock, clientNetworkKey, errorMessageOf, isAclNotFound, type Logger, MINUTE_MS } from '#base'
import { type ACLPolicy, type ACLRole, ACLToken, type ACLTokenResponse, type ResolvedToken } from '#codec'
import type { ReadTx, State, Watch } from '#state'
import { unknownTokenError } from './acl/bootstrap-marker.ts'
import { derivePodTokenPolicies, hasOnlyPodIdentity } from './acl/pod-permissions.ts'
import { findTokenByCredential, rejectAssertionForOtherDatacenter } from './acl/presented-token.ts'
import { watchAclPreconditions } from './acl-preconditions.ts'
import { type AclSettingsAndTokens, hasTokenReplication } from './acl-settings.ts'
import { endpointError } from './errors.ts'
import { FairSemaphore, type SemaphoreLimits } from './fair-semaphore.ts'
import { AclPermissions, ALL_PERMISSIONS } from './permissions.ts'
import type { PrimaryVerifier } from './primary-verifier.ts'

/** Maximum cached tokens. The least recently used is evicted. */
export const MAX_CACHED_TOKENS = 32_768
/** A resolution sweeps the cache after this many others, or this long after the last sweep. */
const SWEEP_INTERVAL = { resolutions: 1_024, ms: MINUTE_MS }
/** Limits on running and queued lookups of unknown tokens in the primary. Further lookups are rejected. */
export const UNKNOWN_TOKEN_LOOKUP_LIMITS: SemaphoreLimits = { running: 256, waiting: 8192 }
/**
 * Limits on running and queued lookups of previously valid tokens in the primary. The cache size bounds the number of
 * such tokens.
 */
const KNOWN_TOKEN_LOOKUP_LIMITS: SemaphoreLimits = { running: 256, waiting: MAX_CACHED_TOKENS }
/** Longer secrets are rejected: a token is a UUID, an assertion or a value from the configuration. */
const MAX_TOKEN_CHARACTERS = 256

const DENY_ALL = compileAuthorizer([], { defaultPolicy: 'deny', isCatalogOnly: true })
const ALLOW_ALL = compileAuthorizer([], { defaultPolicy: 'allow' })

/** How long resolved permissions stay cached. */
interface Lifetime {
  readonly watch: Watch
  /** When to resolve the token in the primary again; infinite for locally stored tokens. */
  readonly refreshAtMs: number
  /** Whether the token was stored locally. If such a token is later missing from the tables, it has been deleted. */
  readonly isHere: boolean
}

interface Resolved extends Lifetime {
  readonly permissions: AclPermissions
  /** The token's expiration, as wall-clock time. */
  readonly expiresWallMs: number
}

/** A stored token with its policies and roles. */
type LinkedToken = { readonly token: ACLToken } & ReturnType<typeof expandTokenLinks>

const tooManyLookupsError = () =>
  endpointError('TOKEN_NOT_CHECKED', { reason: 'too many lookups of unknown tokens are pending' })

export interface TokenResolverOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly acl: AclSettingsAndTokens
  readonly state: State
  readonly clock: Clock
  readonly log: Logger
  /**
   * Looks up a token by secret in the primary, with its policies and roles. `wasGood` means that the token was valid
   * before.
   */
  readonly fetchFromPrimary: (secret: string, wasGood: boolean) => Promise<ACLTokenResponse>
  readonly primaryVerifier: PrimaryVerifier
  /** Returns whether the primary responds at all. */
  readonly isPrimaryReachable: () => Promise<boolean>
}

export class TokenResolver {
  readonly #options: TokenResolverOptions
  readonly #authorizers: AuthorizerCache
  readonly #keys = new WeakMap<Authorizer, string>()
  readonly #policies = new WeakMap<Authorizer, readonly ACLPolicy[]>()
  /** Cached permissions in LRU order, least recently used first. */
  readonly #resolved = new BoundedMap<string, Resolved>({ maxEntries: MAX_CACHED_TOKENS })
  readonly #inFlight = new Map<string, Promise<AclPermissions>>()
  readonly #known = new FairSemaphore(KNOWN_TOKEN_LOOKUP_LIMITS, tooManyLookupsError)
  readonly #unknown = new FairSemaphore(UNKNOWN_TOKEN_LOOKUP_LIMITS, tooManyLookupsError)
  #lastKey = 0
  #resolutions = 0
  #nextSweepMs = 0
  #isDown = false
  #probe: Promise<boolean> | undefined

  constructor(options: TokenResolverOptions) {
    this.#options = options
    this.#authorizers = new AuthorizerCache({ defaultPolicy: options.acl.defaultPolicy })
  }

  /**
   * Resolves a token from the cache or the local tables.
   *
   * @param token - the secret; empty for the anonymous token
   * @returns undefined if the primary must resolve the token; use resolve() instead
   * @throws HanseError ACL_NOT_FOUND
   */
  resolveLocally(token: string): AclPermissions | undefined {
    const { acl } = this.#options
    if (!acl.enabled) return ALL_PERMISSIONS
    const secret = token === '' ? ANONYMOUS_SECRET : token
    return this.#valid(secret)?.permissions ?? this.#fromTables(secret)
  }

  /** Returns whether a token still has these permissions, as far as is known locally. */
  isCurrent(token: string, permissions: AclPermissions): boolean {
    try {
      return this.resolveLocally(token)?.key === permissions.key
    } catch {
      return false
    }
  }

  /**
   * Like `resolveLocally()`, but falls back to the primary.
   *
   * @param remoteAddress - the client's address, used to queue lookups fairly
   * @throws HanseError ACL_NOT_FOUND, TOKEN_NOT_CHECKED
   */
  resolve(token: string, remoteAddress = ''): AclPermissions | Promise<AclPermissions> {
    const known = this.resolveLocally(token)
    if (known !== undefined) return known
    const secret = token === '' ? ANONYMOUS_SECRET : token
    if (secret.length > MAX_TOKEN_CHARACTERS) throw aclError('ACL_NOT_FOUND', { subject: '' })
    const inFlight = this.#inFlight.get(secret)
    if (inFlight !== undefined) return inFlight
    const turns = this.wasGood(secret) ? this.#known : this.#unknown
    const turn = turns.run(clientNetworkKey(remoteAddress), () => this.#resolveInPrimary(secret))
    const lookup = turn.finally(() => this.#inFlight.delete(secret))
    this.#inFlight.set(secret, lookup)
    return lookup
  }

  /** Like `resolve()`, but returns the policies. @throws HanseError ACL_NOT_FOUND, ACL_DISABLED, TOKEN_NOT_CHECKED */
  async describe(token: string, remoteAddress: string): Promise<ResolvedToken> {
    if (!this.#options.acl.enabled) throw aclError('ACL_DISABLED', {})
    const { accessor, allows } = await this.resolve(token, remoteAddress)
    const Policies = this.#policies.get(allows)
    if (Policies === undefined) throw endpointError('TOKEN_NOT_CHECKED', { reason: 'the primary is unreachable' })
    const expiresWallMs = this.#resolved.get(token === '' ? ANONYMOUS_SECRET : token)?.expiresWallMs ?? 0
    const ExpiresAtMs = Number.isFinite(expiresWallMs) ? expiresWallMs : 0
    return { AccessorID: accessor, Policies, ExpiresAtMs, Local: this.isLocal(token) }
  }

  /** Returns whether a token is stored locally or was resolved before. */
  wasGood(secret: string): boolean {
    const { state } = this.#options
    return this.#resolved.has(secret) || state.read((tx) => tx.aclTokens.bySecret(secret)).value !== undefined
  }

  /**
   * Calls back once when a token's permissions may have changed or been revoked. Call resolve() to find out which.
   *
   * This does not cover permissions granted by the down policy; blocking queries resolve those again periodically.
   */
  onChange(token: string, callback: () => void): () => void {
    const { clock, acl } = this.#options
    const known = acl.enabled ? this.#resolved.get(token === '' ? ANONYMOUS_SECRET : token) : undefined
    if (known === undefined) return () => {}
    const leftMs = Math.min(known.expiresWallMs - clock.wallMs(), known.refreshAtMs - clock.nowMs())
    const timer = Number.isFinite(leftMs) ? clock.after(Math.max(0, leftMs), callback) : undefined
    const unwatch = known.watch.onFire(callback)
    return () => {
      timer?.cancel()
      unwatch()
    }
  }

  /** Returns the accessor ID of a token that is cached or stored, even if it is no longer valid. */
  accessorOf(secret: string): string | undefined {
    const cached = this.#resolved.get(secret)?.permissions.accessor
    return cached ?? this.#options.state.read((tx) => tx.aclTokens.bySecret(secret)).value?.AccessorID
  }

  /** Returns the token to forward to another datacenter. Local tokens are stripped. */
  forwarded(token: string): string {
    return this.isLocal(token) ? '' : token
  }

  /** Returns whether a token is local to this datacenter. */
  isLocal(token: string): boolean {
    const { acl, state } = this.#options
    if (token === '' || !acl.enabled) return false
    const known = state.read((tx) => tx.aclTokens.bySecret(token)).value
    return known?.Local === true
  }

  get #secondary(): boolean {
    return this.#options.datacenter !== this.#options.primaryDatacenter
  }

  #valid(secret: string): Resolved | undefined {
    const known = this.#resolved.get(secret)
    if (known === undefined) return undefined
    const { clock } = this.#options
    if (known.watch.fired || clock.wallMs() >= known.expiresWallMs || clock.nowMs() >= known.refreshAtMs)
      return undefined
    return this.#resolved.touch(secret)
  }

  #fromTables(secret: string): AclPermissions | undefined {
    rejectAssertionForOtherDatacenter(secret, this.#options.datacenter)
    const { value, watch } = this.#find(secret)
    if (value === undefined) {
      if (secret === ANONYMOUS_SECRET) return this.#anonymousFallback(watch)
      // Evict a deleted token from the cache. Otherwise the token would count as previously valid while the primary is
      // unreachable.
      if (this.#resolved.get(secret)?.isHere) this.#resolved.delete(secret)
      if (this.#secondary) return undefined
      const { state, acl } = this.#options
      throw state.read((tx) => unknownTokenError(tx, acl.hasInitialManagement)).value
    }
    this.#rejectExpired(value.token)
    // In a secondary, a missing policy or role may simply not be replicated yet.
    if (this.#secondary && !value.token.Local && value.missing) return undefined
    return this.#cache(secret, value.token, value.policies, {
      watch,
      refreshAtMs: Number.POSITIVE_INFINITY,
      isHere: true,
    })
  }

  #find(secret: string): { readonly value: LinkedToken | undefined; readonly watch: Watch } {
    return this.#options.state.read((tx) => {
      const token = findTokenByCredential(tx, secret, this.#options.clock.wallMs())
      if (token === undefined) return undefined
      const links = expandTokenLinks(tx, token)
      return { token, ...links, missing: links.missing && replicatesFromPrimary(tx) }
    })
  }

  /** Returns the permissions of the anonymous token before it has been created. */
  #anonymousFallback(watch: Watch): AclPermissions {
    const none = ACLToken.of({ AccessorID: ANONYMOUS_ACCESSOR })
    return this.#cache(ANONYMOUS_SECRET, none, [], { watch, refreshAtMs: Number.POSITIVE_INFINITY, isHere: true })
  }

  async #resolveInPrimary(secret: string): Promise<AclPermissions> {
    const { state, clock, acl, primaryVerifier, fetchFromPrimary } = this.#options
    const { value: local, watch } = this.#find(secret)
    const isHere = local !== undefined
    const ttlLifetime = (): Lifetime => ({ watch, refreshAtMs: clock.nowMs() + acl.tokenTtlMs, isHere })
    try {
      const wasGood = this.wasGood(secret)
      // Verify the primary's identity now, because the leader may not have noticed yet that the primary lost its data
      // and started with a new store. Such a primary would reject the tokens of existing services and accept the tokens
      // of its new operators.
      const response = await primaryVerifier.verifiedLookup(() => fetchFromPrimary(secret, wasGood), {
        wasGood,
        own: wasGood,
      })
      if (response === undefined) {
        const known = this.#extended(secret, local, ttlLifetime())
        if (known !== undefined) return known
        throw primaryVerifier.refusal()
      }
      const { Token, ExpandedPolicies, ExpandedRoles } = response
      this.#isDown = false
      if (Token === null || Token.Local) throw aclError('ACL_NOT_FOUND', { subject: '' })
      this.#rejectExpired(Token)
      const { policies } = state.read((tx) =>
        expandTokenLinks(tx, Token, ExpandedPolicies ?? [], ExpandedRoles ?? []),
      ).value
      return this.#cache(secret, Token, policies, ttlLifetime())
    } catch (error) {
      if (isAclNotFound(error)) {
        this.#resolved.delete(secret)
        if (aclError.is(error, 'ACL_NOT_FOUND')) throw error
        throw primaryVerifier.isUndecided ? primaryVerifier.refusal() : aclError('ACL_NOT_FOUND', { subject: '' })
      }
      // Cache the fallback too, or every request would wait for the unreachable primary.
      return this.#extended(secret, local, ttlLifetime()) ?? this.#byDownPolicy(error)
    }
  }

  /** Returns the last known permissions of a token that the primary could not resolve. */
  #extended(secret: string, local: LinkedToken | undefined, lifetime: Lifetime): AclPermissions | undefined {
    const { acl, clock } = this.#options
    const extendsCache = acl.downPolicy === 'extend-cache' || acl.downPolicy === 'async-cache'
    const known = extendsCache ? this.#resolved.get(secret) : undefined
    const before = known !== undefined && clock.wallMs() < known.expiresWallMs ? known : undefined
    // The locally stored token may link to policies that are not replicated yet, whereas the primary's cached response
    // includes those policies. So prefer the cached permissions, unless the local records have changed since that
    // response.
    if (local !== undefined && before?.watch.fired !== false) {
      return this.#cache(secret, local.token, local.policies, lifetime)
    }
    // With token replication, a fired watch for a token that is now missing means that the token was replicated here
    // after the cached lookup, and has since been deleted. Do not extend its cached permissions, even if no request
    // used the token while it was stored here.
    if (before === undefined || (local === undefined && before.watch.fired && hasTokenReplication(acl)))
      return undefined
    this.#resolved.set(secret, { ...before, ...lifetime })
    return before.permissions
  }

  /**
   * Applies `acl.down_policy` to a token that is neither stored locally nor cached.
   *
   * @throws HanseError ACL_NOT_FOUND, TOKEN_NOT_CHECKED
   */
  async #byDownPolicy(error: unknown): Promise<AclPermissions> {
    const { acl } = this.#options
    if (await this.#probePrimary()) throw endpointError('TOKEN_NOT_CHECKED', { reason: errorMessageOf(error) }, error)
    if (hasTokenReplication(acl)) throw aclError('ACL_NOT_FOUND', { subject: '' })
    this.#logPrimaryDown(error)
    const authorizer = acl.downPolicy === 'allow' ? ALLOW_ALL : DENY_ALL
    return new AclPermissions('', authorizer, this.#keyOf(authorizer, true), true)
  }

  /** Checks whether the primary is reachable. Concurrent calls share one probe. */
  #probePrimary(): Promise<boolean> {
    this.#probe ??= this.#options.isPrimaryReachable().finally(() => {
      this.#probe = undefined
    })
    return this.#probe
  }

  /** Logs that the primary is unreachable, once per outage. */
  #logPrimaryDown(error: unknown): void {
    const { acl, log } = this.#options
    if (this.#isDown) return
    this.#isDown = true
    const policy = acl.downPolicy
    log.warn(
      'the primary datacenter is unreachable, so acl.down_policy applies to tokens that the primary must resolve',
      {
        policy,
        error: errorMessageOf(error),
      },
    )
  }

  #rejectExpired(token: ACLToken): void {
    if (isTokenExpired(token, this.#options.clock.wallMs())) throw aclError('ACL_NOT_FOUND', { subject: '' })
  }

  #cache(secret: string, token: ACLToken, policies: readonly ACLPolicy[], lifetime: Lifetime): AclPermissions {
    // Only locally stored records can be write preconditions.
    const isKnownHere = lifetime.refreshAtMs === Number.POSITIVE_INFINITY
    const preconditions = isKnownHere ? watchAclPreconditions(this.#options.state, token.AccessorID) : undefined
    const permissions = this.#permissions(
      token,
      policiesForDatacenter(policies, this.#options.datacenter),
      preconditions,
    )
    const expiresWallMs = Math.min(
      token.ExpirationTime === null ? Number.POSITIVE_INFINITY : Date.parse(token.ExpirationTime),
      parseTokenAssertion(secret)?.expiresWallMs ?? Number.POSITIVE_INFINITY,
    )
    this.#sweepIfDue()
    this.#resolved.set(secret, { ...lifetime, permissions, expiresWallMs })
    return permissions
  }

  /** Drops the invalid entries of stored tokens. The tokens of deleted pods would otherwise fill the cache. */
  #sweepIfDue(): void {
    const nowMs = this.#options.clock.nowMs()
    if (++this.#resolutions < SWEEP_INTERVAL.resolutions && nowMs < this.#nextSweepMs) return
    this.#resolutions = 0
    this.#nextSweepMs = nowMs + SWEEP_INTERVAL.ms
    const wallMs = this.#options.clock.wallMs()
    for (const [secret, { watch, refreshAtMs, expiresWallMs }] of this.#resolved) {
      const isFromTables = refreshAtMs === Number.POSITIVE_INFINITY
      if (isFromTables && (watch.fired || wallMs >= expiresWallMs)) this.#resolved.delete(secret)
    }
  }

  #permissions(token: ACLToken, policies: readonly ACLPolicy[], preconditions?: Watch): AclPermissions {
    const authenticated = token.AccessorID !== ANONYMOUS_ACCESSOR
    const authorizer = this.#authorizers.of(policies, !authenticated || hasOnlyPodIdentity(token))
    this.#policies.set(authorizer, policies)
    return new AclPermissions(
      token.AccessorID,
      authorizer,
      this.#keyOf(authorizer, authenticated),
      authenticated,
      preconditions,
      undefined,
      token.LoginUser ?? undefined,
    )
  }

  #keyOf(authorizer: Authorizer, authenticated: boolean): string {
    let key = this.#keys.get(authorizer)
    if (key === undefined) {
      key = `${++this.#lastKey}`
      this.#keys.set(authorizer, key)
    }
    return authenticated ? key : `${key}?`
  }
}

/** Returns whether this datacenter replicates from the primary, so that missing records may still arrive. */
function replicatesFromPrimary(tx: ReadTx): boolean {
  const followed = tx.followedPrimary()
  return followed === undefined || (followed.Datacenter !== '' && followed.Offered === '')
}

/**
 * Collects a token's policies and roles from the supplied objects and the tables, including the policies of its pod.
 * `missing` is true if a linked policy or role is found in neither place.
 */
export function expandTokenLinks(
  tx: ReadTx,
  token: ACLToken,
  withPolicies: readonly ACLPolicy[] = [],
  withRoles: readonly ACLRole[] = [],
): { policies: readonly ACLPolicy[]; roles: readonly ACLRole[]; missing: boolean } {
  let missing = false
  const found = <T>(value: T | undefined): T | undefined => {
    missing ||= value === undefined
    return value
  }
  const { policies, roles } = expandToken(token, {
    policy: (id) => found(withPolicies.find(({ ID }) => ID === id) ?? tx.aclPolicies.get(id) ?? builtinPolicyById(id)),
    role: (id) => found(withRoles.find(({ ID }) => ID === id) ?? tx.aclRoles.get(id)),
  })
  return { policies: [...policies, ...derivePodTokenPolicies(tx, token)], roles, missing }
}

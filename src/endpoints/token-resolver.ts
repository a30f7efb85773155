/**
 * ACL token resolution: maps a token's secret to its permissions, with an LRU cache.
 *
 * Locally stored tokens are resolved from the tables and cached until a watch invalidates them or they expire. A
 * secondary asks the primary about a token, or a policy of a token, that has not been replicated yet, so a newly
 * created or logged-in token works immediately. The primary's response is cached for the token TTL.
 *
 * While the primary is unreachable, cached and stored tokens stay valid. An unknown token is not found if token
 * replication is on; otherwise the down policy applies. The down policy never applies while the primary responds,
 * however high the load: made-up tokens are free, and with `allow` a flood of them would bypass ACLs. Lookups of
 * unknown tokens are therefore queued, separately from known tokens.
 *
 * While the primary is not the one that this datacenter replicates from, known tokens also stay valid and unknown
 * tokens are not found: see primary-word.ts.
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
  isExpired,
  policiesInForce,
} from '#acl'
import { type Clock, type Logger, messageOf, networkOf } from '#base'
import type { ACLPolicy, ACLRole, ACLToken, ACLTokenResponse } from '#codec'
import type { ReadTx, State, Watch } from '#state'
import { type AclPort, copiesTokens } from './acl-port.ts'
import { endpointError } from './errors.ts'
import { groundsOf } from './grounds.ts'
import { isNotFound, type PrimaryWord } from './primary-word.ts'
import { ALL_RIGHTS, Rights } from './rights.ts'
import { type TurnLimits, Turns } from './turns.ts'

/** Maximum cached tokens. The least recently used is evicted. */
export const MAX_RESOLVED_TOKENS = 8192
/** Limits on running and queued lookups of unknown tokens in the primary. Further lookups are rejected. */
export const UNKNOWN_TOKENS: TurnLimits = { running: 256, waiting: 8192 }
/** The same limits for previously valid tokens, whose number is bounded by the cache size. */
const KNOWN_TOKENS: TurnLimits = { running: 256, waiting: MAX_RESOLVED_TOKENS }
/** Longer secrets are rejected: a token is a UUID or a value from the configuration. */
const MAX_TOKEN_CHARACTERS = 256

const DENY_ALL = compileAuthorizer([], { defaultPolicy: 'deny' })
const ALLOW_ALL = compileAuthorizer([], { defaultPolicy: 'allow' })

/** How long resolved permissions stay cached. */
interface Lifetime {
  readonly watch: Watch
  /** When to resolve the token in the primary again; infinite for locally stored tokens. */
  readonly askAgainMs: number
  /** Whether the token was stored locally. If it then disappears, it was deleted. */
  readonly isHere: boolean
}

interface Resolved extends Lifetime {
  readonly rights: Rights
  /** The token's expiration, as wall-clock time. */
  readonly endsWallMs: number
}

/** A stored token with its policies and roles. */
type LinkedToken = { readonly token: ACLToken } & ReturnType<typeof linked>

const tooMany = () => endpointError('TOKEN_NOT_CHECKED', { reason: 'too many lookups of unknown tokens are pending' })

export interface TokenResolverOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly acl: AclPort
  readonly state: State
  readonly clock: Clock
  readonly log: Logger
  /**
   * Looks up a token by secret in the primary, with its policies and roles. `wasGood` means that it was valid before.
   */
  readonly askPrimary: (secret: string, wasGood: boolean) => Promise<ACLTokenResponse>
  readonly word: PrimaryWord
  /** Returns whether the primary responds at all. */
  readonly primaryAnswers: () => Promise<boolean>
}

export class TokenResolver {
  readonly #options: TokenResolverOptions
  readonly #authorizers: AuthorizerCache
  readonly #keys = new WeakMap<Authorizer, string>()
  /** Cached permissions in LRU order, least recently used first. */
  readonly #resolved = new Map<string, Resolved>()
  readonly #asking = new Map<string, Promise<Rights>>()
  readonly #known = new Turns(KNOWN_TOKENS, tooMany)
  readonly #unknown = new Turns(UNKNOWN_TOKENS, tooMany)
  #lastKey = 0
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
  now(token: string): Rights | undefined {
    const { acl } = this.#options
    if (!acl.enabled) return ALL_RIGHTS
    const secret = token === '' ? ANONYMOUS_SECRET : token
    return this.#valid(secret)?.rights ?? this.#fromTables(secret)
  }

  /** Returns whether a token still has these permissions, as far as is known locally. */
  holds(token: string, rights: Rights): boolean {
    try {
      return this.now(token)?.key === rights.key
    } catch {
      return false
    }
  }

  /**
   * Like `now()`, but falls back to the primary.
   *
   * @param remoteAddress - the client's address, used to queue lookups fairly
   * @throws HanseError ACL_NOT_FOUND, TOKEN_NOT_CHECKED
   */
  resolve(token: string, remoteAddress = ''): Rights | Promise<Rights> {
    const known = this.now(token)
    if (known !== undefined) return known
    const secret = token === '' ? ANONYMOUS_SECRET : token
    if (secret.length > MAX_TOKEN_CHARACTERS) throw aclError('ACL_NOT_FOUND', { subject: '' })
    const asked = this.#asking.get(secret)
    if (asked !== undefined) return asked
    const turns = this.wasGood(secret) ? this.#known : this.#unknown
    const turn = turns.take(networkOf(remoteAddress), () => this.#ask(secret))
    const asking = turn.finally(() => this.#asking.delete(secret))
    this.#asking.set(secret, asking)
    return asking
  }

  /** Returns whether a token is stored locally or was resolved before. */
  wasGood(secret: string): boolean {
    const { state } = this.#options
    return this.#resolved.has(secret) || state.read((tx) => tx.aclTokens.bySecret(secret)).value !== undefined
  }

  /**
   * Calls back once when a token's permissions may have changed or been revoked. Call resolve() to find out which.
   *
   * This does not cover permissions granted by the down policy; blocked requests resolve those again periodically.
   *
   * @returns a function that cancels the subscription
   */
  onChange(token: string, callback: () => void): () => void {
    const { clock, acl } = this.#options
    const known = acl.enabled ? this.#resolved.get(token === '' ? ANONYMOUS_SECRET : token) : undefined
    if (known === undefined) return () => {}
    const leftMs = Math.min(known.endsWallMs - clock.wallMs(), known.askAgainMs - clock.nowMs())
    const timer = Number.isFinite(leftMs) ? clock.after(Math.max(0, leftMs), callback) : undefined
    const unwatch = known.watch.onFire(callback)
    return () => {
      timer?.cancel()
      unwatch()
    }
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
    if (known.watch.fired || clock.wallMs() >= known.endsWallMs || clock.nowMs() >= known.askAgainMs) return undefined
    this.#resolved.delete(secret)
    this.#resolved.set(secret, known)
    return known
  }

  #fromTables(secret: string): Rights | undefined {
    const { value, watch } = this.#find(secret)
    if (value === undefined) {
      if (secret === ANONYMOUS_SECRET) return this.#nobody(watch)
      // Evict a deleted token, or it would count as previously valid while the primary is unreachable.
      if (this.#resolved.get(secret)?.isHere) this.#resolved.delete(secret)
      if (this.#secondary) return undefined
      throw aclError('ACL_NOT_FOUND', { subject: '' })
    }
    this.#refuseExpired(value.token)
    // In a secondary, a missing policy or role may simply not be replicated yet.
    if (this.#secondary && !value.token.Local && value.missing) return undefined
    return this.#keep(secret, value.token, value.policies, {
      watch,
      askAgainMs: Number.POSITIVE_INFINITY,
      isHere: true,
    })
  }

  #find(secret: string): { readonly value: LinkedToken | undefined; readonly watch: Watch } {
    return this.#options.state.read((tx) => {
      const token = tx.aclTokens.bySecret(secret)
      if (token === undefined) return undefined
      const links = linked(tx, token)
      return { token, ...links, missing: links.missing && copiesPrimary(tx) }
    })
  }

  /** Returns the permissions of the anonymous token before it has been created. */
  #nobody(watch: Watch): Rights {
    const none = { AccessorID: ANONYMOUS_ACCESSOR, ExpirationTime: null }
    return this.#keep(ANONYMOUS_SECRET, none, [], { watch, askAgainMs: Number.POSITIVE_INFINITY, isHere: true })
  }

  async #ask(secret: string): Promise<Rights> {
    const { state, clock, acl, word, askPrimary } = this.#options
    const { value: local, watch } = this.#find(secret)
    const isHere = local !== undefined
    const forAWhile = (): Lifetime => ({ watch, askAgainMs: clock.nowMs() + acl.tokenTtlMs, isHere })
    try {
      const wasGood = this.wasGood(secret)
      // Verify the primary's identity now, because the leader may not have noticed a change yet. A primary that lost
      // its data would deny existing services and admit its new operators.
      const told = await word.heard(() => askPrimary(secret, wasGood), { wasGood, own: wasGood })
      if (told === undefined) {
        const known = this.#extended(secret, local, forAWhile())
        if (known !== undefined) return known
        throw word.refusal()
      }
      const { Token, ExpandedPolicies, ExpandedRoles } = told
      this.#isDown = false
      if (Token === null || Token.Local) throw aclError('ACL_NOT_FOUND', { subject: '' })
      this.#refuseExpired(Token)
      const { policies } = state.read((tx) => linked(tx, Token, ExpandedPolicies ?? [], ExpandedRoles ?? [])).value
      return this.#keep(secret, Token, policies, forAWhile())
    } catch (error) {
      if (isNotFound(error)) {
        this.#resolved.delete(secret)
        if (aclError.is(error, 'ACL_NOT_FOUND')) throw error
        throw word.isUndecided ? word.refusal() : aclError('ACL_NOT_FOUND', { subject: '' })
      }
      // Cache the fallback too, or every request would wait for the unreachable primary.
      return this.#extended(secret, local, forAWhile()) ?? this.#byDownPolicy(error)
    }
  }

  /** Returns the last known permissions of a token that the primary could not resolve. */
  #extended(secret: string, local: LinkedToken | undefined, lifetime: Lifetime): Rights | undefined {
    const { acl, clock } = this.#options
    const extendsCache = acl.downPolicy === 'extend-cache' || acl.downPolicy === 'async-cache'
    const known = extendsCache ? this.#resolved.get(secret) : undefined
    const before = known !== undefined && clock.wallMs() < known.endsWallMs ? known : undefined
    // The local record may lack policies that the primary returned. It takes precedence only if it has changed since.
    if (local !== undefined && before?.watch.fired !== false) {
      return this.#keep(secret, local.token, local.policies, lifetime)
    }
    // With token replication, a token that arrived after the primary's response and is now gone was deleted, even if it
    // was never used here.
    if (before === undefined || (local === undefined && before.watch.fired && copiesTokens(acl))) return undefined
    this.#resolved.set(secret, { ...before, ...lifetime })
    return before.rights
  }

  /**
   * Applies `acl.down_policy` to a completely unknown token.
   *
   * @throws HanseError ACL_NOT_FOUND, TOKEN_NOT_CHECKED
   */
  async #byDownPolicy(error: unknown): Promise<Rights> {
    const { acl } = this.#options
    if (await this.#primaryAnswers()) throw endpointError('TOKEN_NOT_CHECKED', { reason: messageOf(error) }, error)
    if (copiesTokens(acl)) throw aclError('ACL_NOT_FOUND', { subject: '' })
    this.#tellDown(error)
    const authorizer = acl.downPolicy === 'allow' ? ALLOW_ALL : DENY_ALL
    return new Rights('', authorizer, this.#keyOf(authorizer, true), true)
  }

  /** Probes the primary. Concurrent callers share one probe. */
  #primaryAnswers(): Promise<boolean> {
    this.#probe ??= this.#options.primaryAnswers().finally(() => {
      this.#probe = undefined
    })
    return this.#probe
  }

  /** Logs that the primary is unreachable, once per outage. */
  #tellDown(error: unknown): void {
    const { acl, log } = this.#options
    if (this.#isDown) return
    this.#isDown = true
    const policy = acl.downPolicy
    log.warn('the primary datacenter is unreachable, applying acl.down_policy to its tokens', {
      policy,
      error: messageOf(error),
    })
  }

  #refuseExpired(token: ACLToken): void {
    if (isExpired(token, this.#options.clock.wallMs())) throw aclError('ACL_NOT_FOUND', { subject: '' })
  }

  #keep(
    secret: string,
    token: Pick<ACLToken, 'AccessorID' | 'ExpirationTime'>,
    policies: readonly ACLPolicy[],
    lifetime: Lifetime,
  ): Rights {
    // Only locally stored records can be write preconditions.
    const isKnownHere = lifetime.askAgainMs === Number.POSITIVE_INFINITY
    const grounds = isKnownHere ? groundsOf(this.#options.state, token.AccessorID) : undefined
    const rights = this.#rights(token, policiesInForce(policies, this.#options.datacenter), grounds)
    const endsWallMs = token.ExpirationTime === null ? Number.POSITIVE_INFINITY : Date.parse(token.ExpirationTime)
    this.#resolved.delete(secret)
    this.#resolved.set(secret, { ...lifetime, rights, endsWallMs })
    const oldest = this.#resolved.size > MAX_RESOLVED_TOKENS ? this.#resolved.keys().next().value : undefined
    if (oldest !== undefined) this.#resolved.delete(oldest)
    return rights
  }

  #rights(token: Pick<ACLToken, 'AccessorID'>, policies: readonly ACLPolicy[], grounds?: Watch): Rights {
    const authorizer = this.#authorizers.of(policies)
    const authenticated = token.AccessorID !== ANONYMOUS_ACCESSOR
    return new Rights(token.AccessorID, authorizer, this.#keyOf(authorizer, authenticated), authenticated, grounds)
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

/**
 * Returns whether missing records may still arrive from the primary, which requires that this datacenter follows it.
 */
function copiesPrimary(tx: ReadTx): boolean {
  const followed = tx.followedPrimary()
  return followed === undefined || (followed.Datacenter !== '' && followed.Offered === '')
}

/**
 * Collects a token's policies and roles from the supplied objects and the tables. `missing` is true if any is in
 * neither.
 */
export function linked(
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
  return { policies, roles, missing }
}

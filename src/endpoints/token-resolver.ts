/**
 * A token's secret → what its bearer may do, here and now.
 *
 * What this datacenter knows is answered from the tables, and kept until something that it was made of changes (a watch
 * tells), or the token ends. A secondary asks the primary about a token, or a policy of one, that has not arrived yet:
 * so a token that was made a moment ago, by a login too, is good at once. That answer counts for a while.
 *
 * What counts while the primary is gone: what is known of a token; where all tokens are copied here, an unknown one is none; else the
 * down policy decides. It never decides while the primary answers, however many ask: made-up tokens cost nothing, and with `allow` a
 * flood of them would be a way in. So they wait for their turn, and known ones do not wait with them.
 *
 * While the primary is not the one that is copied, what is known counts as well, and an unknown token is none: see primary-word.ts.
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

/** Tokens whose rights are kept; the one that was used longest ago goes. */
export const MAX_RESOLVED_TOKENS = 8192
/** Unknown tokens that the primary is asked about at a time, and those that wait; what is beyond is refused. */
export const UNKNOWN_TOKENS: TurnLimits = { running: 256, waiting: 8192 }
/** The same limits for tokens that were valid before, of which there are no more than are cached. */
const KNOWN_TOKENS: TurnLimits = { running: 256, waiting: MAX_RESOLVED_TOKENS }
/** A longer one is none: tokens are UUIDs, or what a configuration names. */
const MAX_TOKEN_CHARACTERS = 256

const DENY_ALL = compileAuthorizer([], { defaultPolicy: 'deny' })
const ALLOW_ALL = compileAuthorizer([], { defaultPolicy: 'allow' })

/** How long rights are kept. */
interface Lifetime {
  readonly watch: Watch
  /** When the primary has to be asked again; never, for what is known here. */
  readonly askAgainMs: number
  /** Whether the tables had the token: once they do not, it was deleted. */
  readonly isHere: boolean
}

interface Resolved extends Lifetime {
  readonly rights: Rights
  /** The wall time at which the token ends. */
  readonly endsWallMs: number
}

/** A token of the tables, with what it links to. */
type LinkedToken = { readonly token: ACLToken } & ReturnType<typeof linked>

const tooMany = () => endpointError('TOKEN_NOT_CHECKED', { reason: 'too many unknown tokens are asked about' })

export interface TokenResolverOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly acl: AclPort
  readonly state: State
  readonly clock: Clock
  readonly log: Logger
  /** Asks the primary about a token by its secret, with all that it links to. `wasGood`: it was valid before. */
  readonly askPrimary: (secret: string, wasGood: boolean) => Promise<ACLTokenResponse>
  readonly word: PrimaryWord
  /** Whether the primary answers anything. */
  readonly primaryAnswers: () => Promise<boolean>
}

export class TokenResolver {
  readonly #options: TokenResolverOptions
  readonly #authorizers: AuthorizerCache
  readonly #keys = new WeakMap<Authorizer, string>()
  /** The rights that are kept, in the order of their last use, the oldest first. */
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
   * @param token - the secret; empty for the anonymous token
   * @returns undefined when the primary has to be asked: use resolve()
   * @throws HanseError ACL_NOT_FOUND
   */
  now(token: string): Rights | undefined {
    const { acl } = this.#options
    if (!acl.enabled) return ALL_RIGHTS
    const secret = token === '' ? ANONYMOUS_SECRET : token
    return this.#valid(secret)?.rights ?? this.#fromTables(secret)
  }

  /** Whether these are still the rights of a token, as far as that is known without asking anybody. */
  holds(token: string, rights: Rights): boolean {
    try {
      return this.now(token)?.key === rights.key
    } catch {
      return false
    }
  }

  /**
   * As `now()`, asking the primary where that is needed.
   *
   * @param remoteAddress - from where the token came; where many ask, clients have their turns one after the other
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

  /** Whether a token is here, or was good before. */
  wasGood(secret: string): boolean {
    const { state } = this.#options
    return this.#resolved.has(secret) || state.read((tx) => tx.aclTokens.bySecret(secret)).value !== undefined
  }

  /**
   * Calls back once when the rights of a token may have become others, or none: resolve() says which.
   *
   * Not for rights that only the down policy gives: whoever waits asks again from time to time.
   *
   * @returns cancels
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

  /** The token as another datacenter may see it: one that is good only here stays here. */
  forwarded(token: string): string {
    return this.isLocal(token) ? '' : token
  }

  /** Whether a token is one of this datacenter alone. */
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
      // While the primary is gone, a deleted token must not count on as one that was good.
      if (this.#resolved.get(secret)?.isHere) this.#resolved.delete(secret)
      if (this.#secondary) return undefined
      throw aclError('ACL_NOT_FOUND', { subject: '' })
    }
    this.#refuseExpired(value.token)
    // In a secondary what is missing may only not have arrived yet.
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

  /** The anonymous token before there is one. */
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
      // It is asked at once whose word it is, since the leader may not have noticed yet: services would be refused by a primary that
      // has lost its data, and its new operators let in.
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
      // What counts now does so for a while, too: else every call would wait for a primary that does not answer.
      return this.#extended(secret, local, forAWhile()) ?? this.#byDownPolicy(error)
    }
  }

  /** What is known of a token that the primary could not be asked about. */
  #extended(secret: string, local: LinkedToken | undefined, lifetime: Lifetime): Rights | undefined {
    const { acl, clock } = this.#options
    const extendsCache = acl.downPolicy === 'extend-cache' || acl.downPolicy === 'async-cache'
    const known = extendsCache ? this.#resolved.get(secret) : undefined
    const before = known !== undefined && clock.wallMs() < known.endsWallMs ? known : undefined
    // What is here may lack policies that the primary told of. Once it has changed since, it is the newer word.
    if (local !== undefined && before?.watch.fired !== false) {
      return this.#keep(secret, local.token, local.policies, lifetime)
    }
    // Where all are copied, one that came after the primary's word and is gone was deleted, though nobody may have used it here.
    if (before === undefined || (local === undefined && before.watch.fired && copiesTokens(acl))) return undefined
    this.#resolved.set(secret, { ...before, ...lifetime })
    return before.rights
  }

  /**
   * Applies `acl.down_policy` to a token that nothing is known of.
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

  /** Asks whether the primary answers, once for all who want to know it at the same time. */
  #primaryAnswers(): Promise<boolean> {
    this.#probe ??= this.#options.primaryAnswers().finally(() => {
      this.#probe = undefined
    })
    return this.#probe
  }

  /** Logs that the primary does not answer, once and not for every request. */
  #tellDown(error: unknown): void {
    const { acl, log } = this.#options
    if (this.#isDown) return
    this.#isDown = true
    const policy = acl.downPolicy
    log.warn('the primary cannot be reached, acl.down_policy decides about its tokens', {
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
    // What only the primary knows cannot be relied on here.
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

/** Whether what is missing may come from the primary: not before somebody has decided that it is copied. */
function copiesPrimary(tx: ReadTx): boolean {
  const followed = tx.followedPrimary()
  return followed === undefined || (followed.Datacenter !== '' && followed.Offered === '')
}

/** Policies and roles of a token, from the tables and from what came with it; `missing`: some are in neither. */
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

/**
 * A client agent's token resolution: asks a server, and caches the permissions for `acl.token_ttl`.
 *
 * `acl.down_policy` applies only if no server with the store responds, never after a limit or a server's error. Unknown
 * tokens are not cached, and their lookups have a queue of their own, so that made-up tokens cannot delay a revocation.
 */
import {
  ANONYMOUS_ACCESSOR,
  type Authorizer,
  AuthorizerCache,
  aclError,
  compileAuthorizer,
  type DefaultPolicy,
} from '#acl'
import { BoundedMap, type Clock, clientNetworkKey, errorMessageOf, type Logger } from '#base'
import type { ResolvedToken } from '#codec'
import { RateLimitedLog } from '#net'
import type { AclSettingsAndTokens } from '../acl-settings.ts'
import { endpointError } from '../errors.ts'
import { FairSemaphore, type SemaphoreLimits } from '../fair-semaphore.ts'
import { AclPermissions, ALL_PERMISSIONS } from '../permissions.ts'
import type { ServerLink } from './server-link.ts'
import { lookUpToken } from './token-lookup.ts'

/** Maximum cached tokens. The least recently used is evicted. */
export const MAX_AGENT_CACHED_TOKENS = 4_096
const LOOKUP_LIMITS: SemaphoreLimits = { running: 64, waiting: MAX_AGENT_CACHED_TOKENS }
const MAX_TOKEN_CHARACTERS = 256
/** How long permissions are extended after a failed lookup. */
const EXTENSION_MS = 2_000
/** The accessor ID that Consul reports for permissions from the down policy. */
const DOWN_ACCESSOR = 'primary-dc-down'

interface CachedToken {
  readonly permissions: AclPermissions
  readonly defaultPolicy: DefaultPolicy
  readonly isLocal: boolean
  readonly expiresWallMs: number
  /** The value of `#epoch` when the lookup began. */
  readonly epoch: number
  readonly refreshAtMs: number
}

interface Lookup {
  readonly epoch: number
  readonly permissions: Promise<AclPermissions>
}

export interface TokenCacheOptions {
  readonly datacenter: string
  readonly acl: AclSettingsAndTokens
  readonly link: ServerLink
  readonly clock: Clock
  readonly log: Logger
}

const tooManyLookups = () => endpointError('TOKEN_LOOKUPS_FULL', { limit: LOOKUP_LIMITS.waiting })

export class TokenCache {
  readonly #options: TokenCacheOptions
  readonly #log: RateLimitedLog
  readonly #tokens = new BoundedMap<string, CachedToken>({ maxEntries: MAX_AGENT_CACHED_TOKENS })
  readonly #lookups = new Map<string, Lookup>()
  readonly #known = new FairSemaphore(LOOKUP_LIMITS, tooManyLookups)
  readonly #unknown = new FairSemaphore(LOOKUP_LIMITS, tooManyLookups)
  readonly #authorizers = {
    allow: new AuthorizerCache({ defaultPolicy: 'allow' }),
    deny: new AuthorizerCache({ defaultPolicy: 'deny' }),
  }
  readonly #keys = new WeakMap<Authorizer, number>()
  #lastKey = 0
  #epoch = 0

  constructor(options: TokenCacheOptions) {
    this.#options = options
    this.#log = new RateLimitedLog(options.log, options.clock)
  }

  /** Returns a token's permissions if they are cached and within their TTL. */
  current(token: string): AclPermissions | undefined {
    if (!this.#options.acl.enabled) return ALL_PERMISSIONS
    const known = this.#unexpired(token)
    return known?.epoch === this.#epoch && this.#options.clock.nowMs() < known.refreshAtMs
      ? known.permissions
      : undefined
  }

  /** Returns the permissions that a token keeps while no server responds. */
  duringOutage(token: string): AclPermissions | undefined {
    const isDenied = this.#options.acl.downPolicy === 'deny'
    return this.current(token) ?? (isDenied ? undefined : this.#unexpired(token)?.permissions)
  }

  /** @throws HanseError ACL_NOT_FOUND, TOKEN_LOOKUPS_FULL; the server's error */
  resolve(token: string, remoteAddress = ''): AclPermissions | Promise<AclPermissions> {
    const current = this.current(token)
    if (current !== undefined) {
      this.#tokens.touch(token)
      return current
    }
    const { acl, link } = this.#options
    const lookup = this.#sharedLookup(token, remoteAddress)
    const known = this.#extendable(token)
    const mayWait = acl.downPolicy !== 'async-cache' && !link.isDown
    if (known === undefined || mayWait) return lookup
    lookup.catch(() => {})
    return known.permissions
  }

  /** Like `resolve()`, but asks a server even if the token is cached. */
  async resolveAgain(token: string, remoteAddress = ''): Promise<AclPermissions> {
    const { acl, link } = this.#options
    if (!acl.enabled || link.isDown) return this.resolve(token, remoteAddress)
    this.#lookups.delete(token)
    return this.#sharedLookup(token, remoteAddress)
  }

  /** Ends the TTL of all tokens. */
  expireAll(): void {
    this.#epoch++
  }

  /** Calls back when a token is due to be resolved again. @returns a function that cancels the subscription */
  onChange(token: string, callback: () => void): () => void {
    const { clock, acl } = this.#options
    const known = this.#tokens.get(token)
    const leftMs = known
      ? Math.min(known.refreshAtMs - clock.nowMs(), known.expiresWallMs - clock.wallMs())
      : acl.tokenTtlMs
    const timer = clock.after(leftMs > 0 ? leftMs : EXTENSION_MS, callback)
    return () => timer.cancel()
  }

  /** Returns the accessor ID of a cached token. */
  accessorOf(token: string): string | undefined {
    return this.#tokens.get(token)?.permissions.accessor
  }

  /** Whether a token is cached, and local to this datacenter. */
  isLocal(token: string): boolean {
    return this.#tokens.get(token)?.isLocal === true
  }

  #unexpired(token: string): CachedToken | undefined {
    const { clock, acl } = this.#options
    const known = this.#tokens.get(token)
    return known?.defaultPolicy === acl.defaultPolicy && clock.wallMs() < known.expiresWallMs ? known : undefined
  }

  #extendable(token: string): CachedToken | undefined {
    const { downPolicy } = this.#options.acl
    return downPolicy === 'extend-cache' || downPolicy === 'async-cache' ? this.#unexpired(token) : undefined
  }

  #sharedLookup(token: string, remoteAddress: string): Promise<AclPermissions> {
    if (token.length > MAX_TOKEN_CHARACTERS) throw aclError('ACL_NOT_FOUND', { subject: '' })
    const running = this.#lookups.get(token)
    if (running?.epoch === this.#epoch) return running.permissions
    const isKnown = this.#tokens.has(token)
    const { link, datacenter } = this.#options
    const epoch = this.#epoch
    // Only the latest lookup of a token changes the cache, because responses can overtake each other.
    const isLatest = () => this.#lookups.get(token) === lookup
    const keep = (cached: CachedToken | undefined) => {
      if (!isLatest()) return
      if (cached === undefined) this.#tokens.delete(token)
      else this.#tokens.set(token, cached)
    }
    const permissions = (isKnown ? this.#known : this.#unknown)
      .run(clientNetworkKey(remoteAddress), () => lookUpToken(link, datacenter, token, isKnown))
      .then((resolved) => {
        const cached = this.#compile(resolved, epoch)
        keep(cached)
        return cached.permissions
      })
      .catch((error: unknown) => this.#afterFailure(token, error, epoch, keep))
      .finally(() => isLatest() && this.#lookups.delete(token))
    const lookup: Lookup = { epoch, permissions }
    this.#lookups.set(token, lookup)
    return permissions
  }

  #compile({ AccessorID, Policies, ExpiresAtMs, Local }: ResolvedToken, epoch: number): CachedToken {
    const { defaultPolicy, tokenTtlMs } = this.#options.acl
    const authorizer = this.#authorizers[defaultPolicy].of(Policies ?? [], AccessorID === ANONYMOUS_ACCESSOR)
    const key = this.#keys.get(authorizer) ?? ++this.#lastKey
    this.#keys.set(authorizer, key)
    return {
      permissions: new AclPermissions(AccessorID, authorizer, `${key}`, AccessorID !== ANONYMOUS_ACCESSOR),
      defaultPolicy,
      isLocal: Local,
      expiresWallMs: ExpiresAtMs || Number.POSITIVE_INFINITY,
      epoch,
      refreshAtMs: this.#options.clock.nowMs() + tokenTtlMs,
    }
  }

  #afterFailure(
    token: string,
    error: unknown,
    epoch: number,
    keep: (cached: CachedToken | undefined) => void,
  ): AclPermissions {
    const { acl, link, clock } = this.#options
    if (aclError.is(error, 'ACL_DISABLED')) return ALL_PERMISSIONS
    if (aclError.is(error) || endpointError.is(error, 'REMOTE_REFUSED')) {
      keep(undefined)
      throw aclError.is(error) ? error : aclError('ACL_NOT_FOUND', { subject: '' }, error)
    }
    const current = this.current(token)
    if (current !== undefined) return current
    const known = this.#extendable(token)
    if (known !== undefined) {
      keep({ ...known, epoch, refreshAtMs: clock.nowMs() + EXTENSION_MS })
      return known.permissions
    }
    if (!link.foundNoServer(error)) throw error
    if (clock.wallMs() >= (this.#tokens.get(token)?.expiresWallMs ?? Number.POSITIVE_INFINITY)) {
      throw aclError('ACL_NOT_FOUND', { subject: '' })
    }
    const { downPolicy } = acl
    this.#log.warn('down', 'no server with the store responds, so acl.down_policy applies to a token', {
      policy: downPolicy,
      error: errorMessageOf(error),
    })
    const defaultPolicy = downPolicy === 'allow' || downPolicy === 'deny' ? downPolicy : acl.defaultPolicy
    return new AclPermissions(DOWN_ACCESSOR, compileAuthorizer([], { defaultPolicy }), DOWN_ACCESSOR, true)
  }
}

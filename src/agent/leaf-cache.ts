/**
 * The cache of leaf certificates for this agent's services. The cache obtains certificates on request, renews them
 * before expiry, and serves blocking queries.
 *
 * The leaf manager in ca/ decides when to renew. This file generates keys, gets CSRs signed and holds blocking queries.
 * Private keys stay in memory and are sent only to authorized clients.
 */
import { generateKeyPair, type KeyObject } from 'node:crypto'
import {
  type Clock,
  credentialHash,
  DAY_MS,
  errorCodeOf,
  errorMessageOf,
  FairEvictionSet,
  HanseError,
  type Logger,
  MINUTE_MS,
  PerTickTaskLimiter,
  type Random,
  type Timer,
} from '#base'
import {
  applyLeafManagerInput,
  buildServiceSpiffeId,
  caError,
  formatSpiffeId,
  type LeafManagerInput,
  MAX_CACHED_LEAF_CERTS,
  newLeafManagerState,
  nextLeafManagerTickMs,
  privateKeyToPem,
  type SpiffeId,
  serverCertificateSans,
} from '#ca'
import type { CARoot, CertificateRequestOptions, IssuedCert } from '#codec'
import { isDenial } from './services/remote/denials.ts'

/** A leaf that has not been requested for this long is evicted and no longer renewed. */
const EVICT_AFTER_MS = DAY_MS
const MAX_TICK_MS = 60_000
const MIN_TICK_MS = 100
/** Each signature blocks the thread for a millisecond or two. */
const SIGNATURES_PER_TICK = 2
/**
 * How long a request for a new leaf waits while the CA is unavailable. This equals the time that RPCs wait for a
 * leader.
 */
const CA_WAIT_MS = 7_000

/**
 * A leaf certificate is considered in use, and protected from eviction, for this long after a request. Active clients
 * poll more often than this.
 */
const IN_USE_MS = 15 * MINUTE_MS

/** A leaf certificate, with the index that a blocking query passes to wait for the next certificate. */
export interface LeafCertResult {
  readonly certificate: IssuedCert
  readonly index: number
}

/** An ingress gateway's host names, which only a server's own CA signs. */
interface HostNames {
  readonly hostNames?: readonly string[]
}

interface LeafRequest {
  readonly uri: string
  /** The token with which a remote CA is asked. */
  readonly token: string
  firstRequestedMs: number
  lastRequestedMs: number
  /** The API client that requested this leaf most recently. The leaf counts against that client's quota. */
  client: string
  index: number
  /** The certificate's SANs, other than its SPIFFE ID. */
  readonly names: Pick<CertificateRequestOptions, 'dnsNames' | 'ipAddresses'> & HostNames
  readonly waiting: Set<() => void>
  /** The reason why no certificate has been issued yet. */
  error: HanseError | undefined
  /** Whether the trust domain has changed, so that the waiting requests need a leaf with another SPIFFE ID. */
  isObsolete?: boolean
}

/** Blocking query options for a leaf. */
export interface LeafQueryOptions extends HostNames {
  readonly minIndex: number
  readonly waitMs: number
  readonly signal: AbortSignal
  readonly client?: string
  /** The caller's token. */
  readonly token?: string
}

/** The CA, as the cache sees it: a server's own, or that of a client agent's servers. */
export interface LeafSource {
  /**
   * Whether the CA authorizes each signature by the caller's token. Callers with different tokens then get different
   * leaves, so that the agent cannot give a key to a caller whom the servers would deny.
   */
  readonly isRemote: boolean
  /** Returns "" while there is no CA. */
  trustDomain(): string
  /** Returns undefined while there is no CA. `isPrompt` is explained in `LeafManagerState`. */
  roots(): { readonly roots: readonly CARoot[]; readonly isPrompt: boolean } | undefined
  /** Calls back whenever the roots may have changed, until the returned function is called. */
  watchRoots(onChange: () => void): () => void
  sign(
    request: CertificateRequestOptions & HostNames,
    caller: { readonly token: string; readonly isFirstOfProxy: boolean },
  ): Promise<IssuedCert>
  /** Returns the lowest index that a new leaf may have. */
  index(): number
}

export interface LeafCacheDependencies {
  readonly source: LeafSource
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

function makeKey(): Promise<KeyObject> {
  return new Promise((resolve, reject) => {
    generateKeyPair('ec', { namedCurve: 'P-256' }, (error, _publicKey, privateKey) =>
      error ? reject(error) : resolve(privateKey),
    )
  })
}

/** Wakes all waiting requests. Each callback removes itself from `waiting`. */
function wakeAll(waiting: Iterable<() => void>): void {
  for (const wake of [...waiting]) wake()
}

/**
 * Returns the time at which to report `error` to the requests that are waiting for a service's first leaf certificate.
 * A CA that is restarting or at its rate limit gets a grace period. So does every error of a remote CA other than a
 * denial. Other errors fail the requests immediately.
 */
function failureDeadlineMs(error: HanseError, { firstRequestedMs }: LeafRequest, isRemote: boolean): number {
  const isBusy = caError.is(error, 'CA_NOT_READY') || caError.is(error, 'CA_RATE_LIMITED')
  const isTransient = isBusy || (isRemote && !isDenial(error))
  return isTransient ? firstRequestedMs + CA_WAIT_MS : Number.NEGATIVE_INFINITY
}

export class LeafCache {
  readonly #datacenter: string
  readonly #dependencies: LeafCacheDependencies
  /** The leaves by key: the SPIFFE ID, followed by hashes of the token and the host names if there are any. */
  readonly #wanted = new Map<string, LeafRequest>()
  /** The keys of the cached leaves, grouped by the API client whose quota they count against. */
  readonly #slots: FairEvictionSet<string>
  /** The time at which the CA roots became unavailable. Undefined while the roots are available. */
  #rootlessSinceMs: number | undefined
  /** Requests waiting for the CA roots. */
  readonly #rootless = new Set<() => void>()
  readonly #signatures = new PerTickTaskLimiter(SIGNATURES_PER_TICK)
  #manager = newLeafManagerState()
  #timer: Timer | undefined
  /** Undefined until the cache has started. */
  #cancelWatch: (() => void) | undefined
  #onChange: () => void = () => {}
  #stopped = false

  /** Creates an empty cache. @param limit - maximum number of cached leaf certificates */
  constructor(datacenter: string, dependencies: LeafCacheDependencies, limit = MAX_CACHED_LEAF_CERTS) {
    this.#datacenter = datacenter
    this.#slots = new FairEvictionSet(limit)
    this.#dependencies = dependencies
  }

  /** Starts to watch the CA roots. The first request does this too. */
  start(): void {
    if (this.#cancelWatch || this.#stopped) return
    this.#cancelWatch = this.#dependencies.source.watchRoots(() => this.#rootsChanged())
    this.#rootsChanged()
    this.#schedule()
  }

  /** Requests the leaves that were never issued again, without waiting for their backoff. */
  retryFailed(): void {
    for (const [key, wanted] of this.#wanted) {
      const leaf = this.#manager.leafs.get(key)
      if (this.#stopped || !wanted.error || leaf?.certificate || leaf?.requestedAtMs !== undefined) continue
      wanted.firstRequestedMs = this.#dependencies.clock.nowMs()
      this.#step({ kind: 'forget', uri: key })
      this.#step({ kind: 'want', uri: key })
    }
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#cancelWatch?.()
    wakeAll(this.#rootless)
    for (const { waiting } of this.#wanted.values()) wakeAll(waiting)
  }

  /**
   * Returns a service's leaf once the leaf's index exceeds `minIndex`, or the current leaf when the wait times out.
   *
   * @param options.client - the requester whose quota the leaf counts against; by default each service has a separate
   *   quota
   * @throws CA_NOT_READY if the CA stays unavailable beyond a grace period for startup or restore; CA_TOO_MANY_LEAFS;
   *   signing errors
   */
  get(service: string, options: LeafQueryOptions): Promise<LeafCertResult> {
    const names = options.hostNames ? { hostNames: options.hostNames } : {}
    return this.#get((trustDomain) => buildServiceSpiffeId(trustDomain, this.#datacenter, service), names, options)
  }

  /** Like `get()`, but returns this server's certificate, which has the datacenter's server names as DNS SANs. */
  server(domain: string, options: LeafQueryOptions): Promise<LeafCertResult> {
    const datacenter = this.#datacenter
    const idOf = (trustDomain: string) => ({ kind: 'server', trustDomain, partition: 'default', datacenter }) as const
    return this.#get(idOf, serverCertificateSans(datacenter, domain), options)
  }

  /** Returns the certificate that this server presents to peers. Its only DNS SAN is their SNI. */
  async peeringServer(sni: string, signal: AbortSignal): Promise<LeafCertResult['certificate']> {
    const datacenter = this.#datacenter
    const idOf = (trustDomain: string) => ({ kind: 'server', trustDomain, partition: 'default', datacenter }) as const
    const options = { minIndex: 0, waitMs: CA_WAIT_MS, signal, variant: sni }
    return (await this.#get(idOf, { dnsNames: [sni] }, options)).certificate
  }

  /** @param options.variant - tells apart the leaves of one identity */
  async #get(
    idOf: (trustDomain: string) => SpiffeId,
    names: LeafRequest['names'],
    options: LeafQueryOptions & { readonly variant?: string },
  ): Promise<LeafCertResult> {
    const deadline = this.#dependencies.clock.nowMs() + options.waitMs
    const { isRemote } = this.#dependencies.source
    this.start()
    const uri = formatSpiffeId(idOf(await this.#trustDomain(deadline, options.signal)))
    const token = isRemote ? (options.token ?? '') : ''
    const hashes = [token, names.hostNames?.join() ?? options.variant ?? ''].flatMap((each) =>
      each === '' ? [] : credentialHash(each),
    )
    const key = [uri, ...hashes].join(' ')
    if (names.hostNames && !this.#wanted.has(key)) this.#forgetEarlierHostNames(uri)
    const wanted = this.#want(key, options.client ?? uri, { uri, token, names })
    for (;;) {
      if (wanted.isObsolete) {
        const waitMs = Math.max(CA_WAIT_MS, deadline - this.#dependencies.clock.nowMs())
        return this.#get(idOf, names, { ...options, minIndex: 0, waitMs })
      }
      const certificate = this.#wanted.get(key) === wanted ? this.#manager.leafs.get(key)?.certificate : undefined
      const over = this.#dependencies.clock.nowMs() >= deadline || options.signal.aborted || this.#stopped
      if (certificate && (wanted.index > options.minIndex || over)) return { certificate, index: wanted.index }
      const failed = certificate ? undefined : wanted.error
      const until = failed ? Math.min(deadline, failureDeadlineMs(failed, wanted, isRemote)) : deadline
      if (failed && this.#dependencies.clock.nowMs() >= until) throw failed
      if (over) throw caError('CA_NOT_READY', {})
      await this.#waitForChange(wanted.waiting, until, options.signal)
    }
  }

  /** Waits for the CA roots and returns their trust domain. @throws CA_NOT_READY if the CA roots stay unavailable */
  async #trustDomain(deadline: number, signal: AbortSignal): Promise<string> {
    for (;;) {
      const known = this.#dependencies.source.trustDomain()
      if (known !== '') return known
      const until = Math.min(deadline, (this.#rootlessSinceMs ?? 0) + CA_WAIT_MS)
      if (this.#dependencies.clock.nowMs() >= until || signal.aborted || this.#stopped)
        throw caError('CA_NOT_READY', {})
      await this.#waitForChange(this.#rootless, until, signal)
    }
  }

  /** Returns all cached leaf certificates as PEM. */
  certificates(): readonly string[] {
    return [...this.#manager.leafs.values()].flatMap(({ certificate }) => (certificate ? [certificate.CertPEM] : []))
  }

  /** Returns when the first cached certificate of a service expires; 0 if there is none. */
  firstServiceExpiryMs(): number {
    const ends = [...this.#manager.leafs.values()].flatMap(({ certificate }) =>
      certificate?.Service ? Date.parse(certificate.ValidBefore) : [],
    )
    return ends.length === 0 ? 0 : Math.min(...ends)
  }

  /** Returns the key IDs of the CAs that signed the cached leaf certificates. */
  authorityKeyIds(): readonly string[] {
    return [...this.#manager.leafs.values()].map(({ authorityKeyId }) => authorityKeyId)
  }

  /** Sets the callback to run when the cached leaf certificates may have changed. Replaces any previous callback. */
  onChange(listener: () => void): void {
    this.#onChange = listener
  }

  #want(key: string, client: string, leaf: Pick<LeafRequest, 'uri' | 'token' | 'names'>): LeafRequest {
    const nowMs = this.#dependencies.clock.nowMs()
    const known = this.#wanted.get(key)
    if (known) this.#slots.release(known.client, key)
    else if (this.#slots.taken >= this.#slots.limit) this.#evictOne(client)
    this.#slots.acquire(client, key)
    if (known) return Object.assign(known, { client, lastRequestedMs: nowMs })
    const waiting = new Set<() => void>()
    const wanted: LeafRequest = {
      ...leaf,
      firstRequestedMs: nowMs,
      lastRequestedMs: nowMs,
      client,
      index: 0,
      waiting,
      error: undefined,
    }
    this.#wanted.set(key, wanted)
    this.#step({ kind: 'want', uri: key })
    return wanted
  }

  /**
   * Makes room in the cache. Finds the client with the most cached leaves, and evicts that client's least recently used
   * leaf. If that leaf is still in use, it is evicted only if its owner has at least two more leaves than `client`, the
   * requester.
   *
   * @throws CA_TOO_MANY_LEAFS if the leaf cannot be evicted
   */
  #evictOne(client: string): void {
    const key = this.#slots.next ?? ''
    const oldest = this.#wanted.get(key)
    if (oldest === undefined) return
    const isInUse = this.#dependencies.clock.nowMs() - oldest.lastRequestedMs < IN_USE_MS
    const tooMany = caError('CA_TOO_MANY_LEAFS', { limit: this.#slots.limit })
    if (isInUse && this.#slots.heldBy(oldest.client) <= this.#slots.heldBy(client) + 1) throw tooMany
    oldest.error = tooMany
    this.#forget(key, oldest)
    wakeAll(oldest.waiting)
  }

  /** Otherwise each change of a gateway's hosts would occupy the cache for a day. */
  #forgetEarlierHostNames(uri: string): void {
    for (const [key, wanted] of this.#wanted) {
      if (wanted.uri === uri && wanted.names.hostNames && wanted.waiting.size === 0) this.#forget(key, wanted)
    }
  }

  #forget(key: string, { client }: LeafRequest): void {
    this.#wanted.delete(key)
    this.#slots.release(client, key)
    this.#step({ kind: 'forget', uri: key })
  }

  #waitForChange(waiting: Set<() => void>, until: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#dependencies
    return new Promise((resolve) => {
      const done = () => {
        waiting.delete(done)
        timer.cancel()
        signal.removeEventListener('abort', done)
        resolve()
      }
      const timer = clock.after(Math.max(0, until - clock.nowMs()), done)
      waiting.add(done)
      signal.addEventListener('abort', done, { once: true })
    })
  }

  #step(input: LeafManagerInput): void {
    const { clock, random } = this.#dependencies
    const { state, effects } = applyLeafManagerInput(this.#manager, input, { nowMs: clock.wallMs(), random })
    this.#manager = state
    if (input.kind === 'issued' || input.kind === 'forget') this.#onChange()
    for (const effect of effects) {
      if (effect.kind === 'issue') void this.#issue(effect.uri)
      else if (effect.kind === 'changed') this.#changed(effect.uri)
      else this.#unavailable(effect.uri)
    }
    this.#schedule()
  }

  #changed(key: string): void {
    const wanted = this.#wanted.get(key)
    if (!wanted) return
    wanted.error = undefined
    wanted.index = Math.max(wanted.index + 1, this.#dependencies.source.index())
    wakeAll(wanted.waiting)
  }

  /**
   * After signing fails, wakes the requests that are waiting for the first certificate of this SPIFFE ID. The leaf
   * manager retries the signing by itself.
   */
  #unavailable(key: string): void {
    wakeAll(this.#wanted.get(key)?.waiting ?? [])
  }

  async #issue(key: string): Promise<void> {
    const { source, log } = this.#dependencies
    const wanted = this.#wanted.get(key)
    if (!wanted) return
    const { uri, token, names } = wanted
    try {
      const privateKey = await makeKey()
      await this.#signatures.wait(wanted.client)
      const isFirstOfProxy = wanted.client === uri && wanted.index === 0
      const certificate = await source.sign({ key: privateKey, uris: [uri], ...names }, { token, isFirstOfProxy })
      this.#step({ kind: 'issued', uri: key, certificate, keyPem: privateKeyToPem(privateKey) })
    } catch (error) {
      if (this.#stopped) return
      wanted.error = error instanceof HanseError ? error : caError('CA_NOT_READY', {}, error)
      log.warn('failed to sign a leaf certificate', { uri, code: errorCodeOf(error), error: errorMessageOf(error) })
      this.#step({ kind: 'refused', uri: key, reason: errorMessageOf(error) })
      // The leaf of a denied token is neither renewed nor served any longer.
      if (!source.isRemote || !isDenial(error) || this.#wanted.get(key) !== wanted) return
      this.#forget(key, wanted)
      wakeAll(wanted.waiting)
    }
  }

  #rootsChanged(): void {
    const value = this.#dependencies.source.roots()
    this.#forgetOtherTrustDomains()
    if (value) this.#step({ kind: 'roots', ...value })
    this.#rootlessSinceMs =
      value === undefined ? (this.#rootlessSinceMs ?? this.#dependencies.clock.nowMs()) : undefined
    if (value !== undefined) wakeAll(this.#rootless)
  }

  #forgetOtherTrustDomains(): void {
    const trustDomain = this.#dependencies.source.trustDomain()
    if (trustDomain === '') return
    const prefix = `spiffe://${trustDomain}/`.toLowerCase()
    for (const [key, wanted] of this.#wanted) {
      if (wanted.uri.toLowerCase().startsWith(prefix)) continue
      wanted.isObsolete = true
      this.#forget(key, wanted)
      wakeAll(wanted.waiting)
    }
  }

  #schedule(): void {
    this.#timer?.cancel()
    if (this.#stopped) return
    const { clock } = this.#dependencies
    const at = nextLeafManagerTickMs(this.#manager)
    const delayMs = at === undefined ? MAX_TICK_MS : Math.min(MAX_TICK_MS, Math.max(MIN_TICK_MS, at - clock.wallMs()))
    this.#timer = clock.after(delayMs, () => {
      this.#forgetUnused()
      this.#step({ kind: 'tick' })
    })
  }

  #forgetUnused(): void {
    const oldest = this.#dependencies.clock.nowMs() - EVICT_AFTER_MS
    for (const [key, wanted] of this.#wanted) {
      if (wanted.lastRequestedMs <= oldest && wanted.waiting.size === 0) this.#forget(key, wanted)
    }
  }
}

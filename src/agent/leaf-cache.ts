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
  type CADriver,
  caError,
  formatSpiffeId,
  type LeafManagerInput,
  MAX_CACHED_LEAF_CERTS,
  newLeafManagerState,
  nextLeafManagerTickMs,
  privateKeyToPem,
  readCARootsForClients,
  type SpiffeId,
  serverCertificateSans,
  trustDomainForClusterId,
} from '#ca'
import { CASignRequest, type CertificateRequestOptions, createCertificateRequest, type IssuedCert } from '#codec'
import { connectCa, type RpcEndpoints } from '#endpoints'
import type { State } from '#state'

/** A leaf that has not been requested for this long is evicted and no longer renewed. */
const EVICT_AFTER_MS = DAY_MS
const MAX_TICK_MS = 60_000
const MIN_TICK_MS = 100
/** Each signature blocks the thread for a few milliseconds. */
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

interface LeafRequest {
  readonly firstRequestedMs: number
  lastRequestedMs: number
  /** The API client that requested this leaf most recently. The leaf counts against that client's quota. */
  client: string
  index: number
  /** The certificate's SANs, other than its SPIFFE ID. */
  readonly names: Pick<CertificateRequestOptions, 'dnsNames' | 'ipAddresses'>
  readonly waiting: Set<() => void>
  /** The reason why no certificate has been issued yet. */
  error: HanseError | undefined
  /** Whether the trust domain has changed, so that the waiting requests need a leaf with another SPIFFE ID. */
  isObsolete?: boolean
}

/** Blocking query options for a leaf. */
export interface LeafQueryOptions {
  readonly minIndex: number
  readonly waitMs: number
  readonly signal: AbortSignal
  readonly client?: string
}

export interface LeafCacheDependencies {
  readonly endpoints: RpcEndpoints
  readonly ca?: Pick<CADriver, 'sign'> | undefined
  readonly state: State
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
 * CA_NOT_READY gets a grace period, because the CA may only be restarting. Other errors fail the requests immediately.
 */
function failureDeadlineMs(error: HanseError, { firstRequestedMs }: LeafRequest): number {
  return caError.is(error, 'CA_NOT_READY') ? firstRequestedMs + CA_WAIT_MS : Number.NEGATIVE_INFINITY
}

export class LeafCache {
  readonly #datacenter: string
  readonly #dependencies: LeafCacheDependencies
  readonly #wanted = new Map<string, LeafRequest>()
  /** The SPIFFE IDs of the cached leaves, grouped by the API client whose quota they count against. */
  readonly #slots: FairEvictionSet<string>
  /** The time at which the CA roots became unavailable. Undefined while the roots are available. */
  #rootlessSinceMs: number | undefined
  /** Requests waiting for the CA roots. */
  readonly #rootless = new Set<() => void>()
  readonly #signatures = new PerTickTaskLimiter(SIGNATURES_PER_TICK)
  #manager = newLeafManagerState()
  #timer: Timer | undefined
  #cancelWatch: () => void = () => {}
  #onChange: () => void = () => {}
  #stopped = false

  /** Creates an empty cache. @param limit - maximum number of cached leaf certificates */
  constructor(datacenter: string, dependencies: LeafCacheDependencies, limit = MAX_CACHED_LEAF_CERTS) {
    this.#datacenter = datacenter
    this.#slots = new FairEvictionSet(limit)
    this.#dependencies = dependencies
  }

  start(): void {
    this.#watchRoots()
    this.#schedule()
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#cancelWatch()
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
    return this.#get((trustDomain) => buildServiceSpiffeId(trustDomain, this.#datacenter, service), {}, options)
  }

  /** Like `get()`, but returns this server's certificate, which has the datacenter's server names as DNS SANs. */
  server(domain: string, options: LeafQueryOptions): Promise<LeafCertResult> {
    const datacenter = this.#datacenter
    const idOf = (trustDomain: string) => ({ kind: 'server', trustDomain, partition: 'default', datacenter }) as const
    return this.#get(idOf, serverCertificateSans(datacenter, domain), options)
  }

  async #get(
    idOf: (trustDomain: string) => SpiffeId,
    names: LeafRequest['names'],
    options: LeafQueryOptions,
  ): Promise<LeafCertResult> {
    const deadline = this.#dependencies.clock.nowMs() + options.waitMs
    const clusterId = await this.#clusterId(deadline, options.signal)
    const uri = formatSpiffeId(idOf(trustDomainForClusterId(clusterId)))
    const wanted = this.#want(uri, options.client ?? uri, names)
    for (;;) {
      if (wanted.isObsolete) {
        const waitMs = Math.max(CA_WAIT_MS, deadline - this.#dependencies.clock.nowMs())
        return this.#get(idOf, names, { ...options, minIndex: 0, waitMs })
      }
      const certificate = this.#manager.leafs.get(uri)?.certificate
      const over = this.#dependencies.clock.nowMs() >= deadline || options.signal.aborted || this.#stopped
      if (certificate && (wanted.index > options.minIndex || over)) return { certificate, index: wanted.index }
      const failed = certificate ? undefined : wanted.error
      const until = failed ? Math.min(deadline, failureDeadlineMs(failed, wanted)) : deadline
      if (failed && this.#dependencies.clock.nowMs() >= until) throw failed
      if (over) throw caError('CA_NOT_READY', {})
      await this.#waitForChange(wanted.waiting, until, options.signal)
    }
  }

  /** Waits for the CA roots and returns their cluster ID. @throws CA_NOT_READY if the CA roots stay unavailable */
  async #clusterId(deadline: number, signal: AbortSignal): Promise<string> {
    for (;;) {
      const known = this.#dependencies.state.read((tx) => tx.caRoots()).value?.ClusterID ?? ''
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

  #want(uri: string, client: string, names: LeafRequest['names']): LeafRequest {
    const nowMs = this.#dependencies.clock.nowMs()
    const known = this.#wanted.get(uri)
    if (known) this.#slots.release(known.client, uri)
    else if (this.#slots.taken >= this.#slots.limit) this.#evictOne(client)
    this.#slots.acquire(client, uri)
    if (known) return Object.assign(known, { client, lastRequestedMs: nowMs })
    const waiting = new Set<() => void>()
    const wanted: LeafRequest = {
      firstRequestedMs: nowMs,
      lastRequestedMs: nowMs,
      client,
      index: 0,
      names,
      waiting,
      error: undefined,
    }
    this.#wanted.set(uri, wanted)
    this.#step({ kind: 'want', uri })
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
    const uri = this.#slots.next ?? ''
    const oldest = this.#wanted.get(uri)
    if (oldest === undefined) return
    const isInUse = this.#dependencies.clock.nowMs() - oldest.lastRequestedMs < IN_USE_MS
    const tooMany = caError('CA_TOO_MANY_LEAFS', { limit: this.#slots.limit })
    if (isInUse && this.#slots.heldBy(oldest.client) <= this.#slots.heldBy(client) + 1) throw tooMany
    oldest.error = tooMany
    this.#forget(uri, oldest)
    wakeAll(oldest.waiting)
  }

  #forget(uri: string, { client }: LeafRequest): void {
    this.#wanted.delete(uri)
    this.#slots.release(client, uri)
    this.#step({ kind: 'forget', uri })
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

  #changed(uri: string): void {
    const wanted = this.#wanted.get(uri)
    if (!wanted) return
    wanted.error = undefined
    wanted.index = Math.max(wanted.index + 1, this.#dependencies.state.index)
    wakeAll(wanted.waiting)
  }

  /**
   * After signing fails, wakes the requests that are waiting for the first certificate of this SPIFFE ID. The leaf
   * manager retries the signing by itself.
   */
  #unavailable(uri: string): void {
    wakeAll(this.#wanted.get(uri)?.waiting ?? [])
  }

  async #issue(uri: string): Promise<void> {
    const { endpoints, ca, log } = this.#dependencies
    const wanted = this.#wanted.get(uri)
    try {
      const key = await makeKey()
      await this.#signatures.wait(wanted?.client ?? uri)
      const CSR = createCertificateRequest({ key, uris: [uri], ...wanted?.names })
      const request = CASignRequest.of({ CSR, Datacenter: this.#datacenter })
      // After a restart, no proxy gets its intentions before it has a leaf. The cache's size bounds these signatures.
      const isFirstOfProxy = wanted?.client === uri && wanted.index === 0
      const certificate = await (ca && isFirstOfProxy
        ? ca.sign(CSR, { isExempt: true })
        : endpoints.call(connectCa.sign, request, { internal: true }))
      this.#step({ kind: 'issued', uri, certificate, keyPem: privateKeyToPem(key) })
    } catch (error) {
      if (wanted) wanted.error = error instanceof HanseError ? error : caError('CA_NOT_READY', {}, error)
      log.warn('failed to sign a leaf certificate', { uri, code: errorCodeOf(error), error: errorMessageOf(error) })
      this.#step({ kind: 'refused', uri, reason: errorMessageOf(error) })
    }
  }

  #watchRoots(): void {
    const { value, watch } = this.#dependencies.state.read(
      (tx) =>
        tx.caRoots() && { roots: readCARootsForClients(tx), isPrompt: Boolean(tx.federationTrust()?.IssuerBinding) },
    )
    this.#forgetOtherTrustDomains()
    if (value) this.#step({ kind: 'roots', ...value })
    this.#rootlessSinceMs =
      value === undefined ? (this.#rootlessSinceMs ?? this.#dependencies.clock.nowMs()) : undefined
    if (value !== undefined) wakeAll(this.#rootless)
    this.#cancelWatch = watch.onFire(() => {
      if (!this.#stopped) this.#watchRoots()
    })
  }

  #forgetOtherTrustDomains(): void {
    const clusterId = this.#dependencies.state.read((tx) => tx.caRoots()).value?.ClusterID
    if (!clusterId) return
    const prefix = `spiffe://${trustDomainForClusterId(clusterId)}/`.toLowerCase()
    for (const [uri, wanted] of this.#wanted) {
      if (uri.toLowerCase().startsWith(prefix)) continue
      wanted.isObsolete = true
      this.#forget(uri, wanted)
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
    for (const [uri, wanted] of this.#wanted) {
      if (wanted.lastRequestedMs <= oldest && wanted.waiting.size === 0) this.#forget(uri, wanted)
    }
  }
}

/**
 * Runs a datacenter's CA state machine: supplies time, keys and the primary's responses, persists its state, and
 * returns the signed certificates.
 *
 * The CA itself is pure (primary.ts, secondary.ts). The driver runs its effects one at a time, so that no response is
 * sent before the state behind it is durable.
 *
 * Every server in the datacenter runs a driver on the same stored records, and each can sign and accept configuration
 * changes. Background work (creating the first root, renewal, pruning) runs only on the leader; see lead(). Changes
 * from other servers are loaded before each step. Writes use optimistic concurrency: after a conflict the step is
 * repeated on the newer state.
 */

import { generateKeyPair, type KeyObject } from 'node:crypto'
import {
  Backoff,
  type BackoffLimits,
  type Clock,
  HanseError,
  type Logger,
  messageOf,
  type Random,
  type Timer,
} from '#base'
import { CAConfiguration, type IndexedCARoots, type IssuedCert } from '#codec'
import { netError } from '#net'
import { hasRootKey, type ReadTx, type State, StoredRoots, StoredSigningCa, type Watch } from '#state'
import { type CADatacenter, type CAEffect, recordOf, type StoredCA, serializeForComparison } from './authority.ts'
import type { KeySpec } from './configuration.ts'
import { caError } from './errors.ts'
import {
  newPrimaryCA,
  type PrimaryCA,
  type PrimaryInput,
  primaryWakeAtMs,
  stepPrimary,
  withoutPendingRotation,
} from './primary.ts'
import { newSecondaryCA, type SecondaryCA, type SecondaryInput, secondaryWakeAtMs, stepSecondary } from './secondary.ts'

/** Maximum number of queued requests. Further requests are rejected. */
export const MAX_QUEUED_REQUESTS = 4_096
/**
 * Maximum time between checks of the CA's deadlines. Deadlines must be rechecked periodically because they use the wall
 * clock, which can jump.
 */
const MAX_TICK_MS = 300_000
/** Delay before retrying scheduled work after a failed write. */
const FAILED_PAUSE_MS = 10_000
/** Maximum number of attempts for a step that keeps conflicting with other servers' writes. */
const MAX_CONFLICT_ATTEMPTS = 32
/**
 * Backoff for retrying the query for the primary's roots. The maximum is short, because a root rotation in the primary
 * must reach this datacenter soon after connectivity returns.
 */
const ROOTS_RETRY: BackoffLimits = { minMs: 250, maxMs: 10_000 }

/** The calls that a secondary makes to the primary datacenter's CA. */
export interface PrimaryCAClient {
  /** ConnectCA.Roots, as a blocking query until the index exceeds `minIndex`. */
  roots(minIndex: number, signal: AbortSignal): Promise<IndexedCARoots>
  /** ConnectCA.SignIntermediate. */
  signIntermediate(csr: string): Promise<string>
}

export interface CADriverDependencies {
  readonly state: State
  /**
   * The initial CA configuration of a federation. Once the CA is initialized, the stored configuration applies instead.
   */
  readonly configuration?: CAConfiguration
  /** Determines the trust domain of a new federation; random if empty. */
  readonly clusterId?: string
  /** False if no secondary datacenter can join. */
  readonly isFederated?: boolean
  /** A client for the primary's CA; absent in the primary datacenter. A promotion changes this while the CA runs. */
  readonly primary?: PrimaryCAClient | undefined
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

type Request =
  | { kind: 'sign-leaf' | 'sign-intermediate'; csr: string }
  | { kind: 'configure'; configuration: CAConfiguration }
type Input = PrimaryInput | SecondaryInput
const SECONDARY_INPUTS = new Set<Input['kind']>(['follow', 'roots', 'intermediate', 'intermediate-refused'])
type EffectResult = IssuedCert | string | true

function makeKey({ type, bits }: KeySpec): Promise<KeyObject> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, _publicKey: KeyObject, privateKey: KeyObject) =>
      error ? reject(error) : resolve(privateKey)
    if (type === 'rsa') generateKeyPair('rsa', { modulusLength: bits }, done)
    else generateKeyPair('ec', { namedCurve: CURVES[bits] ?? 'P-256' }, done)
  })
}

const CURVES: Readonly<Record<number, string>> = { 224: 'secp224r1', 256: 'P-256', 384: 'P-384', 521: 'P-521' }

/** Thrown inside a step when another server has modified the record first. */
const WRITE_CONFLICT = new Error('another server modified the CA state first')
const NOTHING_STORED = ''

function storedIn(tx: ReadTx): StoredCA | undefined {
  const roots = tx.caRoots()
  const authority = tx.caAuthority()
  if (!roots) return undefined
  return {
    clusterId: roots.ClusterID,
    configuration: roots.Configuration,
    roots: roots.Roots ?? [],
    authority: authority?.KeyPEM
      ? { rootId: authority.RootID, certPem: authority.CertPEM, keyPem: authority.KeyPEM, chain: authority.Chain ?? [] }
      : undefined,
    nextSerial: authority?.NextSerial ?? 1,
    pruneAtMs: authority?.PruneAtMs ?? {},
  }
}

function textOf(stored: StoredCA | undefined): string {
  return stored === undefined ? NOTHING_STORED : serializeForComparison(stored)
}

/** This server's CA, as the rest of Hanse uses it. */
export class CADriver {
  readonly #dependencies: CADriverDependencies
  readonly #place: CADatacenter
  readonly #waiting = new Map<number, PromiseWithResolvers<EffectResult>>()
  readonly #stop = new AbortController()
  #ca: PrimaryCA | SecondaryCA
  #queue: Promise<void> = Promise.resolve()
  #nextRequest = 1
  #timer: Timer | undefined
  #leading = false
  /** The CA records as last read or written, and the watch that signals a change to those records. */
  #known: { readonly text: string; readonly watch: Watch | undefined } = { text: NOTHING_STORED, watch: undefined }
  #cancelWatch: () => void = () => {}
  #cancelRestores: () => void = () => {}
  /**
   * Aborts the blocking query for the primary's roots, so that the primary's roots are fetched again and compared with
   * the local roots immediately.
   */
  #refetchRoots = new AbortController()

  /** @throws CA_UNKNOWN_PROVIDER, CA_BAD_CONFIG */
  constructor(place: CADatacenter, dependencies: CADriverDependencies) {
    this.#dependencies = dependencies
    this.#place = place
    this.#ca = this.#newCA()
  }

  #newCA(): PrimaryCA | SecondaryCA {
    const { primary, clock, configuration, isFederated } = this.#dependencies
    const now = clock.wallMs()
    return primary ? newSecondaryCA(this.#place, now) : newPrimaryCA(this.#place, now, configuration, isFederated)
  }

  /** Replaces the state machine if this datacenter has become, or is no longer, the primary. */
  #followRole(): void {
    if ((this.#dependencies.primary === undefined) === (this.#ca.kind === 'primary')) return
    this.#ca = this.#newCA()
    this.#known = { text: NOTHING_STORED, watch: undefined }
  }

  /**
   * Loads the stored state and watches for other servers' changes.
   *
   * @throws CA_BAD_STATE
   */
  async start(): Promise<void> {
    await this.#enqueue(() => this.#step())
    this.#watchState()
    const refetchRoots = () => this.#refetchRoots.abort(new Error('the local roots were restored from a snapshot'))
    this.#cancelRestores = this.#dependencies.state.onRestored(refetchRoots)
  }

  /**
   * Runs the leader's tasks until the returned function is called. In the primary datacenter, the CA is initialized by
   * the time the returned promise resolves.
   *
   * @throws CA_BAD_STATE, or the store's error
   */
  async lead(): Promise<() => void> {
    const lead = new AbortController()
    const { clusterId = '' } = this.#dependencies
    await this.#enqueue(() => this.#step(() => ({ kind: 'start', stored: this.#stored(), clusterId })))
    this.#leading = true
    if (this.#dependencies.primary) {
      void this.#watchPrimaryRoots(this.#dependencies.primary, AbortSignal.any([lead.signal, this.#stop.signal]))
    }
    this.#schedule()
    return () => {
      this.#leading = false
      this.#timer?.cancel()
      lead.abort(new Error('this server is no longer the leader'))
      if (this.#ca.kind === 'secondary') this.#enqueue(() => this.#step({ kind: 'follow' })).catch(() => undefined)
    }
  }

  stop(): void {
    this.#stop.abort(new Error('the server is stopping'))
    this.#timer?.cancel()
    this.#cancelWatch()
    this.#cancelRestores()
    for (const [id, waiting] of this.#waiting) {
      waiting.reject(caError('CA_NOT_READY', {}))
      this.#waiting.delete(id)
    }
  }

  get ca(): PrimaryCA | SecondaryCA {
    return this.#ca
  }

  /** Signs a leaf for this datacenter. The calling code must have authorized the client for the CSR's identity. */
  async sign(csr: string): Promise<IssuedCert> {
    const result = await this.#request({ kind: 'sign-leaf', csr })
    if (typeof result !== 'object') throw caError('CA_NOT_READY', {})
    return result
  }

  /**
   * Signs a secondary datacenter's intermediate. Works only in the primary.
   *
   * @returns PEM
   */
  async signIntermediate(csr: string): Promise<string> {
    const result = await this.#request({ kind: 'sign-intermediate', csr })
    if (typeof result !== 'string') throw caError('CA_NOT_READY', {})
    return result
  }

  async configure(configuration: CAConfiguration): Promise<void> {
    await this.#request({ kind: 'configure', configuration })
  }

  #request(request: Request): Promise<EffectResult> {
    if (this.#stop.signal.aborted || this.#waiting.size >= MAX_QUEUED_REQUESTS)
      return Promise.reject(caError('CA_NOT_READY', {}))
    const requestId = this.#nextRequest++
    const waiting = Promise.withResolvers<EffectResult>()
    this.#waiting.set(requestId, waiting)
    this.#enqueue(() => this.#step({ ...request, requestId })).catch((error: unknown) => this.#reply(requestId, error))
    return waiting.promise
  }

  /** Runs tasks one at a time. A task finishes all of its effects before the next task starts. */
  #enqueue(task: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(task)
    this.#queue = done.catch((error: unknown) => {
      if (!this.#stop.signal.aborted)
        this.#dependencies.log.error('the certificate authority failed', { error: messageOf(error) })
    })
    return done
  }

  /**
   * @param first - the input, or a function that creates it from the current records when the step runs. If omitted,
   *   the step only loads the records
   */
  async #step(first?: Input | (() => Input)): Promise<void> {
    const inputs: (Input | (() => Input) | undefined)[] = [first]
    try {
      while (inputs.length > 0) {
        for (const effect of await this.#commitStep(inputs.shift())) {
          const result = await this.#runEffect(effect)
          if (result) inputs.push(result)
        }
      }
      this.#schedule()
    } catch (error) {
      // The key that was generated for a new root is lost when this step fails, so abandon the pending root rotation.
      if (this.#ca.kind === 'primary') this.#ca = withoutPendingRotation(this.#ca)
      this.#schedule(FAILED_PAUSE_MS)
      throw error
    }
  }

  /**
   * Runs one step on the latest stored state and writes its record, retrying on conflict.
   *
   * @returns the effects that remain to be run
   */
  async #commitStep(input: Input | (() => Input) | undefined): Promise<readonly CAEffect[]> {
    const adopted: CAEffect[] = []
    for (let attempt = 0; attempt < MAX_CONFLICT_ATTEMPTS; attempt++) {
      this.#followRole()
      adopted.push(...this.#adopt())
      const before = this.#ca
      try {
        await this.#writeAgain()
        if (input === undefined) return adopted
        const effects = this.#advance(typeof input === 'function' ? input() : input)
        for (const effect of effects) if (effect.kind === 'store') await this.#save(effect.record)
        return [...adopted, ...effects.filter(({ kind }) => kind !== 'store')]
      } catch (error) {
        this.#ca = before
        if (error !== WRITE_CONFLICT) throw error
      }
    }
    throw caError('CA_BUSY', {})
  }

  /**
   * Loads changes that another server has stored.
   *
   * @returns the resulting effects
   */
  #adopt(): readonly CAEffect[] {
    if (this.#known.watch?.fired === false) return []
    const { value: stored, watch } = this.#dependencies.state.read(storedIn)
    const text = textOf(stored)
    const same = text === this.#known.text
    this.#known = { text, watch }
    return same || stored === undefined ? [] : this.#advance({ kind: 'adopt', stored })
  }

  /**
   * Stores the CA state again after restoring a snapshot that was taken before the CA was initialized. Such a restore
   * removes the CA from the store, but clients still trust the CA.
   */
  async #writeAgain(): Promise<void> {
    if (!this.#leading || this.#ca.authority === undefined || this.#known.text !== NOTHING_STORED) return
    this.#dependencies.log.warn('the restored snapshot has no CA: storing the current CA again')
    await this.#save(recordOf(this.#ca))
  }

  /**
   * Watches for other servers' changes even while there are no requests, because the leader may have to act on those
   * changes.
   */
  #watchState(): void {
    this.#cancelWatch = this.#dependencies.state.read(storedIn).watch.onFire(() => {
      if (this.#stop.signal.aborted) return
      this.#watchState()
      this.#enqueue(() => this.#step()).catch(() => undefined)
    })
  }

  #advance(input: Input): readonly CAEffect[] {
    const context = { nowMs: this.#dependencies.clock.wallMs(), random: this.#dependencies.random }
    // A secondary's input can still be queued when the datacenter is promoted.
    if (this.#ca.kind === 'primary' && SECONDARY_INPUTS.has(input.kind)) return []
    // The casts are safe: the two input types differ only in inputs that the other kind of CA never receives.
    const step =
      this.#ca.kind === 'primary'
        ? stepPrimary(this.#ca, input as PrimaryInput, context)
        : stepSecondary(this.#ca, input as SecondaryInput, context)
    this.#ca = step.state
    return step.effects
  }

  /** @returns the input that results from the effect, if any */
  async #runEffect(effect: CAEffect): Promise<Input | undefined> {
    switch (effect.kind) {
      case 'reply':
        this.#reply(effect.requestId, effect.ok ? undefined : effect.error, effect.ok ? effect.value : undefined)
        return undefined
      case 'store':
        // Nothing to do: the record was written when the step that produced this effect ran.
        return undefined
      case 'log':
        this.#dependencies.log[effect.level](effect.text)
        return undefined
      case 'make-key':
        try {
          return { kind: 'key', key: await makeKey(effect.key) }
        } catch (error) {
          return { kind: 'key-failed', reason: messageOf(error) }
        }
      case 'sign-intermediate':
        // Not awaited: the current intermediate keeps signing leaves in the meantime.
        void this.#requestIntermediate(effect.csr)
        return undefined
    }
  }

  async #requestIntermediate(csr: string): Promise<void> {
    let input: SecondaryInput
    try {
      const pem = await this.#dependencies.primary?.signIntermediate(csr)
      input = { kind: 'intermediate', pem: pem ?? '' }
    } catch (error) {
      input = { kind: 'intermediate-refused', reason: messageOf(error) }
    }
    if (!this.#stop.signal.aborted) await this.#enqueue(() => this.#step(input)).catch(() => undefined)
  }

  #reply(requestId: number, error: unknown, value?: EffectResult): void {
    const waiting = this.#waiting.get(requestId)
    this.#waiting.delete(requestId)
    if (value !== undefined) waiting?.resolve(value)
    else waiting?.reject(error instanceof HanseError ? error : caError('CA_NOT_READY', {}))
  }

  #stored(): StoredCA | undefined {
    return this.#dependencies.state.read(storedIn).value
  }

  /** @throws WRITE_CONFLICT if the stored records have changed since the step read them */
  async #save({ clusterId, configuration, roots, authority, nextSerial, pruneAtMs }: StoredCA): Promise<void> {
    const { state } = this.#dependencies
    const signer = StoredSigningCa.of({
      RootID: authority?.rootId ?? '',
      CertPEM: authority?.certPem ?? '',
      KeyPEM: authority?.keyPem ?? '',
      Chain: authority?.chain ?? [],
      NextSerial: nextSerial,
      PruneAtMs: pruneAtMs,
    })
    const trusted = StoredRoots.of({
      ClusterID: clusterId,
      Configuration: CAConfiguration.of(configuration),
      Roots: roots,
    })
    const { value: text } = await state.write((tx) => {
      if (textOf(storedIn(tx)) !== this.#known.text) throw WRITE_CONFLICT
      tx.putCaAuthority(signer)
      tx.putCaRoots(trusted)
      // The roots from one snapshot may be stored again after a different snapshot was restored. `Origin` is the ID of
      // the store that the restored data came from. If the active root's private key is missing, clear `Origin`, so
      // that this store cannot be mistaken for the snapshot's store. A restore clears `Origin` in the same case
      // (state/restore.ts).
      const dataSet = tx.dataSet()
      if (dataSet?.Origin && !hasRootKey(trusted, signer)) tx.putDataSet({ ...dataSet, Origin: '' })
      return textOf(storedIn(tx))
    })
    this.#known = { text, watch: undefined }
  }

  #schedule(minDelayMs = 100): void {
    this.#timer?.cancel()
    if (this.#stop.signal.aborted || !this.#leading) return
    const at = this.#ca.kind === 'primary' ? primaryWakeAtMs(this.#ca) : secondaryWakeAtMs(this.#ca)
    const now = this.#dependencies.clock.wallMs()
    const delayMs = at === undefined ? MAX_TICK_MS : Math.min(MAX_TICK_MS, Math.max(minDelayMs, at - now))
    this.#timer = this.#dependencies.clock.after(delayMs, () => {
      this.#enqueue(async () => (this.#leading ? this.#step({ kind: 'tick' }) : undefined)).catch(() => undefined)
    })
  }

  /** Watches the primary's roots from a secondary. */
  async #watchPrimaryRoots(primary: PrimaryCAClient, signal: AbortSignal): Promise<void> {
    const { log } = this.#dependencies
    const backoff = new Backoff(ROOTS_RETRY, this.#dependencies)
    let index = 0
    while (!signal.aborted) {
      this.#refetchRoots = new AbortController()
      const refetch = this.#refetchRoots.signal
      try {
        const roots = await primary.roots(index, AbortSignal.any([signal, refetch]))
        // A primary whose CA is not initialized yet returns no roots.
        if (roots.ActiveRootID !== '' && !signal.aborted) {
          await this.#enqueue(async () => (signal.aborted ? undefined : this.#step({ kind: 'roots', roots })))
        }
        index = roots.Index < index || refetch.aborted ? 0 : roots.Index
        backoff.reset()
      } catch (error) {
        if (signal.aborted) return
        index = 0
        if (refetch.aborted) continue
        if (backoff.failures === 0 && !netError.is(error, 'REMOTE_DC_UNREACHABLE')) {
          log.warn('failed to read the roots of the primary datacenter, retrying', { error: messageOf(error) })
        }
        await backoff.pause(signal)
      }
    }
  }
}

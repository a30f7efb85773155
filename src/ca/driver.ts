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

import { errorMessageOf, HanseError, type Logger, type RetryDependencies, type Timer } from '#base'
import type { CAConfiguration, FederationTrust, IndexedCARoots, IssuedCert } from '#codec'
import type { State, Watch } from '#state'
import {
  type CADatacenter,
  type CAEffect,
  type CAStepContext,
  type DatacenterTrustStatus,
  type IntermediateCertRequester,
  type LeafCsr,
  persistCAStateEffect,
  usesVault,
} from './authority.ts'
import { readStoredCA, SERIALIZED_EMPTY_CA, serializeStoredCA, writeStoredCA } from './ca-store.ts'
import { caError } from './errors.ts'
import { readCAHandover } from './handover.ts'
import { generatePrivateKey } from './keys.ts'
import { readPeerRoots } from './peer-roots.ts'
import {
  applyPrimaryCAInput,
  newPrimaryCA,
  nextPrimaryCATickMs,
  type PrimaryCA,
  type PrimaryCAInput,
  withoutPendingRotation,
} from './primary.ts'
import { type PrimaryCAClient, watchPrimaryRoots } from './primary-client.ts'
import {
  findRootCAFilesProblem,
  type RootRotationProgress,
  type RootRotationRequest,
  rootRotationProgress,
} from './primary-staging.ts'
import { findVaultProblem, firstIntermediateExpiry } from './primary-vault.ts'
import { type RootCAFilePaths, RootCAFiles } from './root-files.ts'
import {
  applySecondaryCAInput,
  newSecondaryCA,
  nextSecondaryCATickMs,
  type SecondaryCA,
  type SecondaryCAInput,
} from './secondary.ts'
import { VaultLoginGuard } from './vault/login-guard.ts'
import { type VaultDependencies, VaultDriver } from './vault-driver.ts'

/** Maximum number of queued requests. Further requests are rejected. */
export const MAX_QUEUED_CA_REQUESTS = 4_096
/**
 * Maximum time between checks of the CA's deadlines. Deadlines must be rechecked periodically because they use the wall
 * clock, which can jump.
 */
const MAX_TICK_MS = 300_000
/** Delay before retrying scheduled work after a failed write. */
const RETRY_DELAY_MS = 10_000
/** Maximum number of attempts for a step that keeps conflicting with other servers' writes. */
const MAX_CONFLICT_ATTEMPTS = 32

export interface CADriverDependencies extends RetryDependencies {
  readonly state: State
  /**
   * The initial CA configuration of a federation. Once the CA is initialized, the stored configuration applies instead.
   */
  readonly configuration?: CAConfiguration
  /** Determines the trust domain of a new federation; random if empty. */
  readonly clusterId?: string
  /** False if no secondary datacenter can join. */
  readonly isFederated?: boolean
  /**
   * A client for the primary's CA; absent in the primary datacenter. The value changes at runtime when a secondary is
   * promoted to primary.
   */
  readonly primary?: PrimaryCAClient | undefined
  /**
   * The trust reports of the federation's datacenters; absent if the datacenter is not federated. Call reconcile() when
   * they change.
   */
  readonly members?: DatacenterTrustStatus | undefined
  /** The files in which the operator supplies the root. Only the primary uses their content. */
  readonly rootFiles?: RootCAFilePaths | undefined
  readonly vault?: VaultDependencies
  readonly log: Logger
}

type Request =
  | { kind: 'sign-leaf'; csr: LeafCsr; isExempt: boolean }
  | { kind: 'sign-intermediate'; csr: string; caller: IntermediateCertRequester | undefined }
  | { kind: 'configure'; configuration: CAConfiguration }
type Input = PrimaryCAInput | SecondaryCAInput
const SECONDARY_INPUTS = new Set<Input['kind']>(['follow', 'roots', 'intermediate', 'intermediate-refused'])
type EffectResult = IssuedCert | string | true

/** Thrown inside a step when another server has modified the record first. */
const WRITE_CONFLICT = new Error('another server modified the CA state first')

/** Runs this server's CA state machine. Other modules call it to sign certificates and configure the CA. */
export class CADriver {
  readonly #dependencies: CADriverDependencies
  readonly #place: CADatacenter
  readonly #waiting = new Map<number, PromiseWithResolvers<EffectResult>>()
  readonly #stop = new AbortController()
  readonly #files: RootCAFiles | undefined
  readonly #vault: VaultDriver
  #ca: PrimaryCA | SecondaryCA
  #queue: Promise<void> = Promise.resolve()
  #nextRequest = 1
  #nextTick: { readonly timer: Timer; readonly dueMs: number } | undefined
  #leading = false
  #isReconcileQueued = false
  #tickedAtMs = 0
  /** The CA records as last read or written, and the watch that signals a change to those records. */
  #known: { readonly text: string; readonly watch: Watch | undefined } = { text: SERIALIZED_EMPTY_CA, watch: undefined }
  #cancelWatch: () => void = () => {}

  /** Validates the initial CA configuration. @throws CA_UNKNOWN_PROVIDER, CA_BAD_CONFIG */
  constructor(place: CADatacenter, dependencies: CADriverDependencies) {
    this.#dependencies = dependencies
    this.#place = place
    this.#files = dependencies.rootFiles && new RootCAFiles(dependencies.rootFiles, dependencies.clock)
    const { clock, log } = dependencies
    this.#vault = new VaultDriver({ clock, log, logins: new VaultLoginGuard(dependencies) }, () => this.reconcile())
    this.#ca = this.#newCA()
  }

  #newCA(): PrimaryCA | SecondaryCA {
    const { primary, clock, configuration, isFederated } = this.#dependencies
    const now = clock.wallMs()
    return primary ? newSecondaryCA(this.#place, now) : newPrimaryCA(this.#place, now, configuration, isFederated)
  }

  /** Replaces the state machine if this datacenter has become, or is no longer, the primary. */
  #syncRole(): void {
    if ((this.#dependencies.primary === undefined) === (this.#ca.kind === 'primary')) return
    this.#ca = this.#newCA()
    this.#known = { text: SERIALIZED_EMPTY_CA, watch: undefined }
  }

  /** Applies changes of Vault's settings and of this datacenter's role. */
  #syncVault(): void {
    if (this.#ca.kind !== 'primary' || this.#stop.signal.aborted) this.#vault.use(undefined)
    else if (this.#vault.use(this.#dependencies.vault?.settings())) this.#ca = { ...this.#ca, vaultFailure: undefined }
  }

  /**
   * Loads the stored state and watches for other servers' changes.
   *
   * @throws CA_BAD_STATE
   */
  async start(): Promise<void> {
    await this.#enqueue(() => this.#step())
    this.#watchState()
    await this.#files?.start(() => this.reconcile())
  }

  /**
   * Runs the leader's tasks until the returned function is called. In the primary datacenter, the CA is initialized by
   * the time the returned promise resolves, unless the root comes from Vault or from unusable files.
   *
   * @throws CA_BAD_STATE, or the store's error
   */
  async lead(): Promise<() => void> {
    const lead = new AbortController()
    const { clusterId = '', state } = this.#dependencies
    await this.#enqueue(() => this.#step(() => ({ kind: 'start', stored: state.read(readStoredCA).value, clusterId })))
    this.#leading = true
    const { primary } = this.#dependencies
    if (primary) {
      const signal = AbortSignal.any([lead.signal, this.#stop.signal])
      const onRoots = (roots: IndexedCARoots) =>
        this.#enqueue(async () => (signal.aborted ? undefined : this.#step({ kind: 'roots', roots })))
      void watchPrimaryRoots(primary, onRoots, signal, this.#dependencies)
    }
    this.reconcile()
    return () => {
      this.#leading = false
      this.#cancelTick()
      lead.abort(new Error('this server is no longer the leader'))
      if (this.#ca.kind === 'secondary') this.#enqueue(() => this.#step({ kind: 'follow' })).catch(() => undefined)
    }
  }

  stop(): void {
    this.#stop.abort(new Error('the server is stopping'))
    this.#cancelTick()
    this.#cancelWatch()
    this.#files?.stop()
    this.#syncVault()
    for (const [id, waiting] of this.#waiting) {
      waiting.reject(caError('CA_NOT_READY', {}))
      this.#waiting.delete(id)
    }
  }

  get ca(): PrimaryCA | SecondaryCA {
    return this.#ca
  }

  /**
   * Signs a leaf for this datacenter. The calling code must have authorized the client for the CSR's identity.
   * @param options.isExempt - whether to bypass `CSRMaxPerSecond`
   */
  async sign(csr: LeafCsr, { isExempt = false } = {}): Promise<IssuedCert> {
    const result = await this.#request({ kind: 'sign-leaf', csr, isExempt })
    if (typeof result !== 'object') throw caError('CA_NOT_READY', {})
    return result
  }

  /**
   * Signs a secondary datacenter's intermediate. Works only in the primary.
   *
   * @returns PEM
   */
  async signIntermediate(csr: string, caller?: IntermediateCertRequester): Promise<string> {
    const result = await this.#request({ kind: 'sign-intermediate', csr, caller })
    if (typeof result !== 'string') throw caError('CA_NOT_READY', {})
    return result
  }

  async configure(configuration: CAConfiguration): Promise<void> {
    await this.#request({ kind: 'configure', configuration })
  }

  /** Advances a root rotation towards the requested step. Only the primary datacenter's leader may call this. */
  async rotate(rotation: RootRotationRequest): Promise<RootRotationProgress> {
    // After this datacenter is promoted to primary, the rotation task can call this before lead() has finished. That is
    // expected, so throw outside #enqueue(), which would log the error as a CA failure.
    if (!this.#leading) throw caError('CA_NOT_READY', {})
    await this.#enqueue(async () => {
      if (this.#ca.kind !== 'primary' || !this.#leading) throw caError('CA_NOT_READY', {})
      await this.#step({ kind: 'rotation', rotation })
      await this.#step({ kind: 'tick' })
    })
    return rootRotationProgress(this.#ca, rotation.id, this.#context())
  }

  /** Where the operator supplies the root; undefined if the primary generates it. */
  get rootSource(): 'files' | 'vault' | undefined {
    return this.#files ? 'files' : this.#dependencies.vault?.settings() && 'vault'
  }

  /** Returns why the primary cannot get intermediates from Vault, and which of those in use expires first. */
  vaultProblem(): { reason: string; expiry: ReturnType<typeof firstIntermediateExpiry> } | undefined {
    const context = this.#context()
    const reason = this.#ca.kind === 'primary' ? findVaultProblem(this.#ca, context) : undefined
    return reason === undefined ? undefined : { reason, expiry: firstIntermediateExpiry(this.#ca, context) }
  }

  /** Returns why the primary cannot use the operator-supplied root files, or undefined if there is no problem. */
  rootFilesProblem(): string | undefined {
    if (!this.#files || this.#ca.kind !== 'primary') return undefined
    const { signer, problem } = this.#files.content
    const reason = signer && findRootCAFilesProblem(this.#ca, signer, this.#context())
    return reason ? `the CA in "${this.#files.paths.certFile}" ${reason}` : problem
  }

  /** Reloads the CA state from the store. On the leader, also runs any background work that is due. */
  reconcile(): void {
    if (this.#isReconcileQueued || this.#stop.signal.aborted) return
    this.#isReconcileQueued = true
    this.#enqueue(() => {
      this.#isReconcileQueued = false
      return this.#step(this.#leading ? { kind: 'tick' } : undefined)
    }).catch(() => undefined)
  }

  #request(request: Request): Promise<EffectResult> {
    if (this.#stop.signal.aborted || this.#waiting.size >= MAX_QUEUED_CA_REQUESTS)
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
        this.#dependencies.log.error('the certificate authority failed', { error: errorMessageOf(error) })
    })
    return done
  }

  /**
   * Feeds an input to the CA state machine, and runs all resulting effects.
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
      if (this.#ca.kind === 'primary' && usesVault(this.#ca)) this.#dependencies.vault?.requireTrustRecord()
    } catch (error) {
      // The key that was generated for a new root is lost when this step fails, so abandon the pending root rotation.
      if (this.#ca.kind === 'primary') this.#ca = withoutPendingRotation(this.#ca)
      this.#schedule(RETRY_DELAY_MS)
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
      this.#syncRole()
      this.#syncVault()
      adopted.push(...this.#adopt())
      const before = this.#ca
      try {
        await this.#storeIfMissing()
        if (input === undefined) return adopted
        const context = this.#context()
        const effects = this.#advance(typeof input === 'function' ? input() : input, context)
        await this.#save(effects, context.trust)
        return [...adopted, ...effects]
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
    const { value: stored, watch } = this.#dependencies.state.read(readStoredCA)
    const text = serializeStoredCA(stored)
    const same = text === this.#known.text
    this.#known = { text, watch }
    return same || stored === undefined ? [] : this.#advance({ kind: 'adopt', stored })
  }

  /**
   * Writes the in-memory CA state back if the store has none. Restoring a snapshot from before the CA was initialized
   * removes the CA from the store, but clients still trust the CA.
   */
  async #storeIfMissing(): Promise<void> {
    if (!this.#leading || this.#ca.authority === undefined || this.#known.text !== SERIALIZED_EMPTY_CA) return
    this.#dependencies.log.warn('the restored snapshot has no CA, so the current CA is being written back to the store')
    await this.#save([persistCAStateEffect(this.#ca)])
  }

  /**
   * Watches for other servers' changes even while there are no requests, because the leader may have to act on those
   * changes.
   */
  #watchState(): void {
    this.#cancelWatch = this.#dependencies.state.read(readStoredCA).watch.onFire(() => {
      if (this.#stop.signal.aborted) return
      this.#watchState()
      this.reconcile()
    })
  }

  #context(): CAStepContext {
    const { clock, random, state, members } = this.#dependencies
    const trust = state.read((tx) => tx.federationTrust()).value
    const handover = state.read(readCAHandover).value
    const vault = this.#vault.content && {
      ...this.#vault.content,
      hasAnonymousCallers: this.#dependencies.vault?.identifiesCallers() === false,
    }
    const peers = state.read(readPeerRoots).value
    return { nowMs: clock.wallMs(), random, trust, handover, members, peers, files: this.#files?.content, vault }
  }

  #advance(input: Input, context = this.#context()): readonly CAEffect[] {
    if (input.kind === 'tick') this.#tickedAtMs = context.nowMs
    // Ignore inputs for a secondary CA that were still queued when this datacenter was promoted to primary.
    if (this.#ca.kind === 'primary' && SECONDARY_INPUTS.has(input.kind)) return []
    if (this.#ca.kind === 'secondary' && input.kind === 'vault') return []
    // The casts are safe: the two input types differ only in inputs that the other kind of CA never receives.
    const step =
      this.#ca.kind === 'primary'
        ? applyPrimaryCAInput(this.#ca, input as PrimaryCAInput, context)
        : applySecondaryCAInput(this.#ca, input as SecondaryCAInput, context)
    this.#ca = step.state
    return step.effects
  }

  /** Performs one effect of the CA state machine. @returns the input that results from the effect, if any */
  async #runEffect(effect: CAEffect): Promise<Input | undefined> {
    switch (effect.kind) {
      case 'reply':
        this.#reply(effect.requestId, effect.ok ? undefined : effect.error, effect.ok ? effect.value : undefined)
        return undefined
      case 'store':
      case 'store-trust':
        // Nothing to do: the record was written when the step that produced this effect ran.
        return undefined
      case 'log':
        this.#dependencies.log[effect.level](effect.text)
        return undefined
      case 'make-key':
        try {
          return { kind: 'key', key: await generatePrivateKey(effect.key) }
        } catch (error) {
          return { kind: 'key-failed', reason: errorMessageOf(error) }
        }
      case 'sign-intermediate':
        // Not awaited: the current intermediate keeps signing leaves in the meantime.
        void this.#requestIntermediate(effect.csr)
        return undefined
      case 'ask-vault':
        // Not awaited either, so that a slow Vault delays no leaf.
        void this.#askVault(effect)
        return undefined
    }
  }

  async #askVault(effect: Extract<CAEffect, { kind: 'ask-vault' }>): Promise<void> {
    const { purpose, request } = effect
    const input = { kind: 'vault', purpose, rootPem: request.rootPem, result: await this.#vault.sign(effect) } as const
    if (this.#stop.signal.aborted) return
    await this.#enqueue(async () => {
      await this.#step(input)
      // Ticks did nothing meanwhile. After a failed write the timer retries, as each attempt costs a certificate.
      if ('key' in purpose) this.reconcile()
    }).catch(() => undefined)
    // A member's request still waits if the step failed, or if this datacenter is no longer the primary.
    if ('call' in purpose) this.#reply(purpose.call.requestId, undefined)
  }

  async #requestIntermediate(csr: string): Promise<void> {
    let input: SecondaryCAInput
    try {
      const pem = await this.#dependencies.primary?.signIntermediate(csr)
      input = { kind: 'intermediate', pem: pem ?? '' }
    } catch (error) {
      input = { kind: 'intermediate-refused', reason: errorMessageOf(error) }
    }
    if (!this.#stop.signal.aborted) await this.#enqueue(() => this.#step(input)).catch(() => undefined)
  }

  #reply(requestId: number, error: unknown, value?: EffectResult): void {
    const waiting = this.#waiting.get(requestId)
    this.#waiting.delete(requestId)
    if (value !== undefined) waiting?.resolve(value)
    else waiting?.reject(error instanceof HanseError ? error : caError('CA_NOT_READY', {}))
  }

  /**
   * Writes a step's records in one transaction.
   *
   * @param trust - the trust record as the step read it
   * @throws WRITE_CONFLICT if the stored records have changed since the step read them
   */
  async #save(effects: readonly CAEffect[], trust?: FederationTrust): Promise<void> {
    const record = effects.findLast((effect) => effect.kind === 'store')?.record
    const changes = effects.filter((effect) => effect.kind === 'store-trust')
    if (!record && changes.length === 0) return
    const { value: text } = await this.#dependencies.state.write((tx) => {
      if (serializeStoredCA(readStoredCA(tx)) !== this.#known.text) throw WRITE_CONFLICT
      if (changes.length > 0) {
        const current = tx.federationTrust()
        if (current?.Epoch !== trust?.Epoch || current?.Version !== trust?.Version) throw WRITE_CONFLICT
      }
      if (record) writeStoredCA(tx, record)
      for (const { change } of changes) tx.updateFederationTrust(change)
      return serializeStoredCA(readStoredCA(tx))
    })
    this.#known = { text, watch: undefined }
  }

  #cancelTick(): void {
    this.#nextTick?.timer.cancel()
    this.#nextTick = undefined
  }

  #schedule(minDelayMs = 100): void {
    if (this.#stop.signal.aborted || !this.#leading) return
    const at =
      this.#ca.kind === 'primary' ? nextPrimaryCATickMs(this.#ca, this.#tickedAtMs) : nextSecondaryCATickMs(this.#ca)
    const { clock } = this.#dependencies
    const now = clock.wallMs()
    const delayMs = at === undefined ? MAX_TICK_MS : Math.min(MAX_TICK_MS, Math.max(minDelayMs, at - now))
    const dueMs = clock.nowMs() + delayMs
    // Every request ends here, so a tick that could be postponed would never run while requests keep coming.
    if (this.#nextTick && this.#nextTick.dueMs <= dueMs) return
    this.#cancelTick()
    const timer = clock.after(delayMs, () => {
      this.#nextTick = undefined
      this.reconcile()
    })
    this.#nextTick = { timer, dueMs }
  }
}

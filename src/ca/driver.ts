/**
 * Drives a datacenter's certificate authority: hands it time, keys and what the primary answers, keeps its records in the
 * tables, and gives out what it signs.
 *
 * The authority itself is a value (primary.ts, secondary.ts); here its effects are carried out one after another, each
 * finished before the next, so that nothing is answered that is not durable.
 *
 * Every server of the datacenter has one, over the same records: each signs, each takes a configuration. Work that no
 * request begins (the first root, renewal, forgetting) is the leader's, see lead(). What another server stored is taken up
 * before the next step; a step whose record was overtaken is done again on top of the other's.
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
import { hasRootKey, type ReadTx, type State, StoredAuthority, StoredRoots, type Watch } from '#state'
import { type AuthorityDatacenter, type CAEffect, comparable, recordOf, type StoredCA } from './authority.ts'
import type { KeyShape } from './configuration.ts'
import { caError } from './errors.ts'
import {
  newPrimaryCA,
  type PrimaryCA,
  type PrimaryInput,
  primaryWakeAtMs,
  stepPrimary,
  withoutChange,
} from './primary.ts'
import { newSecondaryCA, type SecondaryCA, type SecondaryInput, secondaryWakeAtMs, stepSecondary } from './secondary.ts'

/** Requests that wait for the authority; further ones are refused. */
export const MAX_WAITING = 4_096
/** Times are of the wall clock, which may be set back: what is due is looked at anew this often. */
const MAX_TICK_MS = 300_000
/** What is due is tried again after this where the store did not take it. */
const FAILED_PAUSE_MS = 10_000
/** How often one step is repeated because another server has stored its own first. */
const MAX_OVERTAKEN = 32
/** A rotation of the primary's roots has to reach us soon after the way there is open again. */
const ROOTS_RETRY: BackoffLimits = { minMs: 250, maxMs: 10_000 }

/** What a secondary asks its primary. */
export interface PrimaryAuthority {
  /** ConnectCA.Roots; waits until the index is above `minIndex`. */
  roots(minIndex: number, signal: AbortSignal): Promise<IndexedCARoots>
  /** ConnectCA.SignIntermediate. */
  signIntermediate(csr: string): Promise<string>
}

export interface CADriverDependencies {
  readonly state: State
  /** What a federation begins with; later what is stored counts. */
  readonly configuration?: CAConfiguration
  /** Names the trust domain of a new federation; a random one where it is empty. */
  readonly clusterId?: string
  /** False where no secondary datacenter can join. */
  readonly isFederated?: boolean
  /** The way to the primary's authority; it is absent in the primary. */
  readonly primary?: PrimaryAuthority
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

type Request =
  | { kind: 'sign-leaf' | 'sign-intermediate'; csr: string }
  | { kind: 'configure'; configuration: CAConfiguration }
type Input = PrimaryInput | SecondaryInput
type EffectResult = IssuedCert | string | true

function makeKey({ type, bits }: KeyShape): Promise<KeyObject> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, _publicKey: KeyObject, privateKey: KeyObject) =>
      error ? reject(error) : resolve(privateKey)
    if (type === 'rsa') generateKeyPair('rsa', { modulusLength: bits }, done)
    else generateKeyPair('ec', { namedCurve: CURVES[bits] ?? 'P-256' }, done)
  })
}

const CURVES: Readonly<Record<number, string>> = { 224: 'secp224r1', 256: 'P-256', 384: 'P-384', 521: 'P-521' }

/** Thrown inside a step whose record another server was quicker to write. */
const OVERTAKEN = new Error('another server was first')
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
  return stored === undefined ? NOTHING_STORED : comparable(stored)
}

/** The certificate authority of this server, as the rest of Hanse uses it. */
export class CADriver {
  readonly #dependencies: CADriverDependencies
  readonly #waiting = new Map<number, PromiseWithResolvers<EffectResult>>()
  readonly #stop = new AbortController()
  #ca: PrimaryCA | SecondaryCA
  #queue: Promise<void> = Promise.resolve()
  #nextRequest = 1
  #timer: Timer | undefined
  #leading = false
  /** The records as they were last read or written, and the watch that tells of a change. */
  #known: { readonly text: string; readonly watch: Watch | undefined } = { text: NOTHING_STORED, watch: undefined }
  #cancelWatch: () => void = () => {}
  #cancelRestores: () => void = () => {}
  /** Ends the wait for the primary's roots, so that they are compared with ours at once. */
  #askAnew = new AbortController()

  /** @throws CA_UNKNOWN_PROVIDER, CA_BAD_CONFIG */
  constructor(place: AuthorityDatacenter, dependencies: CADriverDependencies) {
    this.#dependencies = dependencies
    const now = dependencies.clock.wallMs()
    this.#ca = dependencies.primary
      ? newSecondaryCA(place, now)
      : newPrimaryCA(place, now, dependencies.configuration, dependencies.isFederated)
  }

  /** Takes up what the tables hold, and follows what other servers write there. @throws CA_BAD_STATE */
  async start(): Promise<void> {
    await this.#enqueue(() => this.#step())
    this.#follow()
    const askAnew = () => this.#askAnew.abort(new Error('our roots were restored'))
    this.#cancelRestores = this.#dependencies.state.onRestored(askAnew)
  }

  /**
   * Does what only one server does, until the returned function is called. In the primary there is an authority when it resolves.
   *
   * @throws CA_BAD_STATE, what the store throws
   */
  async lead(): Promise<() => void> {
    const lead = new AbortController()
    const { clusterId = '' } = this.#dependencies
    await this.#enqueue(() => this.#step(() => ({ kind: 'start', stored: this.#stored(), clusterId })))
    this.#leading = true
    if (this.#dependencies.primary) {
      void this.#followRoots(this.#dependencies.primary, AbortSignal.any([lead.signal, this.#stop.signal]))
    }
    this.#schedule()
    return () => {
      this.#leading = false
      this.#timer?.cancel()
      lead.abort(new Error('another server leads'))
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

  /** Signs a leaf of this datacenter. The caller has checked that the asker may have its name. */
  async sign(csr: string): Promise<IssuedCert> {
    const answer = await this.#request({ kind: 'sign-leaf', csr })
    if (typeof answer !== 'object') throw caError('CA_NOT_READY', {})
    return answer
  }

  /** Signs the intermediate of another datacenter; only the primary does. @returns PEM */
  async signIntermediate(csr: string): Promise<string> {
    const answer = await this.#request({ kind: 'sign-intermediate', csr })
    if (typeof answer !== 'string') throw caError('CA_NOT_READY', {})
    return answer
  }

  async configure(configuration: CAConfiguration): Promise<void> {
    await this.#request({ kind: 'configure', configuration })
  }

  #request(request: Request): Promise<EffectResult> {
    if (this.#stop.signal.aborted || this.#waiting.size >= MAX_WAITING)
      return Promise.reject(caError('CA_NOT_READY', {}))
    const requestId = this.#nextRequest++
    const waiting = Promise.withResolvers<EffectResult>()
    this.#waiting.set(requestId, waiting)
    this.#enqueue(() => this.#step({ ...request, requestId })).catch((error: unknown) => this.#reply(requestId, error))
    return waiting.promise
  }

  /** Runs one task after another, each with all that follows from it. */
  #enqueue(task: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(task)
    this.#queue = done.catch((error: unknown) => {
      if (!this.#stop.signal.aborted)
        this.#dependencies.log.error('the certificate authority failed', { error: messageOf(error) })
    })
    return done
  }

  /**
   * @param first - the input, or a function that makes it from the records as they are when its turn comes; without it,
   * these are only taken up
   */
  async #step(first?: Input | (() => Input)): Promise<void> {
    const inputs: (Input | (() => Input) | undefined)[] = [first]
    try {
      while (inputs.length > 0) {
        for (const effect of await this.#advanced(inputs.shift())) {
          const answer = await this.#carryOut(effect)
          if (answer) inputs.push(answer)
        }
      }
      this.#schedule()
    } catch (error) {
      // The key that was made for a new root is lost with this step.
      if (this.#ca.kind === 'primary') this.#ca = withoutChange(this.#ca)
      this.#schedule(FAILED_PAUSE_MS)
      throw error
    }
  }

  /**
   * One step on top of what is stored, its record written.
   *
   * @returns what is left to carry out
   */
  async #advanced(input: Input | (() => Input) | undefined): Promise<readonly CAEffect[]> {
    const adopted: CAEffect[] = []
    for (let attempt = 0; attempt < MAX_OVERTAKEN; attempt++) {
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
        if (error !== OVERTAKEN) throw error
      }
    }
    throw caError('CA_BUSY', {})
  }

  /** Takes up what another server stored since. @returns what follows from it */
  #adopt(): readonly CAEffect[] {
    if (this.#known.watch?.fired === false) return []
    const { value: stored, watch } = this.#dependencies.state.read(storedIn)
    const text = textOf(stored)
    const same = text === this.#known.text
    this.#known = { text, watch }
    return same || stored === undefined ? [] : this.#advance({ kind: 'adopt', stored })
  }

  /**
   * Restoring a snapshot from before there was an authority takes it away. Those who trust it are not restored along with
   * the store, so the leader puts it back.
   */
  async #writeAgain(): Promise<void> {
    if (!this.#leading || this.#ca.authority === undefined || this.#known.text !== NOTHING_STORED) return
    this.#dependencies.log.warn('the certificate authority was not in what was restored, it is stored again')
    await this.#save(recordOf(this.#ca))
  }

  /** Takes up what other servers store, also between requests: the leader may have to act on it. */
  #follow(): void {
    this.#cancelWatch = this.#dependencies.state.read(storedIn).watch.onFire(() => {
      if (this.#stop.signal.aborted) return
      this.#follow()
      this.#enqueue(() => this.#step()).catch(() => undefined)
    })
  }

  #advance(input: Input): readonly CAEffect[] {
    const moment = { nowMs: this.#dependencies.clock.wallMs(), random: this.#dependencies.random }
    // The inputs of both kinds differ only in what the other never gets: `roots` and the primary's answers.
    const step =
      this.#ca.kind === 'primary'
        ? stepPrimary(this.#ca, input as PrimaryInput, moment)
        : stepSecondary(this.#ca, input as SecondaryInput, moment)
    this.#ca = step.state
    return step.effects
  }

  /** @returns the input that answers the effect, if it has one */
  async #carryOut(effect: CAEffect): Promise<Input | undefined> {
    switch (effect.kind) {
      case 'reply':
        this.#reply(effect.requestId, effect.ok ? undefined : effect.error, effect.ok ? effect.value : undefined)
        return undefined
      case 'store':
        // Written as its step was made.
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
        // Not waited for: leafs are signed meanwhile by what there is.
        void this.#askForIntermediate(effect.csr)
        return undefined
    }
  }

  async #askForIntermediate(csr: string): Promise<void> {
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

  /** @throws OVERTAKEN when the records are no longer those that the step was made from */
  async #save({ clusterId, configuration, roots, authority, nextSerial, pruneAtMs }: StoredCA): Promise<void> {
    const { state } = this.#dependencies
    const signer = StoredAuthority.of({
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
      if (textOf(storedIn(tx)) !== this.#known.text) throw OVERTAKEN
      tx.putCaAuthority(signer)
      tx.putCaRoots(trusted)
      // Roots of one snapshot may be stored again after another one: as in a restore, they pass for no earlier data without their key.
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

  /** Keeps a secondary on the primary's roots. */
  async #followRoots(primary: PrimaryAuthority, signal: AbortSignal): Promise<void> {
    const { log } = this.#dependencies
    const backoff = new Backoff(ROOTS_RETRY, this.#dependencies)
    let index = 0
    while (!signal.aborted) {
      this.#askAnew = new AbortController()
      const anew = this.#askAnew.signal
      try {
        const roots = await primary.roots(index, AbortSignal.any([signal, anew]))
        // A primary that has no roots yet answers with none.
        if (roots.ActiveRootID !== '' && !signal.aborted) {
          await this.#enqueue(async () => (signal.aborted ? undefined : this.#step({ kind: 'roots', roots })))
        }
        index = roots.Index < index || anew.aborted ? 0 : roots.Index
        backoff.reset()
      } catch (error) {
        if (signal.aborted) return
        index = 0
        if (anew.aborted) continue
        if (backoff.failures === 0 && !netError.is(error, 'REMOTE_DC_UNREACHABLE')) {
          log.warn('the roots of the primary could not be read, trying again', { error: messageOf(error) })
        }
        await backoff.pause(signal)
      }
    }
  }
}

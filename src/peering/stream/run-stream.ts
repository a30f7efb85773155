/**
 * Runs one authenticated stream with a peer. Reading, sending, storing imports and storing the status are four loops,
 * so that none waits for another.
 */
import { setImmediate } from 'node:timers/promises'
import { BoundedMap, type Clock, errorMessageOf, type Logger, sleep, waitForAbort } from '#base'
import { encodePeerStreamMessage, ImportedService, type Peering, PeeringStream } from '#codec'
import { PEERING_HEARTBEAT_MS, PEERING_SILENCE_MS } from '#mesh'
import type { ReadTx, State, WriteTx } from '#state'
import { Exporter } from './exporter.ts'
import { ImportQueue } from './import-queue.ts'
import { FIXED_COST_BYTES, PEER_LIMITS, WorkBudget } from './limits.ts'
import { areOnLoopback } from './peer-addresses.ts'
import { parseServerAddresses, parseTrustBundle } from './peer-updates.ts'
import { quoted, type ReceivedResource, type Role, type StreamEvent, StreamProtocol } from './protocol.ts'

/** The messages of one `StreamResources` call. `send` resolves when the transport can take another message. */
export interface PeerConnection {
  readonly incoming: AsyncIterable<Buffer>
  send(message: Buffer): Promise<void>
}

/** What a stream needs. The `Open` message has been sent or authenticated. */
export interface PeerStreamOptions {
  readonly peeringId: string
  readonly role: Role
  readonly connection: PeerConnection
  readonly serverAddresses: (tx: ReadTx) => readonly string[]
  /** Returns the sorted keys of the sidecars that admit no peer. */
  readonly refusingPeers: () => readonly string[]
  readonly state: State
  readonly clock: Clock
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** What the streams of one server share. */
interface SharedByStreams {
  /** By peering ID, so that a new stream does not get a new budget. */
  readonly budgets: BoundedMap<string, WorkBudget>
  /** Trust bundles are stored one at a time, so that two peers cannot both pin the same trust domain. */
  lastUpdate: Promise<unknown>
}

const sharedByState = new WeakMap<State, SharedByStreams>()
const MAX_BUDGETS = 4096
const MAX_REASON_CHARACTERS = 1024
const TERMINATION_TIMEOUT_MS = 5000
/** How long a loop runs before it lets the server do other work. */
const SLICE_MS = 5
const RESOURCE_NAMES = {
  service: 'a service',
  serviceList: 'the list of services',
  trustBundle: 'the trust bundle',
  serverAddresses: 'the server addresses',
} as const

/** Resolves when the stream has ended or failed. The caller then closes the connection. */
export async function runPeerStream(options: PeerStreamOptions): Promise<void> {
  const { state, clock, peeringId, signal } = options
  const shared: SharedByStreams = sharedByState.get(state) ?? {
    budgets: new BoundedMap({ maxEntries: MAX_BUDGETS }),
    lastUpdate: Promise.resolve(),
  }
  sharedByState.set(state, shared)
  const budget = shared.budgets.get(peeringId) ?? new WorkBudget(clock)
  shared.budgets.set(peeringId, budget)
  await budget.spend(FIXED_COST_BYTES.stream, signal).catch(() => undefined)
  const find = () => state.read((tx) => tx.peerings.all().find(({ ID }) => ID === peeringId)).value
  const peering = find()
  if (peering?.IsTerminated === false && !signal.aborted) await new PeerStream(options, peering, shared, budget).run()
  if (!find()) await sendTerminated(options)
}

async function sendTerminated({ connection, clock }: PeerStreamOptions): Promise<void> {
  const done = new AbortController()
  const sent = async () => connection.send(encodePeerStreamMessage({ Terminated: {} }))
  await Promise.race([sent(), sleep(clock, TERMINATION_TIMEOUT_MS, done.signal)]).catch(() => undefined)
  done.abort()
}

/** Wakes one loop. A call before the loop waits is not lost. */
class Wakeup {
  #next = Promise.withResolvers<void>()

  notify(): void {
    this.#next.resolve()
  }

  async wait(): Promise<void> {
    await this.#next.promise
    this.#next = Promise.withResolvers()
  }
}

class PeerStream {
  readonly #options: PeerStreamOptions
  readonly #peer: string
  readonly #shared: SharedByStreams
  readonly #budget: WorkBudget
  readonly #allowsLoopback: boolean
  readonly #protocol: StreamProtocol
  readonly #exporter: Exporter
  readonly #imports: ImportQueue
  readonly #ended = new AbortController()
  readonly #wakeups = { send: new Wakeup(), imports: new Wakeup(), status: new Wakeup() }
  /** Those that the import queue does not report, by their subject. */
  readonly #problems = new Map<string, string>()
  /** The IDs of the services' resources that await an answer, by nonce. */
  readonly #unanswered = new BoundedMap<string, string>({ maxEntries: 2 * PEER_LIMITS.services })
  /** By resource ID. */
  readonly #rejectedServices = new Map<string, string>()
  #status: PeeringStream
  /** The index of the stored status, as this stream last saw or wrote it. */
  #statusIndex: number
  #hasReportedProblem = false
  #failure: string | undefined
  #sentBundle: { readonly nonce: string; readonly rootIds: readonly string[] } | undefined
  #sendingSinceMs: number | undefined
  #sliceStartMs = 0
  #cancelWatch = () => {}

  constructor(options: PeerStreamOptions, peering: Peering, shared: SharedByStreams, budget: WorkBudget) {
    const { state, role, clock, serverAddresses } = options
    const peer = peering.Name
    this.#options = options
    this.#peer = peer
    this.#shared = shared
    this.#budget = budget
    const dialed = peering.ManualServerAddresses?.length ? peering.ManualServerAddresses : peering.PeerServerAddresses
    this.#allowsLoopback = areOnLoopback(role === 'dialer' ? (dialed ?? []) : state.read(serverAddresses).value)
    this.#protocol = new StreamProtocol(role, peering.PeerID, clock.nowMs())
    this.#exporter = new Exporter({
      state,
      peer,
      serverAddresses: role === 'acceptor' ? serverAddresses : undefined,
      refusingPeers: options.refusingPeers,
      isSubscribed: (type) => this.#protocol.isSubscribed(type),
      onStale: () => this.#wakeups.send.notify(),
    })
    const stored = state.read((tx) => tx.importedServices.ofPeer(peer)).value
    this.#imports = new ImportQueue({ peer, allowsLoopback: this.#allowsLoopback }, peering.PeerTrustDomain, stored)
    const status = state.read((tx) => tx.peerings.streamOf(peering.ID)).value
    const Generation = (status?.Generation ?? 0) + 1
    this.#status = PeeringStream.of({ ...status, PeeringID: peering.ID, IsOpen: false, Generation })
    this.#statusIndex = status?.ModifyIndex ?? 0
  }

  async run(): Promise<void> {
    const { state, clock, signal, logger } = this.#options
    const stop = () => this.#end()
    const guarded = (loop: Promise<void>) => loop.catch((error) => this.#end(errorMessageOf(error)))
    signal.addEventListener('abort', stop)
    // After a restore, the stored imports are no longer those that the peer has sent.
    const cancelRestore = state.onRestored(stop)
    const timer = clock.every(PEERING_HEARTBEAT_MS, () => this.#beat())
    this.#watchPeering()
    // These two may wait for the connection until the caller closes it.
    void guarded(this.#read())
    void guarded(this.#send())
    const writers = [guarded(this.#storeImports()), guarded(this.#storeStatus())]
    await waitForAbort(this.#ended.signal)
    signal.removeEventListener('abort', stop)
    cancelRestore()
    timer.cancel()
    this.#cancelWatch()
    this.#exporter.close()
    await Promise.all(writers)
    if (this.#failure) logger.warn('Peering stream failed', { peer: this.#peer, error: this.#failure })
    await this.#storeEnd().catch((error) =>
      logger.debug('Cannot store the end of a peering stream', { peer: this.#peer, error: errorMessageOf(error) }),
    )
  }

  get #isRunning(): boolean {
    return !this.#ended.signal.aborted
  }

  #end(failure?: string): void {
    if (!this.#isRunning) return
    this.#failure = failure
    this.#ended.abort()
    for (const wakeup of Object.values(this.#wakeups)) wakeup.notify()
  }

  #livePeering(tx: ReadTx): Peering | undefined {
    const peering = tx.peerings.get(this.#peer)
    return peering?.ID === this.#options.peeringId && !peering.IsTerminated ? peering : undefined
  }

  #watchPeering(): void {
    const { value, watch } = this.#options.state.read((tx) => this.#livePeering(tx))
    if (value) this.#cancelWatch = watch.onFire(() => this.#watchPeering())
    else this.#end()
  }

  /** Writes only while this peering exists and this stream runs. A former leader may not know that it was replaced. */
  #write<T>(work: (tx: WriteTx, peering: Peering) => T) {
    return this.#options.state.write((tx) => {
      if ((tx.peerings.streamOf(this.#options.peeringId)?.Generation ?? 0) > this.#status.Generation) this.#end()
      const peering = this.#isRunning ? this.#livePeering(tx) : undefined
      return peering && work(tx, peering)
    })
  }

  #now(): string {
    return new Date(this.#options.clock.wallMs()).toISOString()
  }

  async #yieldIfDue(): Promise<void> {
    if (this.#options.clock.nowMs() - this.#sliceStartMs < SLICE_MS) return
    await setImmediate()
    this.#sliceStartMs = this.#options.clock.nowMs()
  }

  #beat(): void {
    const nowMs = this.#options.clock.nowMs()
    const limit = `${PEERING_SILENCE_MS / 1000} s`
    if (!this.#protocol.beat(nowMs)) this.#end(`The peer has sent nothing for ${limit}`)
    if (nowMs - (this.#sendingSinceMs ?? nowMs) >= PEERING_SILENCE_MS)
      this.#end(`The peer has read nothing for ${limit}`)
    this.#hasReportedProblem = false
    this.#exporter.recheck()
    this.#wakeups.send.notify()
    if (this.#status.IsOpen) this.#wakeups.status.notify()
  }

  async #read(): Promise<void> {
    const { connection, clock } = this.#options
    const { signal } = this.#ended
    for await (const bytes of connection.incoming) {
      await this.#budget.spend(FIXED_COST_BYTES.message + bytes.length, signal)
      await this.#yieldIfDue()
      while (this.#imports.isBacklogged) await sleep(clock, 100, signal)
      if (!this.#isRunning) return
      const event = this.#protocol.receive(bytes, clock.nowMs())
      if (!this.#status.IsOpen) this.#wakeups.status.notify()
      this.#status = { ...this.#status, IsOpen: true, LastReceive: this.#now() }
      await this.#handle(event)
      this.#wakeups.send.notify()
    }
    this.#end('The peer closed the stream')
  }

  async #handle(event: StreamEvent): Promise<void> {
    if (event.kind === 'heartbeat') this.#status = { ...this.#status, LastHeartbeat: this.#now() }
    else if (event.kind === 'violation') this.#end(`The peer ${event.reason}`)
    else if (event.kind === 'answer') this.#onAnswer(event)
    else if (event.kind === 'resource') {
      const problem = await this.#import(event.resource)
      this.#protocol.answer(event.resource, problem)
      this.#wakeups.imports.notify()
      if (problem) this.#reportProblem()
    } else if (event.kind === 'terminated') {
      await this.#write((tx, peering) => tx.putPeering({ ...peering, IsTerminated: true }))
      this.#end()
    }
  }

  #onAnswer({ type, nonce, rejection }: Extract<StreamEvent, { kind: 'answer' }>): void {
    const id = this.#unanswered.get(nonce)
    this.#unanswered.delete(nonce)
    const [problems, key] = id === undefined ? [this.#problems, `sent ${type}`] : [this.#rejectedServices, id]
    if (rejection !== undefined) {
      const subject = id === undefined ? RESOURCE_NAMES[type] : `the service ${quoted(id)}`
      problems.set(key, `The peer rejected ${subject}: ${quoted(rejection, MAX_REASON_CHARACTERS)}`)
      this.#reportProblem()
      return
    }
    problems.delete(key)
    if (type !== 'trustBundle' || nonce !== this.#sentBundle?.nonce) return
    this.#status = { ...this.#status, AcknowledgedRootIDs: this.#sentBundle.rootIds }
    this.#sentBundle = undefined
    this.#wakeups.status.notify()
  }

  /** Returns a problem, if any. A trust bundle is stored before it is acknowledged, because the peer then relies on it. */
  async #import({ type, id, value }: ReceivedResource): Promise<string | undefined> {
    let problem: string | undefined
    if (type === 'service') {
      const outcome = this.#imports.putService(id, value)
      if (outcome.isRecorded) return outcome.problem
      problem = outcome.problem
    } else if (type === 'serviceList') {
      problem = this.#imports.putList(value)
      this.#problems.delete('service')
    } else problem = await this.#updatePeering(type === 'trustBundle', value)
    if (problem) this.#problems.set(type, `Cannot import ${RESOURCE_NAMES[type]}: ${problem}`)
    else this.#problems.delete(type)
    return problem
  }

  async #updatePeering(isBundle: boolean, value: Buffer): Promise<string | undefined> {
    let update: ReturnType<typeof parseTrustBundle>
    try {
      update = isBundle ? parseTrustBundle(value) : parseServerAddresses(value, this.#allowsLoopback)
    } catch (error) {
      return errorMessageOf(error)
    }
    if (typeof update === 'string') return update
    const work = update
    // Every proxy that calls the peer, or is called by it, watches this record.
    await this.#budget.spend(FIXED_COST_BYTES.peeringUpdate, this.#ended.signal)
    const written = this.#shared.lastUpdate.then(() => this.#write(work))
    this.#shared.lastUpdate = written.catch(() => undefined)
    const { value: problem } = await written
    const trustDomain = this.#options.state.read((tx) => this.#livePeering(tx)?.PeerTrustDomain).value
    if (trustDomain) this.#imports.pin(trustDomain)
    return problem
  }

  async #send(): Promise<void> {
    while (this.#isRunning) {
      for (const message of this.#protocol.takeControlMessages()) await this.#transmit(message)
      // An export may end while those wait for the peer, so nothing is read before.
      const resources = this.#isRunning ? this.#exporter.next() : undefined
      for (const resource of resources ?? []) {
        const { nonce, message } = this.#protocol.wrap(resource)
        if (resource.rootIds) this.#sentBundle = { nonce, rootIds: resource.rootIds }
        if (resource.type === 'service') this.#unanswered.set(nonce, resource.id)
        await this.#transmit(message)
      }
      await (resources ? this.#yieldIfDue() : this.#wakeups.send.wait())
    }
  }

  async #transmit(message: Buffer): Promise<void> {
    if (!this.#isRunning) return
    this.#sendingSinceMs = this.#options.clock.nowMs()
    await this.#options.connection.send(message)
    this.#sendingSinceMs = undefined
    this.#status = { ...this.#status, LastSend: this.#now() }
  }

  async #storeImports(): Promise<void> {
    await this.#budget.spend(this.#imports.totalBytes, this.#ended.signal)
    while (this.#isRunning) {
      const { changes, bytes } = this.#imports.takeBatch()
      if (changes.length === 0) {
        await this.#wakeups.imports.wait()
        continue
      }
      await this.#write((tx, { ID: PeeringID }) => {
        for (const { name: Name, fields } of changes) {
          const stored = tx.importedServices.get(this.#peer, Name)
          if (fields) tx.putImportedService(ImportedService.of({ ...stored, ...fields, PeeringID, Name }))
          else tx.deleteImportedService(PeeringID, Name)
        }
      })
      await this.#budget.spend(FIXED_COST_BYTES.write + bytes, this.#ended.signal)
    }
  }

  /** Only the first problem between two heartbeats is stored at once. */
  #reportProblem(): void {
    if (!this.#hasReportedProblem) this.#wakeups.status.notify()
    this.#hasReportedProblem = true
  }

  #lastError(): string {
    for (const id of this.#rejectedServices.keys()) if (!this.#exporter.hasSent(id)) this.#rejectedServices.delete(id)
    const [first] = [...this.#problems.values(), ...this.#rejectedServices.values()]
    return this.#problems.get('trustBundle') ?? this.#imports.problem ?? first ?? ''
  }

  async #storeStatus(): Promise<void> {
    let logged = ''
    for (await this.#wakeups.status.wait(); this.#isRunning; await this.#wakeups.status.wait()) {
      const status = { ...this.#status, LastError: this.#lastError() }
      const { value: isWritten, index } = await this.#write((tx) => tx.putPeeringStream(status))
      if (isWritten) this.#statusIndex = index
      if (status.LastError !== '' && status.LastError !== logged)
        this.#options.logger.warn('Peering stream has a problem', { peer: this.#peer, error: status.LastError })
      logged = status.LastError
    }
  }

  async #storeEnd(): Promise<void> {
    const { state, peeringId } = this.#options
    if (!this.#status.IsOpen && !this.#failure) return
    const status = { ...this.#status, IsOpen: false, LastError: this.#failure ?? this.#lastError() }
    await state.write((tx) => {
      // A stream that has replaced this one owns the status.
      const isOwn = (tx.peerings.streamOf(peeringId)?.ModifyIndex ?? 0) <= this.#statusIndex
      if (isOwn && tx.peerings.get(this.#peer)?.ID === peeringId) tx.putPeeringStream(status)
    })
  }
}

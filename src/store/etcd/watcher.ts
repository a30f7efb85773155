/**
 * Watches one generation of a datacenter's keys in etcd. It groups events into one batch per revision, in order, and
 * fails over to another member when the stream closes.
 *
 * A member that has lost its leader closes the stream (see client.ts). A stalled stream is detected while a caller
 * waits for a revision (`reached()`), and is then reopened on another member.
 *
 * A new stream is paused until `verify` confirms that it comes from the same store. Otherwise an emptied etcd, or a
 * different one at the same address, would be trusted.
 */
import { type Clock, errorMessageOf, type Logger, type Timer } from '#base'
import { ETCD_EVENT_DELETE, type EtcdEvent, type EtcdWatchReply } from '#codec'
import type { ChangeLog } from '../change-log.ts'
import type { KeyChange } from '../engine.ts'
import { storeError } from '../errors.ts'
import type { EtcdClient } from './client.ts'
import { type GenerationKeys, prefixRangeEnd } from './keyspace.ts'
import { watchRpc } from './methods.ts'

/** How often the stream is checked for a stall while a caller is waiting. */
const STALL_CHECK_MS = 500
/** Delay between attempts to open the stream. */
const REOPEN_DELAY_MS = 100
/** How long to wait for the watch to report a restore that a read or write has already detected. */
const REPLACEMENT_TIMEOUT_MS = 2_000

export interface GenerationWatcherOptions {
  readonly client: EtcdClient
  readonly keys: GenerationKeys
  readonly log: ChangeLog
  readonly clock: Clock
  readonly logger: Logger
  /** This server's fencing token key. Its deletion means that the generation was replaced. */
  readonly ownTokenKey: string
  /**
   * Verifies the store's identity.
   *
   * @throws if the responding member does not belong to the original store
   */
  readonly verify: () => Promise<{ readonly member: bigint | undefined }>
  /** Called once when the watcher ends, because history was compacted or the generation was replaced. */
  readonly onEnd: (error: unknown) => void
}

interface Waiter {
  readonly revision: number
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class GenerationWatcher {
  readonly #options: GenerationWatcherOptions
  /** The revision up to which all changes have been appended to the log. */
  #progress: number
  #pending: EtcdEvent[] = []
  #waiters: Waiter[] = []
  #stop = () => {}
  #lastResponseMs = 0
  #timer: Timer | undefined
  #ended: { readonly reason: unknown } | undefined

  /** @param from - the log's initial revision */
  constructor(options: GenerationWatcherOptions, from: number) {
    this.#options = options
    this.#progress = from
    options.client.observeRevision(from)
    this.#open()
  }

  get progress(): number {
    return this.#progress
  }

  /** Resolves when all changes up to a revision have been delivered. @throws the error that ended the watcher */
  reached(revision: number): Promise<void> {
    if (revision <= this.#progress) return Promise.resolve()
    if (this.#ended) return Promise.reject(this.#ended.reason)
    if (this.#waiters.length === 0) this.#detectStall()
    return new Promise((resolve, reject) => {
      this.#waiters.push({ revision, resolve, reject })
    })
  }

  #detectStall(): void {
    const { client, clock, logger } = this.#options
    this.#lastResponseMs = clock.nowMs()
    const timer = clock.every(STALL_CHECK_MS, () => {
      if (this.#waiters.length === 0 || this.#ended) {
        timer.cancel()
        return
      }
      if (clock.nowMs() - this.#lastResponseMs < client.stallTimeoutMs) return
      this.#lastResponseMs = clock.nowMs()
      logger.warn('the etcd watch has stalled, switching to another member')
      this.#reopen(true)
    })
  }

  #open(): void {
    const { client, keys, clock, logger } = this.#options
    if (this.#ended) return
    // Cancel any scheduled attempt. Otherwise two streams would open and one would leak.
    this.#timer?.cancel()
    this.#pending = []
    let opened: ReturnType<typeof client.stream<Parameters<typeof watchRpc.request.encode>[0], EtcdWatchReply>>
    try {
      opened = client.stream(watchRpc)
    } catch (error) {
      this.end(error)
      return
    }
    const { stream, avoid } = opened
    let over = false
    const finish = () => {
      over = true
      stream.removeAllListeners('data')
      stream.cancel()
    }
    this.#stop = () => {
      if (over) return
      finish()
      avoid()
    }
    const broke = (reason: string) => {
      if (over) return
      finish()
      avoid()
      logger.debug('the etcd watch stream closed, reopening it', { reason })
      this.#timer = clock.after(REOPEN_DELAY_MS, () => this.#open())
    }
    stream.on('error', (error: unknown) => broke(errorMessageOf(error)))
    stream.on('end', () => broke('closed by etcd'))
    const take = (reply: EtcdWatchReply) => {
      try {
        this.#handleReply(reply, broke)
      } catch (error) {
        this.end(error)
      }
    }
    const begin = async (created: EtcdWatchReply) => {
      try {
        if (created.header) client.check(created.header)
        const { member } = await this.#options.verify()
        if (over || this.#ended) return
        if (member !== created.header?.member) return broke('a different member is responding now')
        take(created)
        stream.resume()
      } catch (error) {
        broke(errorMessageOf(error))
      }
    }
    let begun = false
    stream.on('data', (reply: EtcdWatchReply) => {
      this.#lastResponseMs = clock.nowMs()
      if (begun) return take(reply)
      begun = true
      stream.pause()
      void begin(reply)
    })
    stream.write({
      create: {
        key: keys.prefix,
        rangeEnd: prefixRangeEnd(keys.prefix),
        startRevision: this.#progress + 1,
        fragment: true,
      },
    })
  }

  #reopen(elsewhere: boolean): void {
    if (elsewhere) this.#stop()
    this.#open()
  }

  #handleReply(reply: EtcdWatchReply, broke: (reason: string) => void): void {
    const { log, client } = this.#options
    if (reply.compactRevision > 0) {
      throw storeError('STORE_HISTORY_GONE', {
        after: this.#progress,
        from: reply.compactRevision,
        to: reply.header?.revision ?? 0,
      })
    }
    if (reply.canceled) {
      broke(reply.cancelReason || 'cancelled by etcd')
      return
    }
    for (const event of reply.events ?? []) this.#pending.push(event)
    if (reply.fragment) return
    const events = this.#pending
    this.#pending = []
    for (let at = 0; at < events.length;) {
      const revision = events[at]?.kv?.modRevision ?? 0
      let end = at
      while (end < events.length && events[end]?.kv?.modRevision === revision) end++
      // Skip revisions that were already delivered, which a reopened stream may repeat.
      if (revision > this.#progress) this.#deliver(revision, events.slice(at, end))
      at = end
    }
    log.advance(this.#progress)
    client.observeRevision(this.#progress)
    this.#settle()
  }

  #deliver(revision: number, events: readonly EtcdEvent[]): void {
    const { keys, log, ownTokenKey } = this.#options
    const changes: KeyChange[] = []
    for (const { type, kv } of events) {
      const stored = kv?.key ?? ''
      if (type === ETCD_EVENT_DELETE && stored === ownTokenKey) throw storeError('STORE_REPLACED', { revision })
      const key = keys.keyOf(stored)
      if (key === undefined) continue
      keys.forgetEarly(key)
      const deleted = type === ETCD_EVENT_DELETE
      changes.push({
        key,
        value: deleted ? null : (kv?.value ?? new Uint8Array()),
        createRevision: deleted ? 0 : Math.max(kv?.createRevision ?? 0, keys.floor),
        modRevision: revision,
      })
    }
    if (changes.length > 0) log.append({ revision, changes })
    this.#progress = revision
  }

  #settle(): void {
    if (this.#waiters.length === 0) return
    const waiters = this.#waiters
    this.#waiters = waiters.filter(({ revision }) => revision > this.#progress)
    for (const { revision, resolve } of waiters) if (revision <= this.#progress) resolve()
  }

  /**
   * Call this method after learning that a restore has replaced the watched generation. Resolves once the watch has
   * delivered the writes from before the restore and has stopped. The watch is stopped anyway after a timeout.
   */
  async replaced(revision: number): Promise<void> {
    const ended = this.reached(Number.POSITIVE_INFINITY).catch(() => {})
    const timer = this.#options.clock.after(REPLACEMENT_TIMEOUT_MS, () =>
      this.end(storeError('STORE_REPLACED', { revision })),
    )
    await ended
    timer.cancel()
  }

  /** Stops the watcher and rejects all waiters with `reason`. */
  end(reason: unknown): void {
    if (this.#ended) return
    this.#ended = { reason }
    this.#settle()
    this.#timer?.cancel()
    this.#stop()
    const waiters = this.#waiters
    this.#waiters = []
    for (const { reject } of waiters) reject(reason)
    this.#options.onEnd(reason)
  }
}

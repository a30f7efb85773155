/**
 * What an engine on etcd follows: the generation of keys that is the datacenter's now, by one watch into one log.
 *
 * It begins anew where history was compacted away, and goes over to the next generation where all was replaced, by this
 * server or by another. Whoever needs a revision waits here until the watch has brought it, over such changes too.
 */
import { type Clock, type Logger, messageOf } from '#base'
import type { EtcdKeyValue } from '#codec'
import { ChangeLog } from '../change-log.ts'
import { storeError } from '../errors.ts'
import type { EtcdClient } from './client.ts'
import type { Commits } from './commits.ts'
import { generationNow, verify } from './identity.ts'
import type { Generation, GenerationPlace, Keyspace } from './keyspace.ts'
import { type Draft, publish } from './replacement.ts'
import { Watcher } from './watcher.ts'

/** The time between attempts to follow a new generation, or to begin anew after a gap. */
const FOLLOW_RETRY_MS = 500
/** How long the stream may take to bring a change that etcd has confirmed. */
const DELIVERY_MS = 10_000

export interface FollowingOptions {
  readonly client: EtcdClient
  readonly keyspace: Keyspace
  readonly datacenter: string
  readonly writer: string
  readonly clock: Clock
  readonly log: Logger
  /** Writes go into the generation that is followed. */
  readonly commits: () => Commits
  /** The error for those who subscribe after close(). */
  readonly closed: () => Error
}

export class Following {
  readonly #options: FollowingOptions
  /** Replaced with each generation, and where history was lost. */
  #keys: Generation
  #log = new ChangeLog(0)
  #watcher: Watcher | undefined
  /** Resolves when there is a watcher again. */
  #following = Promise.resolve()
  /** Whether this server is publishing a generation. */
  #publishing = false
  /** The name of the store, as the store itself says it. */
  #store = ''
  #closed = false

  constructor(options: FollowingOptions) {
    this.#options = options
    this.#keys = options.keyspace.of({ number: 0, floor: 0 })
  }

  get keys(): Generation {
    return this.#keys
  }

  get log(): ChangeLog {
    return this.#log
  }

  /** Resolves when something is followed. @throws why nothing is */
  get ready(): Promise<void> {
    return this.#following
  }

  /** @param store - its name when it was opened */
  isOf(store: string): void {
    this.#store = store
  }

  /** @throws STORE_OTHER_ETCD and others, where what answers now is not the store that was opened */
  verify() {
    const { client, keyspace, datacenter } = this.#options
    return verify(client, keyspace, datacenter, this.#store)
  }

  /** Called when the generation that is written to was gone at a revision. */
  async replaced(revision: number): Promise<void> {
    await this.verify()
    void this.#watcher?.replaced(revision)
  }

  /**
   * Begins to follow the current generation, in a turn of the commits. `published` is one that this engine has just
   * made.
   */
  async begin(published?: GenerationPlace): Promise<void> {
    const { clock, log } = this.#options
    if (published === undefined) await this.verify()
    const keys = this.#options.keyspace.of(
      published ?? (await generationNow(this.#options.client, this.#options.keyspace)),
    )
    const revision = await this.#options.commits().start(keys, published?.floor)
    if (this.#closed) return
    const changes = new ChangeLog(revision)
    this.#keys = keys
    this.#log = changes
    const watcher = new Watcher(
      {
        client: this.#options.client,
        keys,
        log: changes,
        clock,
        logger: log,
        own: this.#own(keys),
        verify: () => this.verify(),
        onEnd: (error) => {
          changes.fail(error)
          if (this.#watcher !== watcher) return
          this.#watcher = undefined
          if (!this.#publishing) this.#followAgain(error)
        },
      },
      revision,
    )
    this.#watcher = watcher
  }

  #own(keys: Generation): string {
    return keys.writer(this.#options.writer)
  }

  /** Whether a generation has this server's fencing token; one without it was replaced. */
  hasOwn(tokens: readonly EtcdKeyValue[] | null, keys: Generation): boolean {
    const own = this.#own(keys)
    return tokens?.some(({ key }) => key === own) ?? false
  }

  /** History was compacted away, or all was replaced: subscribers were told, and load again. */
  #followAgain(reason: unknown): void {
    const { clock, log } = this.#options
    if (this.#closed) return
    log.warn('the stream of changes from etcd has a gap, following anew', { reason: messageOf(reason) })
    const attempt = () => {
      if (this.#closed) return
      this.#following = this.#options.commits().inTurn(async () => {
        // A restore may have begun to follow meanwhile. Beginning is a write, and reads would fail with it where etcd is full.
        if (this.#watcher === undefined) await this.begin()
      })
      // Those who await it get the error as well.
      this.#following.catch((error: unknown) => {
        if (this.#closed) return
        log.warn('cannot follow etcd, trying again', { error: messageOf(error) })
        clock.after(FOLLOW_RETRY_MS, attempt)
      })
    }
    attempt()
  }

  /** Returns the watcher that follows etcd now. @throws the reason why there is none */
  async followed(): Promise<Watcher> {
    for (;;) {
      const following = this.#following
      await following
      if (this.#watcher !== undefined) return this.#watcher
      if (following === this.#following) throw this.#options.closed()
    }
  }

  /**
   * Resolves when subscribers have everything up to a revision. Limited in time, because etcd may die after it has answered a
   * write and before it tells of the change.
   *
   * @throws STORE_UNREACHABLE when that takes too long; the reason why it cannot come
   */
  async delivered(revision: number): Promise<void> {
    const { clock, client } = this.#options
    const { promise: late, reject } = Promise.withResolvers<never>()
    const reason = `it has something at revision ${revision}, and its stream of changes does not tell what`
    const timer = clock.after(DELIVERY_MS, () =>
      reject(storeError('STORE_UNREACHABLE', { path: client.place, reason })),
    )
    try {
      await Promise.race([this.#reached(revision), late])
    } finally {
      timer.cancel()
    }
  }

  /** If history was lost meanwhile, subscribers load again, and have the revision then. */
  async #reached(revision: number): Promise<void> {
    for (;;) {
      const watcher = await this.followed()
      try {
        return await watcher.reached(revision)
      } catch (error) {
        if (!storeError.is(error, 'STORE_HISTORY_GONE')) throw error
      }
    }
  }

  /** Makes a draft the datacenter's generation, in a turn of the commits, and follows it. */
  async publish(draft: Draft): Promise<number> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#following = promise
    this.#publishing = true
    const { client, keyspace, clock } = this.#options
    const token = { writer: this.#options.writer, value: this.#options.commits().newToken() }
    try {
      const floor = await publish({ client, keyspace, clock }, draft, token)
      await this.#watcher?.replaced(floor)
      await this.begin({ number: draft.number, floor })
      this.#options.commits().refuse(storeError('STORE_REPLACED', { revision: floor }))
      return floor
    } catch (error) {
      // It may have been published: the current generation is looked up.
      this.#watcher?.end(error)
      this.#followAgain(error)
      throw error
    } finally {
      this.#publishing = false
      resolve()
    }
  }

  close(): void {
    this.#closed = true
    this.#watcher?.end(this.#options.closed())
    this.#log.close()
  }
}

/**
 * Watch topics and the watches on them, which implement blocking queries.
 *
 * A topic is a unit of change: a record, the records under one secondary-index value, or a key prefix. Each read
 * collects the topics that it depends on and returns a watch. The watch is registered with those topics only while a
 * callback is waiting on it. After a batch is applied, each affected watch fires once, however many of its topics
 * changed.
 */

/** A record's store key and mod revision. The revision is 0 if the record does not exist. */
export interface RecordVersion {
  readonly key: string
  readonly revision: number
}

/** A unit of change that can be watched: a record, a list or a key prefix. */
export interface WatchTopic {
  /** The ID under which changes to the topic are reported. */
  readonly id: string
  /** The index of the topic's last change, or 0 if it has never changed. */
  index(): number
  /** For a single-record topic, the version of the record that was read. */
  readonly record?: RecordVersion
}

const PREFIX_MARK = '^'

export function prefixTopicId(table: string, prefix: string): string {
  return `${table}${PREFIX_MARK}${prefix}`
}

/** A set that takes no memory for a single member. Most topics have one watch, and most watches have one callback. */
type Members<T extends object> = Set<T> | T | undefined

function withMember<T extends object>(members: Members<T>, added: T): Members<T> {
  if (members instanceof Set) return members.add(added)
  return members ? new Set([members, added]) : added
}

/** Returns `members` itself, or undefined if no member is left. */
function withoutMember<T extends object>(members: Members<T>, removed: T): Members<T> {
  const isEmpty = members instanceof Set ? members.delete(removed) && members.size === 0 : members === removed
  return isEmpty ? undefined : members
}

function membersOf<T extends object>(members: Members<T>): Iterable<T> {
  if (members instanceof Set) return members
  return members ? [members] : []
}

export class WatchRegistry {
  readonly #waiting = new Map<string, Members<StateWatch>>()
  /**
   * The number of watched prefix topics for each prefix length. When a key changes, only its prefixes of these lengths
   * need to be looked up.
   */
  readonly #prefixLengths = new Map<number, number>()
  #generation = 0

  /**
   * A counter that is incremented when the tables are replaced. After a replacement, the topics of earlier reads
   * receive no more changes.
   */
  get generation(): number {
    return this.#generation
  }

  /** The number of watched topics. */
  get size(): number {
    return this.#waiting.size
  }

  arm(watch: StateWatch): void {
    for (const { id } of watch.topics) {
      const waiting = this.#waiting.get(id)
      if (waiting === undefined) this.#countPrefix(id, 1)
      this.#waiting.set(id, withMember(waiting, watch))
    }
  }

  disarm(watch: StateWatch): void {
    for (const { id } of watch.topics) {
      const waiting = this.#waiting.get(id)
      if (!waiting || withoutMember(waiting, watch)) continue
      this.#waiting.delete(id)
      this.#countPrefix(id, -1)
    }
  }

  #countPrefix(id: string, by: number): void {
    const mark = id.indexOf(PREFIX_MARK)
    if (mark === -1) return
    const length = id.length - mark - 1
    const count = (this.#prefixLengths.get(length) ?? 0) + by
    if (count === 0) this.#prefixLengths.delete(length)
    else this.#prefixLengths.set(length, count)
  }

  /** Adds the topics of all watched prefixes of `key`. */
  touchPrefixes(table: string, key: string, touched: Set<string>): void {
    for (const length of this.#prefixLengths.keys()) {
      if (length <= key.length) touched.add(prefixTopicId(table, key.slice(0, length)))
    }
  }

  /** Removes and returns all watches on any of these topics. The caller then calls `fire()` on each watch. */
  take(touched: Iterable<string>): ReadonlySet<StateWatch> {
    const taken = new Set<StateWatch>()
    for (const id of touched) for (const watch of membersOf(this.#waiting.get(id))) taken.add(watch)
    for (const watch of taken) this.disarm(watch)
    return taken
  }

  /**
   * Removes and returns all registered watches, after the tables were replaced. A watch that is not registered notices
   * the replacement when its `fired` property is read.
   */
  takeAll(): ReadonlySet<StateWatch> {
    this.#generation++
    return this.take([...this.#waiting.keys()])
  }
}

/** Reports when any data seen by a read has changed. */
export interface Watch {
  /** True once any of the data that was read has changed. */
  readonly fired: boolean
  /** The versions of the records that were read by key, if any. */
  readonly records?: readonly RecordVersion[]
  /**
   * Calls `callback` once, after the batch that changed the data has been fully applied. If the data has already
   * changed, `callback` is called in a microtask. The returned function cancels the callback. A pending callback keeps
   * the watch in memory.
   */
  onFire(callback: () => void): () => void
}

/** Watches all topics of one read. */
export class StateWatch implements Watch {
  readonly topics: readonly WatchTopic[]
  readonly #watches: WatchRegistry
  readonly #index: number
  readonly #generation: number
  #callbacks: Members<() => void>
  #fired = false
  #records: readonly RecordVersion[] | undefined

  /** @param index - the read's index; any later change to a topic has a higher index */
  constructor(watches: WatchRegistry, topics: readonly WatchTopic[], index: number) {
    this.#watches = watches
    this.topics = topics
    this.#index = index
    this.#generation = watches.generation
  }

  get records(): readonly RecordVersion[] {
    this.#records ??= this.topics.flatMap(({ record }) => record ?? [])
    return this.#records
  }

  get fired(): boolean {
    if (!this.#fired && !this.#callbacks) {
      this.#fired = this.#watches.generation !== this.#generation || highestTopicIndex(this.topics) > this.#index
    }
    return this.#fired
  }

  onFire(callback: () => void): () => void {
    // Wrap the callback, so that the same function can be registered twice.
    const once = () => callback()
    if (this.fired) {
      let cancelled = false
      queueMicrotask(() => {
        if (!cancelled) once()
      })
      return () => {
        cancelled = true
      }
    }
    if (!this.#callbacks) this.#watches.arm(this)
    this.#callbacks = withMember(this.#callbacks, once)
    return () => {
      if (!this.#callbacks) return
      this.#callbacks = withoutMember(this.#callbacks, once)
      if (!this.#callbacks) this.#watches.disarm(this)
    }
  }

  /** Calls all callbacks. An exception from one callback does not prevent the other callbacks from running. */
  fire(onError: (error: unknown) => void): void {
    this.#fired = true
    const callbacks = membersOf(this.#callbacks)
    this.#callbacks = undefined
    for (const callback of callbacks) {
      try {
        callback()
      } catch (error) {
        onError(error)
      }
    }
  }
}

/** Returns the highest index of these topics, or 0 if none has ever changed. */
export function highestTopicIndex(topics: readonly WatchTopic[]): number {
  let highest = 0
  for (const topic of topics) highest = Math.max(highest, topic.index())
  return highest
}

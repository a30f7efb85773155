/**
 * Keeps room in the members of etcd that servers run, because nobody else looks after these.
 *
 * The file of a member keeps its size when its history goes, and that size counts against its quota. At the quota etcd
 * refuses every write, deletions included, until the alarm is disarmed. So space that is free within a file is given
 * back long before (the member is defragmented), one member after the other: a member answers nothing meanwhile. The one
 * that leads comes last, and hands its lead over first.
 *
 * One server does it for all. Which one is told from outside and not by a duty of the store: an etcd that is full
 * cannot say who has a duty.
 */
import { type Logger, messageOf, sleep, type Timer } from '#base'
import { ETCD_ALARM_ACTION, ETCD_NO_SPACE, type EtcdStatus } from '#codec'
import { EtcdClient, type EtcdClientOptions, isCompacted } from './client.ts'
import { MEMBER_QUOTA_BYTES } from './member-arguments.ts'
import { alarm, compact, defragment, type EtcdMethod, leaseGrant, moveLeader, status } from './methods.ts'

const LOOK_MS = 30_000
const CALL_MS = 5_000
/** How long it may take to write a file of 8 GiB anew, on a slow disk. */
const DEFRAGMENT_MS = 600_000
/** Shares of the quota. From this size of a file on, history is kept for about three minutes instead of ten. */
const SHORT_HISTORY = 0.6
/** From so much free space in a file on, it is given back. */
const WORTH_IT = 0.25
/** The same for a member that is full, as a share of its file. */
const WORTH_IT_WHEN_FULL = 0.02
/** From so much data on, the log warns: once for each, until there is clearly less. */
const WARNINGS = [0.5, 0.7, 0.9]
const CALM = 0.4
/** How many looks a short history covers: a server that loads gigabytes reads them as of the revision at which it began. */
const HISTORY_LOOKS = 6
/** How long a start waits for others to make room. */
const START_MS = 60_000
const START_LOOK_MS = 500
const REFRESH_LEASE_SECONDS = 2
const MIB = 1024 * 1024

export interface EtcdUpkeepOptions extends Omit<EtcdClientOptions, 'endpoints'> {
  /** The client URLs of all members, our own first. */
  readonly endpoints: () => readonly string[]
  /** Whether this server is the one that looks after them now. */
  readonly isOurs: () => boolean
  readonly log: Logger
  readonly quotaBytes?: number
  readonly lookMs?: number
}

interface Member {
  readonly endpoint: string
  readonly id: bigint
  readonly leads: boolean
  readonly fileBytes: number
  readonly freeBytes: number
}

/** Looks after the members of etcd until it is stopped. */
export class EtcdUpkeep {
  readonly #options: EtcdUpkeepOptions
  readonly #quotaBytes: number
  readonly #stopping = new AbortController()
  /** Revisions of the last looks, the oldest first. */
  #revisions: number[] = []
  #warnings = 0
  #looking = false
  #timer: Timer | undefined

  constructor(options: EtcdUpkeepOptions) {
    this.#options = options
    this.#quotaBytes = options.quotaBytes ?? MEMBER_QUOTA_BYTES
  }

  /** Resolves when etcd takes writes, or has not for a minute: a server cannot open its store before. */
  async start(): Promise<void> {
    const { clock, lookMs = LOOK_MS } = this.#options
    const { signal } = this.#stopping
    const startedMs = clock.nowMs()
    while ((await this.#look()) && clock.nowMs() - startedMs < START_MS && !signal.aborted) {
      await sleep(clock, START_LOOK_MS, signal).catch(() => {})
    }
    if (!signal.aborted) this.#timer = clock.every(lookMs, () => void this.#look())
  }

  stop(): void {
    this.#timer?.cancel()
    this.#stopping.abort()
  }

  /** @returns whether etcd is full */
  async #look(): Promise<boolean> {
    if (this.#looking) return false
    this.#looking = true
    try {
      const full = await this.#fullMembers()
      // A start waits for this, so only for what it cannot do without.
      if (this.#options.isOurs() && (full.length > 0 || this.#timer !== undefined)) await this.#keepRoom(full)
      return full.length > 0
    } catch (error) {
      if (!this.#stopping.signal.aborted) {
        this.#options.log.debug('it is not known how full etcd is', { error: messageOf(error) })
      }
      return false
    } finally {
      this.#looking = false
    }
  }

  /** Those that refuse writes. Asking for alarms is a write to etcd's log, so a member is first asked whether there are any. */
  async #fullMembers(): Promise<readonly bigint[]> {
    const endpoints = this.#options.endpoints()
    if (this.#timer !== undefined) {
      const { errors } = await this.#ask(endpoints, status, {})
      if ((errors ?? []).length === 0) return []
    }
    const { alarms } = await this.#ask(endpoints, alarm, { action: ETCD_ALARM_ACTION.list, member: 0n, alarm: 0 })
    return (alarms ?? []).filter((each) => each.alarm === ETCD_NO_SPACE).map(({ member }) => member)
  }

  async #keepRoom(full: readonly bigint[]): Promise<void> {
    const { log } = this.#options
    const isFull = full.length > 0
    const revision = await this.#shortenHistory(isFull)
    await this.#giveBackSpace(isFull)
    for (const member of full) {
      await this.#ask(this.#options.endpoints(), alarm, {
        action: ETCD_ALARM_ACTION.disarm,
        member,
        alarm: ETCD_NO_SPACE,
      })
    }
    if (isFull) log.warn('etcd was full and refused writes; its history was removed to make room', { revision })
  }

  /** One member after the other. Each may take minutes, so the members and their leader are asked for before every one. */
  async #giveBackSpace(isFull: boolean): Promise<void> {
    const least = (fileBytes: number) => (isFull ? fileBytes * WORTH_IT_WHEN_FULL : this.#quotaBytes * WORTH_IT)
    const done = new Set<bigint>()
    for (;;) {
      const members = await this.#members()
      this.#warn(Math.max(0, ...members.map(({ fileBytes, freeBytes }) => fileBytes - freeBytes)))
      // While one is down, another that answers nothing would keep the rest from writing; a full one writes nothing anyway.
      if (!isFull && members.length < this.#options.endpoints().length) return
      const next = members.find(({ id, fileBytes, freeBytes }) => !done.has(id) && freeBytes > least(fileBytes))
      if (next === undefined) return
      done.add(next.id)
      await this.#defragment(next, members)
    }
  }

  /** Removes history: all of it where etcd is full, else what is older than some looks where it grows large. */
  async #shortenHistory(isFull: boolean): Promise<number> {
    const { header, dbBytes } = await this.#ask(this.#options.endpoints(), status, {})
    const revision = header?.revision ?? 0
    this.#revisions = [...this.#revisions, revision].slice(-HISTORY_LOOKS)
    const isLarge = dbBytes > this.#quotaBytes * SHORT_HISTORY && this.#revisions.length === HISTORY_LOOKS
    const upTo = isFull ? revision : isLarge ? (this.#revisions[0] ?? 0) : 0
    if (upTo === 0) return revision
    try {
      await this.#ask(this.#options.endpoints(), compact, { revision: upTo, physical: true }, DEFRAGMENT_MS)
    } catch (error) {
      // It was removed before.
      if (!isCompacted(error)) throw error
      return revision
    }
    if (!isFull) await this.#refreshSizes()
    return revision
  }

  /**
   * etcd 3.4 counts compacted pages as in use until a later commit, which never comes while no client writes. An unused lease causes
   * two commits, when it is granted and when it expires, and changes no key and no revision.
   */
  async #refreshSizes(): Promise<void> {
    try {
      await this.#ask(this.#options.endpoints(), leaseGrant, { ttlSeconds: REFRESH_LEASE_SECONDS })
    } catch (error) {
      // A member at its quota rejects the lease and raises the alarm, which the next run handles.
      this.#options.log.debug('failed to refresh the size of etcd after a compaction', { error: messageOf(error) })
    }
  }

  /** Those that answer, the leader last. */
  async #members(): Promise<readonly Member[]> {
    const asked = this.#options.endpoints().map(async (endpoint) => {
      const answer = await this.#ask([endpoint], status, {})
      return memberOf(endpoint, answer)
    })
    const answers = await Promise.allSettled(asked)
    const members = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
    return members.sort((one, other) => Number(one.leads) - Number(other.leads))
  }

  async #defragment(member: Member, members: readonly Member[]): Promise<void> {
    const { endpoint, id, leads, freeBytes } = member
    const next = members.find((other) => other.id !== id)
    if (leads && next !== undefined) await this.#ask([endpoint], moveLeader, { id: next.id })
    this.#options.log.info(
      'giving back the free space in the file of a member of etcd, which answers nothing meanwhile',
      {
        member: endpoint,
        freeMiB: Math.round(freeBytes / MIB),
      },
    )
    await this.#ask([endpoint], defragment, {}, DEFRAGMENT_MS)
  }

  #warn(dataBytes: number): void {
    const used = dataBytes / this.#quotaBytes
    const passed = WARNINGS.filter((share) => used > share).length
    if (used < CALM) this.#warnings = 0
    if (passed <= this.#warnings) return
    this.#warnings = passed
    this.#options.log.warn(
      'etcd fills up with data and the history of some minutes; it refuses writes when it is full',
      {
        usedMiB: Math.round(dataBytes / MIB),
        limitMiB: Math.round(this.#quotaBytes / MIB),
      },
    )
  }

  async #ask<Q, R>(
    endpoints: readonly string[],
    method: EtcdMethod<Q, R>,
    request: Q,
    timeoutMs = CALL_MS,
  ): Promise<R> {
    const client = new EtcdClient({ ...this.#options, endpoints })
    try {
      const once = timeoutMs > CALL_MS
      return await client.call(method, request, { timeoutMs, signal: this.#stopping.signal, once })
    } finally {
      client.close()
    }
  }
}

function memberOf(endpoint: string, { header, leader, dbBytes, dbBytesInUse }: EtcdStatus): Member {
  const id = header?.member ?? 0n
  return { endpoint, id, leads: id === leader, fileBytes: dbBytes, freeBytes: Math.max(0, dbBytes - dbBytesInUse) }
}

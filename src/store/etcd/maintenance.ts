/**
 * Automatic maintenance of the etcd members that Hanse runs itself: compaction, defragmentation and NOSPACE alarms.
 *
 * A member's database file does not shrink after a compaction, and its size counts against the quota. At the quota,
 * etcd rejects every write, including deletes, until the alarm is disarmed. Members are therefore defragmented well
 * before they reach the quota. This is done one member at a time, because a member serves no requests during
 * defragmentation. The leader goes last and transfers leadership first.
 *
 * One Hanse server maintains all members. That server is selected without a store lease, because a full etcd cannot
 * grant leases.
 */
import { errorMessageOf, type Logger, sleep, type Timer } from '#base'
import { ETCD_ALARM_ACTION, ETCD_ALARM_NO_SPACE, type EtcdStatus } from '#codec'
import { EtcdClient, type EtcdClientOptions, isCompactedRevisionError } from './client.ts'
import { ETCD_BACKEND_QUOTA_BYTES } from './member-config.ts'
import {
  alarmRpc,
  compactRpc,
  defragmentRpc,
  type EtcdMethod,
  leaseGrantRpc,
  moveLeaderRpc,
  statusRpc,
} from './methods.ts'

const CHECK_INTERVAL_MS = 30_000
const CALL_TIMEOUT_MS = 5_000
/** Time allowed for rewriting an 8 GiB file on a slow disk. */
const DEFRAGMENT_TIMEOUT_MS = 600_000
/** When the database exceeds this fraction of the quota, history is retained for about three minutes instead of ten. */
const SHORT_HISTORY_RATIO = 0.6
/** A member is defragmented when its free space exceeds this fraction of the quota. */
const DEFRAGMENT_RATIO = 0.25
/** A member that has reached its quota is defragmented when its free space exceeds this fraction of its file size. */
const DEFRAGMENT_RATIO_WHEN_FULL = 0.02
/**
 * Usage thresholds, as fractions of the quota. Crossing a threshold logs one warning, which is not repeated until usage
 * has dropped below WARNING_RESET_RATIO.
 */
const WARNING_RATIOS = [0.5, 0.7, 0.9]
const WARNING_RESET_RATIO = 0.4
/**
 * How much history is retained when the database is large, measured in maintenance check intervals. The retention
 * cannot be much shorter, because a server may need to load gigabytes, and reads every page at the revision at which
 * its load began.
 */
const HISTORY_CHECKS = 6
/** How long startup waits for another server to free space. */
const START_TIMEOUT_MS = 60_000
const START_CHECK_INTERVAL_MS = 500
const REFRESH_LEASE_SECONDS = 2
const MIB = 1024 * 1024

export interface EtcdMaintenanceOptions extends Omit<EtcdClientOptions, 'endpoints'> {
  /** The client URLs of all members, with the local member first. */
  readonly endpoints: () => readonly string[]
  /** Whether this server is currently responsible for maintenance. */
  readonly isResponsible: () => boolean
  readonly log: Logger
  readonly quotaBytes?: number
  readonly checkIntervalMs?: number
}

interface Member {
  readonly endpoint: string
  readonly id: bigint
  readonly isLeader: boolean
  readonly fileBytes: number
  readonly freeBytes: number
}

/** Maintains the etcd members until it is stopped. */
export class EtcdMaintenance {
  readonly #options: EtcdMaintenanceOptions
  readonly #quotaBytes: number
  readonly #stopping = new AbortController()
  /** The revisions at the most recent checks, oldest first. */
  #revisions: number[] = []
  #warnings = 0
  #checking = false
  #timer: Timer | undefined

  constructor(options: EtcdMaintenanceOptions) {
    this.#options = options
    this.#quotaBytes = options.quotaBytes ?? ETCD_BACKEND_QUOTA_BYTES
  }

  /**
   * Resolves when etcd accepts writes, or after one minute. A server cannot open its store while etcd rejects writes.
   */
  async start(): Promise<void> {
    const { clock, checkIntervalMs = CHECK_INTERVAL_MS } = this.#options
    const { signal } = this.#stopping
    const startedMs = clock.nowMs()
    while ((await this.#check()) && clock.nowMs() - startedMs < START_TIMEOUT_MS && !signal.aborted) {
      await sleep(clock, START_CHECK_INTERVAL_MS, signal).catch(() => {})
    }
    if (!signal.aborted) this.#timer = clock.every(checkIntervalMs, () => void this.#check())
  }

  stop(): void {
    this.#timer?.cancel()
    this.#stopping.abort()
  }

  /** Checks for NOSPACE alarms, and reclaims space if this server is responsible. @returns whether etcd was full */
  async #check(): Promise<boolean> {
    if (this.#checking) return false
    this.#checking = true
    try {
      const full = await this.#fullMembers()
      // Startup blocks on the first check, so that check reclaims space only if etcd is full.
      if (this.#options.isResponsible() && (full.length > 0 || this.#timer !== undefined))
        await this.#reclaimSpace(full)
      return full.length > 0
    } catch (error) {
      if (!this.#stopping.signal.aborted) {
        this.#options.log.debug('failed to check etcd space usage', { error: errorMessageOf(error) })
      }
      return false
    } finally {
      this.#checking = false
    }
  }

  /**
   * Returns the members with a NOSPACE alarm. Listing alarms writes to etcd's Raft log, so a status request first
   * checks whether any alarm is active.
   */
  async #fullMembers(): Promise<readonly bigint[]> {
    const endpoints = this.#options.endpoints()
    if (this.#timer !== undefined) {
      const { errors } = await this.#call(endpoints, statusRpc, {})
      if ((errors ?? []).length === 0) return []
    }
    const { alarms } = await this.#call(endpoints, alarmRpc, { action: ETCD_ALARM_ACTION.list, member: 0n, alarm: 0 })
    return (alarms ?? []).filter((each) => each.alarm === ETCD_ALARM_NO_SPACE).map(({ member }) => member)
  }

  async #reclaimSpace(full: readonly bigint[]): Promise<void> {
    const { log } = this.#options
    const isFull = full.length > 0
    const revision = await this.#compact(isFull)
    await this.#defragmentMembers(isFull)
    for (const member of full) {
      await this.#call(this.#options.endpoints(), alarmRpc, {
        action: ETCD_ALARM_ACTION.disarm,
        member,
        alarm: ETCD_ALARM_NO_SPACE,
      })
    }
    if (isFull) log.warn('etcd was full and rejected writes; compacted its history to free space', { revision })
  }

  /**
   * Defragments members one at a time. Defragmenting a member can take minutes, so the member list and the leader are
   * queried again before each member.
   */
  async #defragmentMembers(isFull: boolean): Promise<void> {
    const least = (fileBytes: number) =>
      isFull ? fileBytes * DEFRAGMENT_RATIO_WHEN_FULL : this.#quotaBytes * DEFRAGMENT_RATIO
    const done = new Set<bigint>()
    for (;;) {
      const members = await this.#members()
      this.#warn(Math.max(0, ...members.map(({ fileBytes, freeBytes }) => fileBytes - freeBytes)))
      // Defragmentation blocks a member, so the cluster could lose quorum if another member is already down. That risk
      // is accepted if etcd is full, because a full etcd accepts no writes anyway.
      if (!isFull && members.length < this.#options.endpoints().length) return
      const next = members.find(({ id, fileBytes, freeBytes }) => !done.has(id) && freeBytes > least(fileBytes))
      if (next === undefined) return
      done.add(next.id)
      await this.#defragment(next, members)
    }
  }

  /**
   * Compacts etcd's history. If etcd is full, all history is discarded. If the database is merely large, history older
   * than HISTORY_CHECKS checks is discarded.
   */
  async #compact(isFull: boolean): Promise<number> {
    const { header, dbBytes } = await this.#call(this.#options.endpoints(), statusRpc, {})
    const revision = header?.revision ?? 0
    this.#revisions = [...this.#revisions, revision].slice(-HISTORY_CHECKS)
    const isLarge = dbBytes > this.#quotaBytes * SHORT_HISTORY_RATIO && this.#revisions.length === HISTORY_CHECKS
    const upTo = isFull ? revision : isLarge ? (this.#revisions[0] ?? 0) : 0
    if (upTo === 0) return revision
    try {
      await this.#call(this.#options.endpoints(), compactRpc, { revision: upTo, physical: true }, DEFRAGMENT_TIMEOUT_MS)
    } catch (error) {
      // Ignore the error if the revision has already been compacted.
      if (!isCompactedRevisionError(error)) throw error
      return revision
    }
    if (!isFull) await this.#refreshSizes()
    return revision
  }

  /**
   * Forces etcd to update its reported sizes. etcd 3.4 counts compacted pages as in use until a later commit, which
   * never comes while no client writes. This method therefore grants an etcd lease and never uses it. The grant and the
   * expiry each cause a commit without changing any key or revision.
   */
  async #refreshSizes(): Promise<void> {
    try {
      await this.#call(this.#options.endpoints(), leaseGrantRpc, { ttlSeconds: REFRESH_LEASE_SECONDS })
    } catch (error) {
      // A member at its quota rejects the lease and raises a NOSPACE alarm, which the next maintenance check handles.
      this.#options.log.debug('failed to refresh the size of etcd after a compaction', { error: errorMessageOf(error) })
    }
  }

  /** Returns the members that respond, with the leader last. */
  async #members(): Promise<readonly Member[]> {
    const asked = this.#options.endpoints().map(async (endpoint) => {
      const answer = await this.#call([endpoint], statusRpc, {})
      return memberOf(endpoint, answer)
    })
    const answers = await Promise.allSettled(asked)
    const members = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
    return members.sort((one, other) => Number(one.isLeader) - Number(other.isLeader))
  }

  async #defragment(member: Member, members: readonly Member[]): Promise<void> {
    const { endpoint, id, isLeader, freeBytes } = member
    const next = members.find((other) => other.id !== id)
    if (isLeader && next !== undefined) await this.#call([endpoint], moveLeaderRpc, { id: next.id })
    this.#options.log.info('defragmenting an etcd member, which serves no requests until it finishes', {
      member: endpoint,
      freeMiB: Math.round(freeBytes / MIB),
    })
    await this.#call([endpoint], defragmentRpc, {}, DEFRAGMENT_TIMEOUT_MS)
  }

  #warn(dataBytes: number): void {
    const used = dataBytes / this.#quotaBytes
    const passed = WARNING_RATIOS.filter((share) => used > share).length
    if (used < WARNING_RESET_RATIO) this.#warnings = 0
    if (passed <= this.#warnings) return
    this.#warnings = passed
    this.#options.log.warn('etcd is filling up with data and recent history; it will reject writes when it is full', {
      usedMiB: Math.round(dataBytes / MIB),
      limitMiB: Math.round(this.#quotaBytes / MIB),
    })
  }

  async #call<Q, R>(
    endpoints: readonly string[],
    method: EtcdMethod<Q, R>,
    request: Q,
    timeoutMs = CALL_TIMEOUT_MS,
  ): Promise<R> {
    const client = new EtcdClient({ ...this.#options, endpoints })
    try {
      const once = timeoutMs > CALL_TIMEOUT_MS
      return await client.call(method, request, { timeoutMs, signal: this.#stopping.signal, once })
    } finally {
      client.close()
    }
  }
}

function memberOf(endpoint: string, { header, leader, dbBytes, dbBytesInUse }: EtcdStatus): Member {
  const id = header?.member ?? 0n
  return { endpoint, id, isLeader: id === leader, fileBytes: dbBytes, freeBytes: Math.max(0, dbBytes - dbBytesInUse) }
}

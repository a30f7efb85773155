/**
 * Split-brain detection: all servers of a datacenter must share one store, which is identified by its `StoreIdentity`
 * record. Servers with different stores would have two CAs, two leaders, and keys known to only one side. The server
 * with the newer store therefore shuts down and reports why.
 *
 * Gossip is used only to find the servers to query. The decision is based on an RPC, which authenticates the other
 * server by its certificate. A gossip member that merely claims to be a server therefore cannot shut a server down. A
 * server that does not respond, or reports a different store, is queried again, because both servers may still be
 * starting.
 */
import { type Clock, errorMessageOf, formatHostPort, type HanseError, type Logger, sleep, type Timer } from '#base'
import { decode, EmptyReadRequest, encode, StoreIdentity } from '#codec'
import { status } from '#endpoints'
import { isServerMemberEvent, type LocalServerRpcClient, parseServerMember } from '#federation'
import type { GossipPool, Member } from '#gossip'
import { agentError } from '../agent-errors.ts'
import { ETCD_GOSSIP_TAG } from '../etcd/candidates.ts'

/** Poll interval for servers that have not yet confirmed that they use the same store as this server. */
const POLL_INTERVAL_MS = 500
/**
 * Interval for re-checking all servers: a server may restart with a different store so quickly that gossip does not
 * notice the restart.
 */
const RECHECK_INTERVAL_MS = 60_000
const CALL_TIMEOUT_MS = 2_000
/** Delay between the two checks that must both find a conflict before startup is aborted. */
const CONFIRM_MS = 1_000

export interface StoreMismatchGuardDependencies {
  readonly lan: GossipPool
  readonly calls: Pick<LocalServerRpcClient, 'call'>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Detects whether another server in the datacenter uses a different store, and decides which of the two servers must
 * stop.
 */
export class StoreMismatchGuard {
  readonly #self: { readonly datacenter: string; readonly nodeId: string }
  readonly #dependencies: StoreMismatchGuardDependencies
  readonly #conflict = new AbortController()
  /**
   * The servers that have confirmed that they use the same store as this server. Each entry consists of the server's
   * name, address and node ID at the time of the confirmation.
   */
  readonly #sharing = new Set<string>()
  /** The `StoreIdentity` record of this server's store. Undefined until `monitor()` is called. */
  #own: StoreIdentity | undefined
  #cancel = () => {}
  #timer: Timer | undefined
  #looking = false

  constructor(
    self: { readonly datacenter: string; readonly nodeId: string },
    dependencies: StoreMismatchGuardDependencies,
  ) {
    this.#self = self
    this.#dependencies = dependencies
  }

  /** Aborted, with the reason, if this server must stop serving. */
  get signal(): AbortSignal {
    return this.#conflict.signal
  }

  /**
   * Returns an error if another server already has data. Called only if this server has no data.
   *
   * The check runs twice, because gossip may lag: a server that bootstraps etcd together with this server can appear in
   * the LAN pool before its etcd tag has arrived.
   *
   * @param joins - whether this server uses the managed etcd. If so, other servers that use the managed etcd are not a
   *   conflict.
   */
  async findConflict({ joins }: { readonly joins: boolean }): Promise<HanseError | undefined> {
    if ((await this.#firstWithData(joins)) === undefined) return undefined
    await sleep(this.#dependencies.clock, CONFIRM_MS)
    return this.#firstWithData(joins)
  }

  async #firstWithData(joins: boolean): Promise<HanseError | undefined> {
    let found: HanseError | undefined
    const others = this.#others().filter(({ tags }) => !joins || tags[ETCD_GOSSIP_TAG] === undefined)
    const note = (other: Member) => (theirs: StoreIdentity) => {
      found ??= this.#conflictWith(other, theirs)
    }
    await Promise.all(others.map((other) => this.#query(other, note(other))))
    return found
  }

  /** Aborts `signal`, so that this server stops serving. */
  end(reason: HanseError): void {
    if (!this.signal.aborted) this.#conflict.abort(reason)
  }

  /**
   * Records the identity of this server's store, and compares it with the store of every other server in the pool until
   * `stop()`.
   */
  monitor(own: StoreIdentity): void {
    this.#own = own
    const { lan, clock } = this.#dependencies
    const recheckAll = () => {
      this.#sharing.clear()
      void this.checkPeers()
    }
    const again = clock.every(RECHECK_INTERVAL_MS, recheckAll)
    const stopListening = lan.on((event) => {
      if (isServerMemberEvent(event)) recheckAll()
    })
    this.#cancel = () => {
      again.cancel()
      stopListening()
    }
    void this.checkPeers()
  }

  stop(): void {
    this.#own = undefined
    this.#cancel()
    this.#timer?.cancel()
  }

  /** Queries the servers that have not yet confirmed that they use the same store as this server. */
  async checkPeers(): Promise<void> {
    const own = this.#own
    if (own === undefined || this.#looking) return
    this.#looking = true
    const others = this.#others()
    const keys = new Set(others.map(keyOf))
    for (const key of this.#sharing) if (!keys.has(key)) this.#sharing.delete(key)
    const unsure = others.filter((other) => !this.#sharing.has(keyOf(other)))
    await Promise.all(
      unsure.map((other) =>
        this.#query(other, (theirs) => {
          if (theirs.ID === own.ID) this.#sharing.add(keyOf(other))
          else if (isOlder(theirs, own)) this.end(this.#conflictWith(other, theirs))
        }),
      ),
    )
    this.#looking = false
    // Read the server list again, because servers may have joined during this check.
    const isSure = this.#others().every((other) => this.#sharing.has(keyOf(other)))
    if (this.#own === undefined || isSure) return
    this.#timer?.cancel()
    this.#timer = this.#dependencies.clock.after(POLL_INTERVAL_MS, () => void this.checkPeers())
  }

  #others(): readonly Member[] {
    const { datacenter, nodeId } = this.#self
    return this.#dependencies.lan.members().filter((member) => {
      const server = parseServerMember(member)
      return server?.status === 'alive' && server.datacenter === datacenter && server.nodeId !== nodeId
    })
  }

  async #query(member: Member, onAnswer: (theirs: StoreIdentity) => void): Promise<void> {
    const { calls, log } = this.#dependencies
    const body = encode(EmptyReadRequest, EmptyReadRequest.of())
    const to = { address: addressOf(member), node: member.name, timeoutMs: CALL_TIMEOUT_MS }
    try {
      const theirs = decode(StoreIdentity, await calls.call({ ...to, method: status.storeId.name, body }))
      if (theirs.ID !== '') onAnswer(theirs)
    } catch (error) {
      log.debug('failed to check whether another server uses the same store', {
        node: member.name,
        error: errorMessageOf(error),
      })
    }
  }

  #conflictWith(member: Member, theirs: StoreIdentity): HanseError {
    const since = new Date(theirs.SinceMs).toISOString()
    const ownSince = this.#own === undefined ? undefined : new Date(this.#own.SinceMs).toISOString()
    const { datacenter } = this.#self
    return agentError('OTHER_DATA', { datacenter, server: member.name, address: addressOf(member), since, ownSince })
  }
}

/**
 * Whether the store `theirs` was created before the store `own`. If both were created in the same millisecond, the ID
 * breaks the tie, so that both servers reach the same result.
 */
function isOlder(theirs: StoreIdentity, own: StoreIdentity): boolean {
  return theirs.SinceMs === own.SinceMs ? theirs.ID < own.ID : theirs.SinceMs < own.SinceMs
}

function addressOf({ address, tags }: Member): string {
  return formatHostPort(address, Number(tags['port']))
}

function keyOf(member: Member): string {
  return `${member.name} ${addressOf(member)} ${member.tags['id']}`
}

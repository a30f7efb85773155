/**
 * One datacenter, one set of data: servers that find each other with two of them would have two certificate authorities,
 * two leaders, and keys that only one of them knows. So the one whose data is younger does not serve, and says why.
 *
 * Gossip only says whom to ask. What counts is the answer at the server port, where a server shows its certificate, so a
 * member that merely claims to be a server stops nobody. A server that does not answer, or names other data, is asked
 * again: both may be starting at this moment.
 */
import { type Clock, formatHostPort, type HanseError, type Logger, messageOf, sleep, type Timer } from '#base'
import { DataSet, decode, EmptyReadRequest, encode } from '#codec'
import { status } from '#endpoints'
import { asServer, concernsServers, type LocalServers } from '#federation'
import type { GossipPool, Member } from '#gossip'
import { agentError } from '../agent-errors.ts'
import { ETCD_TAG } from '../etcd/candidates.ts'

/** How often servers are asked that have not yet said that they share our data. */
const LOOK_MS = 500
/** How often all are asked: a server may be restarted with other data so quickly that gossip tells nothing. */
const LOOK_AT_ALL_MS = 60_000
const CALL_TIMEOUT_MS = 2_000
/** Between the two looks after which a server refuses to begin. */
const CONFIRM_MS = 1_000

export interface OneDataSetDependencies {
  readonly lan: GossipPool
  readonly calls: Pick<LocalServers, 'call'>
  readonly clock: Clock
  readonly log: Logger
}

/** Finds out whether another server of the datacenter has other data, and which of the two must not serve. */
export class OneDataSet {
  readonly #self: { readonly datacenter: string; readonly nodeId: string }
  readonly #dependencies: OneDataSetDependencies
  readonly #conflict = new AbortController()
  /** Servers that have said that they share our data, as they were then. */
  readonly #sharing = new Set<string>()
  /** The data set of this server; undefined while it is not decided which that will be. */
  #own: DataSet | undefined
  #cancel = () => {}
  #timer: Timer | undefined
  #looking = false

  constructor(self: { readonly datacenter: string; readonly nodeId: string }, dependencies: OneDataSetDependencies) {
    this.#self = self
    this.#dependencies = dependencies
  }

  /** Aborted, with the reason, when this server must not serve. */
  get signal(): AbortSignal {
    return this.#conflict.signal
  }

  /**
   * For a server that has no data yet: why it may not begin with some, because another has it. Asked twice, as gossip may be
   * behind: a server that begins with us is seen before the tag that says so.
   *
   * @param joins - we share an etcd that the servers run themselves, so those who do as well are no obstacle
   */
  async obstacle({ joins }: { readonly joins: boolean }): Promise<HanseError | undefined> {
    if ((await this.#firstWithData(joins)) === undefined) return undefined
    await sleep(this.#dependencies.clock, CONFIRM_MS)
    return this.#firstWithData(joins)
  }

  async #firstWithData(joins: boolean): Promise<HanseError | undefined> {
    let found: HanseError | undefined
    const others = this.#others().filter(({ tags }) => !joins || tags[ETCD_TAG] === undefined)
    const note = (other: Member) => (theirs: DataSet) => {
      found ??= this.#conflictWith(other, theirs)
    }
    await Promise.all(others.map((other) => this.#ask(other, note(other))))
    return found
  }

  /** Aborts `signal`: this server must not serve. */
  end(reason: HanseError): void {
    if (!this.signal.aborted) this.#conflict.abort(reason)
  }

  /** From now on, until stop(), this server has this data: whoever comes to the pool is asked for theirs. */
  follow(own: DataSet): void {
    this.#own = own
    const { lan, clock } = this.#dependencies
    const lookAtAll = () => {
      this.#sharing.clear()
      void this.look()
    }
    const again = clock.every(LOOK_AT_ALL_MS, lookAtAll)
    const stopListening = lan.on((event) => {
      if (concernsServers(event)) lookAtAll()
    })
    this.#cancel = () => {
      again.cancel()
      stopListening()
    }
    void this.look()
  }

  stop(): void {
    this.#own = undefined
    this.#cancel()
    this.#timer?.cancel()
  }

  /** Asks those who have not yet said that they share our data. */
  async look(): Promise<void> {
    const own = this.#own
    if (own === undefined || this.#looking) return
    this.#looking = true
    const others = this.#others()
    const keys = new Set(others.map(keyOf))
    for (const key of this.#sharing) if (!keys.has(key)) this.#sharing.delete(key)
    const unsure = others.filter((other) => !this.#sharing.has(keyOf(other)))
    await Promise.all(
      unsure.map((other) =>
        this.#ask(other, (theirs) => {
          if (theirs.ID === own.ID) this.#sharing.add(keyOf(other))
          else if (isOlder(theirs, own)) this.end(this.#conflictWith(other, theirs))
        }),
      ),
    )
    this.#looking = false
    // Also those who came meanwhile.
    const isSure = this.#others().every((other) => this.#sharing.has(keyOf(other)))
    if (this.#own === undefined || isSure) return
    this.#timer?.cancel()
    this.#timer = this.#dependencies.clock.after(LOOK_MS, () => void this.look())
  }

  #others(): readonly Member[] {
    const { datacenter, nodeId } = this.#self
    return this.#dependencies.lan.members().filter((member) => {
      const server = asServer(member)
      return server?.status === 'alive' && server.datacenter === datacenter && server.nodeId !== nodeId
    })
  }

  async #ask(member: Member, onAnswer: (theirs: DataSet) => void): Promise<void> {
    const { calls, log } = this.#dependencies
    const body = encode(EmptyReadRequest, EmptyReadRequest.of())
    const to = { address: addressOf(member), node: member.name, timeoutMs: CALL_TIMEOUT_MS }
    try {
      const theirs = decode(DataSet, await calls.call({ ...to, method: status.dataSet.name, body }))
      if (theirs.ID !== '') onAnswer(theirs)
    } catch (error) {
      log.debug('a server does not say which data it has', { node: member.name, error: messageOf(error) })
    }
  }

  #conflictWith(member: Member, theirs: DataSet): HanseError {
    const since = new Date(theirs.SinceMs).toISOString()
    const ownSince = this.#own === undefined ? undefined : new Date(this.#own.SinceMs).toISOString()
    const { datacenter } = this.#self
    return agentError('OTHER_DATA', { datacenter, server: member.name, address: addressOf(member), since, ownSince })
  }
}

/**
 * Returns whether a data set is older than another. For two of the same millisecond, both servers must name the same
 * one.
 */
function isOlder(theirs: DataSet, own: DataSet): boolean {
  return theirs.SinceMs === own.SinceMs ? theirs.ID < own.ID : theirs.SinceMs < own.SinceMs
}

function addressOf({ address, tags }: Member): string {
  return formatHostPort(address, Number(tags['port']))
}

function keyOf(member: Member): string {
  return `${member.name} ${addressOf(member)} ${member.tags['id']}`
}

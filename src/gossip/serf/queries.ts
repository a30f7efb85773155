/**
 * Serf queries: a request is gossiped to all members, which respond directly to the originator.
 *
 * Responses can be relayed through other members to tolerate packet loss. Queries whose names start with `_serf_` are
 * internal (see key-queries.ts).
 *
 * Source: docs/protocol/gossip.md §10, §11.
 */
import { bytesToIp, type DeadlineHandle, ipToBytes, NS_PER_MS } from '#base'
import type { SerfQueryOptions } from '../api.ts'
import { gossipError } from '../errors.ts'
import type { GossipDestination } from '../pool/effects.ts'
import { SWIM_MESSAGE_TYPE } from '../swim/messages.ts'
import { isDeadOrLeft } from '../swim/node-table.ts'
import { frameUserMessage } from '../swim/packet-sender.ts'
import type { SerfContext } from './serf-context.ts'
import {
  encodeNodeFilter,
  encodeSerfMessage,
  encodeTagFilter,
  QUERY_FLAG_ACK,
  QUERY_FLAG_NO_BROADCAST,
  queryFiltersMatchNode,
  RelayHeader,
  SERF_MESSAGE_TYPE,
  SerfQuery,
  SerfQueryResponse,
  splitRelayMessage,
} from './serf-messages.ts'

/** Maximum encoded size of a query and of a response. */
export const MAX_QUERY_BYTES = 1024
export const MAX_QUERY_RESPONSE_BYTES = 1024
/** Number of recent Lamport times whose queries are remembered for deduplication. */
export const QUERY_BUFFER_SLOTS = 512
/** Maximum number of queries remembered per Lamport time. */
export const MAX_QUERIES_PER_LAMPORT_TIME = 256
/** Maximum number of pending queries. The limit applies separately to sent and received queries. */
export const MAX_PENDING_QUERIES = 1024
export const MAX_RELAY_FACTOR = 5
const QUERY_TIMEOUT_MULT = 16
/** A member can relay responses if it supports at least this memberlist protocol version. */
const RELAY_VERSION = 5
const INTERNAL_PREFIX = '_serf_'
const NO_BYTES = Buffer.alloc(0)

export interface SerfQueryReply {
  readonly from: string
  readonly payload: Buffer
}
export interface QueryOutcome {
  readonly acks: readonly string[]
  readonly responses: readonly SerfQueryReply[]
}

interface PendingQuery {
  readonly id: number
  readonly acks: Set<string>
  readonly responses: Map<string, Buffer>
  readonly finish: () => void
  readonly enough: number
  /** The nodes that were live when the query was sent; empty unless `WanRestrictions.limited` is in use. */
  readonly asked: ReadonlySet<string>
}

interface Incoming {
  readonly message: SerfQuery
  readonly expiry: DeadlineHandle
}

export interface SerfQueryManagerDependencies {
  tags(): Readonly<Record<string, string>>
  /** Handles an internal query; undefined means no response. */
  handleInternal(name: string, payload: Buffer, fits: (answer: Buffer) => boolean): Buffer | undefined
}

export class SerfQueryManager {
  minTime = 0
  readonly #context: SerfContext
  readonly #dependencies: SerfQueryManagerDependencies
  readonly #slots: { ltime: number; ids: Set<number> }[] = []
  readonly #pending = new Map<string, PendingQuery>()
  readonly #incoming = new Map<number, Incoming>()
  #nextIncoming = 1

  constructor(context: SerfContext, dependencies: SerfQueryManagerDependencies) {
    this.#context = context
    this.#dependencies = dependencies
  }

  /** The default query timeout, which scales with the pool size. */
  defaultTimeoutMs(): number {
    const { timing, swim } = this.#context
    return timing.gossipIntervalMs * QUERY_TIMEOUT_MULT * Math.ceil(Math.log10(swim.context.nodes.liveCount() + 1))
  }

  /**
   * Broadcasts a query.
   *
   * @param enough - stop waiting once this many members have responded
   * @throws HanseError GOSSIP_QUERY_TOO_LARGE
   */
  send(
    name: string,
    payload: Buffer,
    options: SerfQueryOptions & { enough?: number },
    done: (o: QueryOutcome) => void,
  ): void {
    const { runtime, queryClock, queries } = this.#context
    const timeoutMs = options.timeoutMs ?? this.defaultTimeoutMs()
    const message = this.#buildQuery(name, payload, options, timeoutMs)
    const encoded = encodeSerfMessage(SERF_MESSAGE_TYPE.query, SerfQuery, message)
    if (encoded.length > MAX_QUERY_BYTES) {
      throw gossipError('GOSSIP_QUERY_TOO_LARGE', { limit: MAX_QUERY_BYTES, unit: 'bytes' })
    }
    if (this.#pending.size >= MAX_PENDING_QUERIES) {
      throw gossipError('GOSSIP_QUERY_TOO_LARGE', { limit: MAX_PENDING_QUERIES, unit: 'pending queries' })
    }
    queryClock.increment()
    const key = `${message.LTime}/${message.ID}`
    const finish = () => {
      if (!this.#pending.delete(key)) return
      expiry.cancel()
      // Without peers the query is never sent. A pool that this node joins later would run it, and change its keys.
      if (swim.context.nodes.liveCount() <= 1) queries.cancel(key)
      const responses = [...pending.responses].map(([from, answer]) => ({ from, payload: answer }))
      done({ acks: [...pending.acks], responses })
    }
    const expiry = runtime.after(timeoutMs, finish)
    const enough = options.enough ?? Number.POSITIVE_INFINITY
    const { swim } = this.#context
    const { nodes, restrictions } = swim.context
    const live = restrictions.needsDirectDelivery ? nodes.all().filter((node) => !isDeadOrLeft(node)) : []
    const asked = new Set(live.map((node) => node.name))
    const pending: PendingQuery = { id: message.ID, acks: new Set(), responses: new Map(), finish, enough, asked }
    this.#pending.set(key, pending)
    this.receive(message)
    queries.add({ message: encoded, name: key })
    if (restrictions.needsDirectDelivery) swim.sender.sendToAll(frameUserMessage(encoded))
  }

  #buildQuery(name: string, payload: Buffer, options: SerfQueryOptions, timeoutMs: number): SerfQuery {
    const { queryClock, runtime, swim } = this.#context
    const filters = Object.entries(options.filterTags ?? {}).map(([tag, expression]) =>
      encodeTagFilter(tag, expression),
    )
    if (options.filterNodes && options.filterNodes.length > 0) filters.push(encodeNodeFilter(options.filterNodes))
    return {
      LTime: queryClock.time,
      ID: runtime.random.int(0x7fff_ffff),
      Addr: ipToBytes(swim.context.address) ?? NO_BYTES,
      Port: swim.context.port,
      SourceNode: swim.context.name,
      Filters: filters.length === 0 ? null : filters,
      Flags: options.wantAck ? QUERY_FLAG_ACK : 0,
      RelayFactor: Math.min(Math.max(options.relayFactor ?? 0, 0), MAX_RELAY_FACTOR),
      Timeout: Math.round(timeoutMs * NS_PER_MS),
      Name: name,
      Payload: payload,
    }
  }

  /** Handles a gossiped query. @returns whether the query is new and should be rebroadcast */
  receive(message: SerfQuery): boolean {
    const { queryClock, name, runtime } = this.#context
    queryClock.witness(message.LTime)
    if (message.LTime < this.minTime || message.LTime < queryClock.time - QUERY_BUFFER_SLOTS) return false
    if (!this.#remember(message.LTime, message.ID)) return false
    const rebroadcast = (message.Flags & QUERY_FLAG_NO_BROADCAST) === 0
    if (!queryFiltersMatchNode(message.Filters ?? [], { name, tags: this.#dependencies.tags() })) return rebroadcast
    runtime.count('consul.serf.queries')
    if ((message.Flags & QUERY_FLAG_ACK) !== 0) this.#reply(message, QUERY_FLAG_ACK, null)
    if (message.Name.startsWith(INTERNAL_PREFIX)) this.#handleInternal(message)
    else this.#deliver(message)
    return rebroadcast
  }

  #remember(ltime: number, id: number): boolean {
    const index = ltime % QUERY_BUFFER_SLOTS
    const slot = this.#slots[index]
    if (slot?.ltime !== ltime) {
      this.#slots[index] = { ltime, ids: new Set([id]) }
      return true
    }
    if (slot.ids.has(id) || slot.ids.size >= MAX_QUERIES_PER_LAMPORT_TIME) return false
    slot.ids.add(id)
    return true
  }

  #handleInternal(message: SerfQuery): void {
    const payload = message.Payload ?? NO_BYTES
    const fits = (answer: Buffer) => this.#response(message, 0, answer).length <= MAX_QUERY_RESPONSE_BYTES
    const answer = this.#dependencies.handleInternal(message.Name.slice(INTERNAL_PREFIX.length), payload, fits)
    if (answer) this.#reply(message, 0, answer)
  }

  #deliver(message: SerfQuery): void {
    if (this.#incoming.size >= MAX_PENDING_QUERIES) return
    const id = this.#nextIncoming++
    const { runtime } = this.#context
    const expiry = runtime.after(message.Timeout / NS_PER_MS, () => this.#incoming.delete(id))
    this.#incoming.set(id, { message, expiry })
    const { Name: name, LTime: ltime, SourceNode: from } = message
    const payload = Buffer.from(message.Payload ?? NO_BYTES)
    runtime.emit({ kind: 'event', event: { type: 'query', name, payload, ltime, from, id } })
  }

  /** Responds to a query that was delivered as an event. Late and duplicate responses are ignored. */
  respond(id: number, payload: Buffer): void {
    const incoming = this.#incoming.get(id)
    if (!incoming) return
    if (this.#response(incoming.message, 0, payload).length > MAX_QUERY_RESPONSE_BYTES) {
      throw gossipError('GOSSIP_QUERY_TOO_LARGE', { limit: MAX_QUERY_RESPONSE_BYTES, unit: 'bytes' })
    }
    incoming.expiry.cancel()
    this.#incoming.delete(id)
    this.#reply(incoming.message, 0, payload)
  }

  #response({ LTime, ID }: SerfQuery, flags: number, payload: Buffer | null): Buffer {
    const response = { LTime, ID, From: this.#context.name, Flags: flags, Payload: payload }
    return encodeSerfMessage(SERF_MESSAGE_TYPE.queryResponse, SerfQueryResponse, response)
  }

  #reply(query: SerfQuery, flags: number, payload: Buffer | null): void {
    const address = bytesToIp(query.Addr ?? NO_BYTES)
    if (address === undefined) return
    if (query.SourceNode === this.#context.name) {
      this.response({ LTime: query.LTime, ID: query.ID, From: this.#context.name, Flags: flags, Payload: payload })
      return
    }
    const to = { name: query.SourceNode, address, port: query.Port }
    const response = this.#response(query, flags, payload)
    this.#sendUser(to, response)
    this.#relay(query.RelayFactor, to, response)
  }

  #relay(factor: number, to: GossipDestination, response: Buffer): void {
    const { nodes } = this.#context.swim.context
    if (factor === 0 || nodes.liveCount() < factor + 1) return
    const header = { DestAddr: { IP: ipToBytes(to.address) ?? null, Port: to.port, Zone: '' }, DestName: to.name }
    const relay = Buffer.concat([encodeSerfMessage(SERF_MESSAGE_TYPE.relay, RelayHeader, header), response])
    const helpers = nodes.pick(Math.min(factor, MAX_RELAY_FACTOR), (node) => {
      const suitable = node.name !== this.#context.name && node.name !== to.name
      return suitable && node.state === 'alive' && (node.versions[1] ?? 0) >= RELAY_VERSION
    })
    for (const helper of helpers) this.#sendUser(helper, relay)
  }

  #sendUser(to: GossipDestination, serfMessage: Buffer): void {
    const crc = this.#context.swim.context.nodes.get(to.name) !== undefined
    this.#context.swim.sender.send(to, Buffer.concat([Buffer.from([SWIM_MESSAGE_TYPE.user]), serfMessage]), { crc })
  }

  /** Relays another member's response. */
  relayed(body: Buffer): void {
    const { header, inner } = splitRelayMessage(body)
    const address = bytesToIp(header.DestAddr.IP ?? NO_BYTES)
    if (address !== undefined) this.#sendUser({ name: header.DestName, address, port: header.DestAddr.Port }, inner)
  }

  /** Handles a response to a query that this node sent. */
  response(message: SerfQueryResponse): void {
    const pending = this.#pending.get(`${message.LTime}/${message.ID}`)
    if (!pending) return
    // If the sender's datacenter is in `WanRestrictions.limited`, accept responses only from nodes that were live when
    // the query was sent. Success is judged by the number of responses, so fake servers could otherwise hide missing
    // responses from real ones.
    if (this.#context.swim.context.restrictions.isSenderLimited && !pending.asked.has(message.From)) return
    if ((message.Flags & QUERY_FLAG_ACK) !== 0) pending.acks.add(message.From)
    else if (!pending.responses.has(message.From)) {
      pending.responses.set(message.From, Buffer.from(message.Payload ?? NO_BYTES))
    }
    // Finish the query in a later step, because this node's response to its own query arrives while the query is still
    // being sent.
    if (pending.responses.size >= pending.enough) this.#context.runtime.after(0, pending.finish)
  }
}

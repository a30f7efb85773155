/**
 * DNS over UDP in a worker thread: serves the answers that the main thread has published, and forwards other queries to
 * the main thread.
 */
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { BoundedMap, type Clock } from '#base'
import { type CacheGenerationCounters, type CacheHandle, MAX_WORKER_CACHE_STALENESS_MS } from '#cache'
import { MAX_DNS_QUERY_BYTES } from '../dns/message.ts'
import { type MessageFromWorker, type MessageToWorker, WORKER_DNS_CACHE_TOTAL_BYTES } from './messages.ts'

const ID_BYTES = 2
const MAX_QUESTION_BYTES = 320
const RECEIVE_BUFFER_BYTES = 1024 * 1024
/** Approximate memory overhead of one object. It is counted once per cache entry and once per buffer in the entry. */
const OBJECT_BYTES = 192
/**
 * The number of differently shuffled variants that are cached for a load-balanced answer. One variant is regenerated
 * after every `HITS_PER_REGENERATION` hits.
 */
const SHUFFLED_VARIANTS = 8
const HITS_PER_REGENERATION = 64
/**
 * Maximum queries pending in the main thread. Further queries are dropped, just as a full socket buffer would drop
 * them.
 */
const MAX_PENDING = 4096

const bytesOf = (order: Buffer | undefined): number => (order === undefined ? 0 : OBJECT_BYTES + order.length)

interface PendingQuery {
  readonly socket: Socket
  readonly from: RemoteInfo
  readonly message: Buffer
}

interface CachedAnswer {
  readonly cacheHandle: CacheHandle
  readonly orders: Buffer[]
  readonly maxOrders: number
  uses: number
  /** The number of shuffled variants received from the main thread. */
  made: number
}

export class DnsWorker {
  readonly #generations: CacheGenerationCounters
  readonly #clock: Clock
  readonly #post: (message: MessageFromWorker) => void
  readonly #answers = new BoundedMap<string, CachedAnswer>({
    maxWeight: WORKER_DNS_CACHE_TOTAL_BYTES,
    weigh: ({ orders }, question) => orders.reduce((sum, each) => sum + bytesOf(each), OBJECT_BYTES + question.length),
  })
  readonly #pending = new Map<number, PendingQuery>()
  #lastId = 0

  constructor(generations: CacheGenerationCounters, clock: Clock, post: (message: MessageFromWorker) => void) {
    this.#generations = generations
    this.#clock = clock
    this.#post = post
  }

  socket(host: string): Socket {
    const type = host.includes(':') ? 'udp6' : 'udp4'
    const socket = createSocket({ type, reusePort: true, recvBufferSize: RECEIVE_BUFFER_BYTES })
    socket.on('message', (message, from) => this.#receive(socket, host, message, from))
    return socket
  }

  /** Sets the cache's size limit. With a limit of 0, every query goes to the main thread. */
  limit(maxBytes: number): void {
    this.#answers.setMaxWeight(maxBytes)
  }

  onResponded({ id, answer, shared }: MessageToWorker & { readonly kind: 'datagram' }): void {
    const pending = this.#pending.get(id)
    if (pending === undefined) return
    this.#pending.delete(id)
    if (answer === undefined) return
    const bytes = Buffer.from(answer.buffer)
    send(pending, bytes)
    if (shared === undefined) return
    const question = pending.message.toString('latin1', ID_BYTES)
    const known = this.#answers.get(question)
    if (
      known !== undefined &&
      known.cacheHandle.slot === shared.cacheHandle.slot &&
      known.cacheHandle.generation === shared.cacheHandle.generation
    ) {
      const order = known.made++ % known.maxOrders
      const growth = bytesOf(bytes) - bytesOf(known.orders[order])
      known.orders[order] = bytes
      this.#answers.addWeight(growth)
      return
    }
    this.#answers.set(question, {
      cacheHandle: shared.cacheHandle,
      orders: [bytes],
      maxOrders: shared.isBalanced ? SHUFFLED_VARIANTS : 1,
      uses: 1,
      made: 1,
    })
  }

  #receive(socket: Socket, host: string, message: Buffer, from: RemoteInfo): void {
    // Ignore queries from source port 0. That port means that no reply is expected (RFC 768), and Node.js throws when
    // sending to it.
    if (from.port === 0 || this.#answer(socket, message, from) || this.#pending.size >= MAX_PENDING) return
    const id = ++this.#lastId
    // Truncate an oversized query to one byte over the limit, which is enough for the main thread to detect that it is
    // too large.
    const question = message.subarray(0, MAX_DNS_QUERY_BYTES + 1)
    this.#pending.set(id, { socket, from, message: Buffer.from(question) })
    this.#post({
      kind: 'datagram',
      id,
      message: Uint8Array.from(question),
      address: from.address,
      port: from.port,
      host,
    })
  }

  #answer(socket: Socket, message: Buffer, from: RemoteInfo): boolean {
    if (message.length > MAX_QUESTION_BYTES || this.#generations.ageMs(this.#clock) > MAX_WORKER_CACHE_STALENESS_MS)
      return false
    const known = this.#answers.get(message.toString('latin1', ID_BYTES))
    if (known === undefined || !this.#generations.isValid(known.cacheHandle)) return false
    const use = known.uses++
    const answer = known.orders[use % known.maxOrders]
    // Regenerate even an answer that has only one variant, because it may contain the zone's SOA serial, which advances
    // with time.
    if (answer === undefined || use % HITS_PER_REGENERATION === HITS_PER_REGENERATION - 1) return false
    this.#generations.used(known.cacheHandle)
    send({ socket, from, message }, Buffer.from(answer))
    return true
  }
}

/** Sends an answer with the ID of its query. */
function send({ socket, from, message }: PendingQuery, answer: Buffer): void {
  answer[0] = message[0] ?? 0
  answer[1] = message[1] ?? 0
  // The socket may be closed by the time the answer arrives, in which case the answer is dropped.
  try {
    socket.send(answer, from.port, from.address, () => {})
  } catch {}
}

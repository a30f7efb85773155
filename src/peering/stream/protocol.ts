/**
 * The protocol of a peering's stream: subscriptions, nonces, answers and heartbeats. Pure: time comes in as an
 * argument, and run-stream.ts moves the bytes.
 *
 * Source: test/vectors/peering-stream.jsonl.
 */
import {
  encodePeerStreamMessage,
  hasMoreFieldsThan,
  MAX_PEER_MESSAGE_BYTES,
  PEER_OPERATION_UPSERT,
  PEER_RESOURCE_TYPE,
  PeerStreamMessage,
  PeerStreamRequest,
} from '#codec'
import { PEERING_SILENCE_MS } from '#mesh'
import { PEER_LIMITS } from './limits.ts'

export type Role = 'acceptor' | 'dialer'
export type ResourceType = keyof typeof PEER_RESOURCE_TYPE

export interface Resource {
  readonly type: ResourceType
  readonly id: string
  readonly value: Buffer
}

export interface ReceivedResource extends Resource {
  readonly nonce: string
}

export type StreamEvent =
  | { readonly kind: 'heartbeat' | 'terminated' | 'subscribed' | 'ignored' }
  | { readonly kind: 'resource'; readonly resource: ReceivedResource }
  | { readonly kind: 'answer'; readonly type: ResourceType; readonly nonce: string; readonly rejection?: string }
  | { readonly kind: 'violation'; readonly reason: string }

const TYPES = ['service', 'serviceList', 'trustBundle', 'serverAddresses'] as const
const MAX_NONCE_CHARACTERS = 64
const MAX_REQUEST_BYTES = 16_384
/** The gRPC status INTERNAL, with which Consul rejects a resource. */
const REJECTION_CODE = 13

const typeOf = (url: string) => TYPES.find((type) => PEER_RESOURCE_TYPE[type] === url)
const violation = (reason: string): StreamEvent => ({ kind: 'violation', reason })

/** Quotes a peer's text for an error or a log line. */
export const quoted = (text: string, maxCharacters = 200): string => JSON.stringify(text.slice(0, maxCharacters))

export class StreamProtocol {
  readonly #wanted: readonly ResourceType[]
  readonly #subscribed = new Set<ResourceType>()
  #requests: Buffer[] = []
  #isHeartbeatDue = false
  #nonce = 0
  #receivedAtMs: number

  /** @param peerId - the ID of the acceptor's record, which only the dialer sends */
  constructor(role: Role, peerId: string, nowMs: number) {
    this.#receivedAtMs = nowMs
    this.#wanted = TYPES.filter((type) => role === 'dialer' || type !== 'serverAddresses')
    for (const type of this.#wanted) this.#request(type, { PeerID: peerId })
  }

  /** @throws HanseError PROTOBUF_TRUNCATED, PROTOBUF_INVALID */
  receive(bytes: Buffer, nowMs: number): StreamEvent {
    if (bytes.length > MAX_PEER_MESSAGE_BYTES) return violation('sent a message that is too large')
    if (this.#requests.length > PEER_LIMITS.unsentAnswers) return violation('does not read its answers')
    if (hasMoreFieldsThan(bytes, 1)) return violation('sent several messages as one')
    const { Open, Request, Resource, Terminated, Heartbeat } = PeerStreamMessage.decode(bytes)
    this.#receivedAtMs = nowMs
    if (Open) return violation('opened the stream twice')
    if (Terminated) return { kind: 'terminated' }
    if (Request) return this.#onRequest(Request)
    if (!Resource) return { kind: Heartbeat ? 'heartbeat' : 'ignored' }
    const { Nonce: nonce, TypeURL, ID: id, Any, Operation } = Resource
    const type = typeOf(TypeURL)
    if (!type || !this.#wanted.includes(type)) return violation(`sent the unrequested type ${quoted(TypeURL)}`)
    if (nonce === '' || nonce.length > MAX_NONCE_CHARACTERS) return violation('sent a resource without a valid nonce')
    if (Operation !== PEER_OPERATION_UPSERT || (Any.Value && Any.TypeURL !== TypeURL))
      return violation(`sent ${quoted(id)} in an unknown form`)
    return { kind: 'resource', resource: { type, id, nonce, value: Any.Value ?? Buffer.alloc(0) } }
  }

  #onRequest(bytes: Buffer): StreamEvent {
    if (bytes.length > MAX_REQUEST_BYTES) return violation('sent a request that is too large')
    const request = PeerStreamRequest.decode(bytes)
    const type = typeOf(request.TypeURL)
    // A later release of the peer may subscribe to more types.
    if (!type) return { kind: 'ignored' }
    if (request.Nonce === '') {
      this.#subscribed.add(type)
      return { kind: 'subscribed' }
    }
    const rejection = request.Error?.Message ?? (request.Rejection || undefined)
    return { kind: 'answer', type, nonce: request.Nonce, ...(rejection !== undefined && { rejection }) }
  }

  #request(type: ResourceType, given: Partial<PeerStreamRequest>): void {
    const request = { PeerID: '', Nonce: '', Error: null, Rejection: '', TypeURL: PEER_RESOURCE_TYPE[type], ...given }
    this.#requests.push(encodePeerStreamMessage({ Request: PeerStreamRequest.encode(request) }))
  }

  /** Acknowledges a resource, or rejects it if there is a problem. */
  answer({ type, nonce }: ReceivedResource, problem = ''): void {
    const error = problem === '' ? null : { Code: REJECTION_CODE, Message: problem }
    this.#request(type, { Nonce: nonce, Error: error, Rejection: problem })
  }

  isSubscribed(type: ResourceType): boolean {
    return this.#subscribed.has(type)
  }

  /** Call it at each heartbeat interval. Returns false if the peer has been silent for too long. */
  beat(nowMs: number): boolean {
    this.#isHeartbeatDue = true
    return nowMs - this.#receivedAtMs < PEERING_SILENCE_MS
  }

  /** Returns the messages that go before any resource. */
  takeControlMessages(): readonly Buffer[] {
    const messages = this.#requests
    if (this.#isHeartbeatDue) messages.push(encodePeerStreamMessage({ Heartbeat: {} }))
    this.#requests = []
    this.#isHeartbeatDue = false
    return messages
  }

  /** Gives a resource the next nonce. */
  wrap({ type, id, value }: Resource): { readonly nonce: string; readonly message: Buffer } {
    const nonce = (++this.#nonce).toString(16).padStart(8, '0')
    const TypeURL = PEER_RESOURCE_TYPE[type]
    const Any = { TypeURL, Value: value.length > 0 ? value : null }
    const Resource = { Nonce: nonce, TypeURL, ID: id, Any, Operation: PEER_OPERATION_UPSERT }
    return { nonce, message: encodePeerStreamMessage({ Resource }) }
  }
}

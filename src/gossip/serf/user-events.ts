/**
 * User events: small named messages that are delivered to every member once.
 *
 * The events of the last 512 Lamport times are buffered, for deduplication and for replay to joining nodes.
 *
 * Source: docs/protocol/gossip.md §11.
 */
import { gossipError } from '../errors.ts'
import type { SerfContext } from './serf-context.ts'
import { encodeSerfMessage, SERF_MESSAGE_TYPE, type SerfPushPull, SerfUserEvent } from './serf-messages.ts'

/** Number of Lamport times in the buffer. */
export const EVENT_BUFFER_SLOTS = 512
/** Maximum combined size of an event's name and payload. */
export const MAX_USER_EVENT_BYTES = 512
/** Maximum number of events per Lamport time. Only a flood from a broken peer reaches this limit. */
export const MAX_EVENTS_PER_LAMPORT_TIME = 256
/** Maximum size of an event accepted from other nodes. */
const MAX_FOREIGN_EVENT_BYTES = 9 * 1024

interface Slot {
  readonly LTime: number
  readonly Events: { readonly Name: string; readonly Payload: Buffer | null }[]
}

const NO_BYTES = Buffer.alloc(0)

export class UserEventManager {
  /** Events with a Lamport time below this value are not delivered. */
  minTime = 0
  readonly #context: SerfContext
  readonly #slots: (Slot | undefined)[] = Array<Slot | undefined>(EVENT_BUFFER_SLOTS).fill(undefined)

  constructor(context: SerfContext) {
    this.#context = context
  }

  /** Delivers a user event locally and broadcasts it. @throws HanseError GOSSIP_EVENT_TOO_LARGE */
  fire(name: string, payload: Buffer, coalesce: boolean): void {
    if (Buffer.byteLength(name) + payload.length > MAX_USER_EVENT_BYTES) {
      throw gossipError('GOSSIP_EVENT_TOO_LARGE', { limit: MAX_USER_EVENT_BYTES })
    }
    const LTime = this.#context.eventClock.increment()
    const message = { LTime, Name: name, Payload: payload, CC: coalesce }
    this.receive(message)
    this.#context.events.add({ message: encodeSerfMessage(SERF_MESSAGE_TYPE.userEvent, SerfUserEvent, message) })
  }

  /** Handles a gossiped user event. @returns whether the event is new and should be rebroadcast */
  receive(message: SerfUserEvent): boolean {
    const { eventClock, runtime } = this.#context
    eventClock.witness(message.LTime)
    const oldest = eventClock.time - EVENT_BUFFER_SLOTS
    if (message.LTime < this.minTime || message.LTime < oldest) return false
    if (Buffer.byteLength(message.Name) + (message.Payload?.length ?? 0) > MAX_FOREIGN_EVENT_BYTES) return false
    const index = message.LTime % EVENT_BUFFER_SLOTS
    let slot = this.#slots[index]
    const payload = message.Payload ?? NO_BYTES
    if (slot?.LTime === message.LTime) {
      const seen = slot.Events.some((e) => e.Name === message.Name && (e.Payload ?? NO_BYTES).equals(payload))
      if (seen || slot.Events.length >= MAX_EVENTS_PER_LAMPORT_TIME) return false
    } else {
      slot = { LTime: message.LTime, Events: [] }
      this.#slots[index] = slot
    }
    const kept = Buffer.from(payload)
    slot.Events.push({ Name: message.Name, Payload: message.Payload === null ? null : kept })
    runtime.count('consul.serf.events')
    runtime.emit({
      kind: 'event',
      event: { type: 'user', name: message.Name, payload: kept, ltime: message.LTime, coalesce: message.CC },
    })
    return true
  }

  /** The buffer in push/pull format, including empty slots. */
  buffered(): SerfPushPull['Events'] {
    return this.#slots.map((slot) => slot ?? null)
  }

  /** Delivers the events from a push/pull that this node has missed. */
  replay(slots: NonNullable<SerfPushPull['Events']>): void {
    for (const slot of slots) {
      for (const event of slot?.Events ?? []) {
        this.receive({ LTime: slot?.LTime ?? 0, Name: event.Name, Payload: event.Payload, CC: false })
      }
    }
  }
}

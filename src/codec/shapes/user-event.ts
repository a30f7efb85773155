/**
 * User events in their API form and their gossip encoding.
 *
 * The gossip encoding is a msgpack map of the non-empty fields, sorted by their short keys. Unlike every other message,
 * it uses the current msgpack spec: str8 for strings of 32 bytes or more, and bin for byte strings.
 *
 * Source: docs/protocol/gossip.md §15.
 */
import { bytes, decode, int, string, struct, uint } from '../schema/schema.ts'

/** A user event. The filters are regular expressions that select the target nodes. */
export const UserEvent = struct('UserEvent', {
  ID: string,
  Name: string,
  Payload: bytes,
  NodeFilter: string,
  ServiceFilter: string,
  TagFilter: string,
  Version: int,
  LTime: uint,
})
export type UserEvent = ReturnType<typeof UserEvent.of>

/** The version of the encoding below. Events with a higher version are not supported. */
export const USER_EVENT_VERSION = 1

const WireEvent = struct('userEvent', { ID: string, n: string, nf: string, p: bytes, sf: string, tf: string, v: int })

/**
 * Decodes an event from its gossip payload, which has no `LTime`.
 *
 * @throws MSGPACK_…
 */
export function decodeUserEvent(encoded: Buffer): UserEvent {
  const { ID, n, nf, p, sf, tf, v } = decode(WireEvent, encoded)
  return UserEvent.of({ ID, Name: n, NodeFilter: nf, Payload: p, ServiceFilter: sf, TagFilter: tf, Version: v })
}

/** Encodes an event as a gossip payload. */
export function encodeUserEvent(event: UserEvent): Buffer {
  const { ID, Name, NodeFilter, Payload, ServiceFilter, TagFilter, Version } = event
  const texts = { ID, n: Name, nf: NodeFilter }
  const parts = [
    ...Object.entries(texts)
      .filter(([, text]) => text !== '')
      .map(textField),
    ...(Payload === null || Payload.length === 0 ? [] : [Buffer.concat([textBytes('p'), binary(Payload)])]),
    ...Object.entries({ sf: ServiceFilter, tf: TagFilter })
      .filter(([, text]) => text !== '')
      .map(textField),
    Buffer.concat([textBytes('v'), Buffer.from([Version])]),
  ]
  return Buffer.concat([Buffer.from([0x80 | parts.length]), ...parts])
}

const textField = ([key, text]: [string, string]): Buffer => Buffer.concat([textBytes(key), textBytes(text)])

function textBytes(text: string): Buffer {
  const content = Buffer.from(text)
  if (content.length < 0x20) return Buffer.concat([Buffer.from([0xa0 | content.length]), content])
  return Buffer.concat([lengthBytes(0xd9, content.length), content])
}

function binary(content: Buffer): Buffer {
  return Buffer.concat([lengthBytes(0xc4, content.length), content])
}

/** Encodes a type code and a length: `code` with a one-byte length, or `code + 1` with a two-byte length. */
function lengthBytes(code: number, length: number): Buffer {
  return length < 0x100 ? Buffer.from([code, length]) : Buffer.from([code + 1, length >> 8, length & 0xff])
}

/**
 * Length-prefixed framing of gossip datagrams on a stream, so that they can pass through mesh gateways.
 *
 * Each frame contains exactly the bytes of the UDP datagram. The stream is one-way: responses arrive on a connection
 * that the peer dials.
 *
 * Source: docs/protocol/rpc.md §12 (WAN gossip packet).
 */
import type { Duplex } from 'node:stream'
import { type Clock, type HanseError, systemClock, type Timer } from '#base'
import { appendChunk } from './chunks.ts'
import { netError } from './errors.ts'

export const MAX_PACKET_BYTES = 4 * 1024 * 1024
/** Idle timeout of a packet connection. */
export const PACKET_IDLE_TIMEOUT_MS = 120_000
export const GOSSIP_PACKET_ALPN = 'consul/wan-gossip/packet'
const LENGTH_BYTES = 4

/** Prefixes a datagram with its length, for writing to a stream. @throws PACKET_TOO_LARGE */
export function encodePacketFrame(packet: Uint8Array): Buffer {
  if (packet.length > MAX_PACKET_BYTES) {
    throw netError('PACKET_TOO_LARGE', { packetBytes: packet.length, limitBytes: MAX_PACKET_BYTES })
  }
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + packet.length)
  frame.writeUInt32BE(packet.length, 0)
  frame.set(packet, LENGTH_BYTES)
  return frame
}

/** Splits a byte stream into packets. */
export class PacketFrameDecoder {
  #parts: Buffer[] = []
  #bytes = 0

  /** Whether a frame has been partly received. */
  get midFrame(): boolean {
    return this.#bytes > 0
  }

  /**
   * Consumes a chunk and returns the packets that it completes.
   *
   * @throws PACKET_TOO_LARGE, after which the stream is unusable
   */
  push(chunk: Buffer): Buffer[] {
    appendChunk(this.#parts, chunk)
    this.#bytes += chunk.length
    const packets: Buffer[] = []
    for (let need = this.#need(); need !== undefined && this.#bytes >= need; need = this.#need()) {
      const all = this.#join()
      packets.push(all.subarray(LENGTH_BYTES, need))
      this.#parts = need < all.length ? [all.subarray(need)] : []
      this.#bytes = all.length - need
    }
    return packets
  }

  /** Returns the size of the first frame, once its length prefix has arrived. */
  #need(): number | undefined {
    if (this.#bytes < LENGTH_BYTES) return undefined
    const [first] = this.#parts
    const head = first && first.length >= LENGTH_BYTES ? first : this.#join()
    const packetBytes = head.readUInt32BE(0)
    if (packetBytes > MAX_PACKET_BYTES) {
      throw netError('PACKET_TOO_LARGE', { packetBytes, limitBytes: MAX_PACKET_BYTES })
    }
    return LENGTH_BYTES + packetBytes
  }

  #join(): Buffer {
    const [only, ...more] = this.#parts
    if (only && more.length === 0) return only
    const all = Buffer.concat(this.#parts)
    this.#parts = [all]
    return all
  }
}

/** Callbacks for a stream's packets and for its closing. */
export interface PacketReceiverOptions {
  readonly onPacket: (packet: Buffer) => void
  /** Called once when the stream closes, with the framing error if there was one. */
  readonly onClose?: (error: HanseError | undefined) => void
  readonly clock?: Clock
}

/** Reads packets until the stream closes, is idle for two minutes, or sends an invalid frame. */
export function receivePackets(
  stream: Duplex,
  { onPacket, onClose, clock = systemClock }: PacketReceiverOptions,
): void {
  const decoder = new PacketFrameDecoder()
  let idle: Timer | undefined
  let failure: HanseError | undefined
  const rearm = () => {
    idle?.cancel()
    idle = clock.after(PACKET_IDLE_TIMEOUT_MS, () => stream.destroy())
  }
  stream.on('data', (chunk: Buffer) => {
    if (failure) return
    rearm()
    try {
      for (const packet of decoder.push(chunk)) onPacket(packet)
    } catch (error) {
      failure = error instanceof Error && 'code' in error ? (error as HanseError) : undefined
      stream.destroy()
    }
  })
  stream.on('end', () => stream.end())
  stream.on('error', () => stream.destroy())
  stream.on('close', () => {
    idle?.cancel()
    onClose?.(failure)
  })
  rearm()
}

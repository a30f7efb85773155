/**
 * Decoded replies of the reads that a client agent must send to a server every time. If the server sends the same bytes
 * again, the caller gets the same object, and can reuse whatever it has rendered from that object.
 */
import { BoundedMap, type Clock } from '#base'
import { idleLimit } from './idle-limit.ts'
import { unpooled } from './renderings.ts'
import { CacheAdmissionFilter } from './repeat-filter.ts'

export const MAX_DECODED_REPLIES = 1_024
/** Limit on the encoded size of the replies. Their decoded form is a few times larger. */
export const MAX_DECODED_REPLY_BYTES = 4 * 1024 * 1024

/** An LRU cache of the last reply to each repeated request. */
export class DecodedReplyCache {
  readonly #replies: BoundedMap<string, { readonly bytes: Buffer; readonly reply: unknown }>
  readonly #repeats = new CacheAdmissionFilter()

  constructor(clock: Clock) {
    this.#replies = new BoundedMap({
      maxIdle: idleLimit(clock),
      maxEntries: MAX_DECODED_REPLIES,
      maxWeight: MAX_DECODED_REPLY_BYTES,
      weigh: ({ bytes }, key) => bytes.length + key.length,
    })
  }

  /** @param key - identifies the request, starting with the operation name, which determines the reply type */
  decode<R>(key: string, bytes: Buffer, decode: (bytes: Buffer) => R): R {
    const known = this.#replies.touch(key)
    if (known?.bytes.equals(bytes)) return known.reply as R
    if (bytes.length > MAX_DECODED_REPLY_BYTES || (known === undefined && !this.#repeats.admits(key))) {
      return decode(bytes)
    }
    const own = unpooled(bytes)
    const reply = Object.freeze(decode(own))
    this.#replies.set(key, { bytes: own, reply })
    return reply
  }
}

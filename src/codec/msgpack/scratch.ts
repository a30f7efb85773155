/**
 * A reusable scratch buffer for encoding messages. Allocating a buffer per message costs more than the encoding itself,
 * so one buffer is reused and each finished message is copied out.
 */

/** Initial buffer size. */
const INITIAL_BYTES = 4_096
/** Maximum size of a buffer that is retained for reuse. */
const MAX_RETAINED_BYTES = 262_144

/** The buffer available for reuse. Undefined while a writer is using it. */
let spare: Buffer | undefined

/** Returns a buffer to write to. It may contain bytes of earlier messages. */
export function acquireScratchBuffer(): Buffer {
  const buffer = spare ?? Buffer.allocUnsafeSlow(INITIAL_BYTES)
  spare = undefined
  return buffer
}

/** Returns a buffer of at least `needed` bytes that starts with the first `length` bytes of `buffer`. */
export function growScratchBuffer(buffer: Buffer, length: number, needed: number): Buffer {
  const larger = Buffer.allocUnsafeSlow(Math.max(needed, 2 * buffer.length))
  buffer.copy(larger, 0, 0, length)
  return larger
}

/**
 * Copies out the first `length` bytes and releases the buffer. The caller must not write to `buffer` afterwards,
 * because the next message reuses it.
 */
export function copyAndReleaseScratchBuffer(buffer: Buffer, length: number): Buffer {
  const written = Buffer.allocUnsafe(length)
  buffer.copy(written, 0, 0, length)
  if (buffer.length <= MAX_RETAINED_BYTES) spare = buffer
  return written
}

/** Placeholder for a writer that has released its scratch buffer. */
export const EMPTY_SCRATCH_BUFFER: Buffer = Buffer.alloc(0)

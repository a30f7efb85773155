/**
 * Writes unbounded or very large output with backpressure, and stops when the reader closes the stream.
 */
import { once } from 'node:events'
import type { Writable } from 'node:stream'

/** Thrown if the reader closed the output or the disk is full. `runCliAndExit()` distinguishes the two cases. */
export class OutputClosedError extends Error {
  constructor() {
    super('the output is closed')
  }
}

/** Writes a chunk and waits for the stream to drain. @throws OutputClosedError; the signal's reason */
export async function writeChunk(output: Writable, part: string | Uint8Array, signal: AbortSignal): Promise<void> {
  if (output.destroyed) throw new OutputClosedError()
  if (output.write(part)) return
  try {
    await once(output, 'drain', { signal })
  } catch {
    signal.throwIfAborted()
    throw new OutputClosedError()
  }
}

/**
 * Bounds what a backup destination can make its reader buffer.
 */

/** Passes a stream on, and throws once it exceeds `maxBytes`. */
export async function* limitBytes(chunks: AsyncIterable<Uint8Array>, maxBytes: number): AsyncGenerator<Uint8Array> {
  let total = 0
  for await (const chunk of chunks) {
    total += chunk.length
    if (total > maxBytes) throw new Error(`the response is larger than ${maxBytes} bytes`)
    yield chunk
  }
}

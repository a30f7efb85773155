/**
 * What the exchanges of TCP and WebSockets share: large payloads, and peers that are processes.
 */
import { spawn } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { Wire } from './wire.ts'

export const MIB = 1 << 20
/** Longer than the delayed close of Envoy's defaults. */
export const PAUSE_MS = 1_500

/** More than the kernel buffers, so that Envoy holds a part of it. */
export const LARGE = randomBytes(12 * MIB).toString('latin1')

/** Describes a payload by its length and checksum. */
export const digest = (text: string): string =>
  `${text.length} bytes, ${createHash('sha1').update(text, 'latin1').digest('hex').slice(0, 8)}`

/** Reads until the connection ends. */
export const rest = (wire: Wire): Promise<string> => wire.bytes(Number.POSITIVE_INFINITY)

/** Hands the connection to a process, which is killed after it has written the text. */
export async function dieAfter({ socket }: Wire, text: string): Promise<void> {
  const child = spawn('sh', ['-c', 'printf %s "$0"; kill -9 $$', text], { stdio: ['ignore', socket, 'inherit'] })
  socket.destroy()
  await once(child, 'exit')
}

/**
 * Tails the managed etcd member's output, which goes to a file next to its data.
 *
 * A pipe would not work: a Go program dies when it writes to a pipe without a reader, and the member must outlive a
 * killed server. The file is truncated at each start, and whenever it is large and fully read.
 */
import { closeSync, fstatSync, ftruncateSync, openSync, readSync } from 'node:fs'
import type { Clock, Timer } from '#base'

/**
 * Poll interval while the member is writing output. The interval doubles after each empty poll, up to
 * MAX_POLL_INTERVAL_MS.
 */
const POLL_INTERVAL_MS = 100
const MAX_POLL_INTERVAL_MS = 3_200
const CHUNK_BYTES = 64 * 1024
/** Maximum line length. Longer lines are truncated. */
const MAX_LINE_CHARACTERS = 64 * 1024
/** The file is truncated once it exceeds this size. */
const MAX_FILE_BYTES = 4 * 1024 * 1024

export class EtcdOutputTailer {
  /** The file descriptor that the member writes to, in append mode. */
  readonly descriptor: number
  readonly #reading: number
  readonly #onLine: (line: string) => void
  readonly #clock: Clock
  #timer: Timer | undefined
  #position = 0
  #rest = ''
  #closed = false

  constructor(path: string, clock: Clock, onLine: (line: string) => void) {
    this.descriptor = openSync(path, 'a', 0o600)
    this.#reading = openSync(path, 'r+')
    ftruncateSync(this.#reading)
    this.#onLine = onLine
    this.#clock = clock
    this.#schedulePoll(POLL_INTERVAL_MS)
  }

  #schedulePoll(delayMs: number): void {
    this.#timer?.cancel()
    if (this.#closed) return
    this.#timer = this.#clock.after(delayMs, () => {
      // Schedule the next poll first, so that polling continues if the current poll throws.
      this.#schedulePoll(Math.min(2 * delayMs, MAX_POLL_INTERVAL_MS))
      if (this.read()) this.#schedulePoll(POLL_INTERVAL_MS)
    })
  }

  /** Emits all complete lines. @returns whether there was new output */
  read(): boolean {
    if (this.#closed) return false
    const before = this.#position
    const chunk = Buffer.alloc(CHUNK_BYTES)
    for (;;) {
      const count = readSync(this.#reading, chunk, 0, CHUNK_BYTES, this.#position)
      if (count === 0) break
      this.#position += count
      const lines = (this.#rest + chunk.toString('utf8', 0, count)).split('\n')
      this.#rest = (lines.pop() ?? '').slice(0, MAX_LINE_CHARACTERS)
      for (const line of lines) if (line !== '') this.#onLine(line)
    }
    const hasNewOutput = this.#position > before
    if (this.#position > MAX_FILE_BYTES && fstatSync(this.#reading).size === this.#position) {
      ftruncateSync(this.#reading)
      this.#position = 0
    }
    return hasNewOutput
  }

  /** Emits the remaining output and closes the file. */
  close(): void {
    this.read()
    if (this.#rest !== '') this.#onLine(this.#rest)
    this.#rest = ''
    this.#closed = true
    this.#timer?.cancel()
    closeSync(this.descriptor)
    closeSync(this.#reading)
  }
}

/** The level at which the Hanse server logs a line of etcd's output. */
export type EtcdLogLevel = 'debug' | 'info' | 'warn' | 'error'
const LEVELS: Readonly<Record<string, EtcdLogLevel>> = { warn: 'warn', error: 'error', fatal: 'error', panic: 'error' }
const MAX_DOCUMENT_CHARACTERS = 500

/** Parses one of etcd's JSON log lines; other lines are passed through. etcd's info level maps to debug. */
export function parseEtcdLogLine(line: string): { readonly level: EtcdLogLevel; readonly text: string } {
  try {
    const { level, msg, error } = Object(JSON.parse(line))
    if (typeof msg !== 'string') return { level: 'debug', text: line.slice(0, MAX_DOCUMENT_CHARACTERS) }
    const text = typeof error === 'string' ? `${msg}: ${error}` : msg
    const known = Object.hasOwn(LEVELS, String(level)) ? LEVELS[String(level)] : undefined
    return { level: known ?? 'debug', text: text.slice(0, MAX_DOCUMENT_CHARACTERS) }
  } catch {
    return { level: 'warn', text: line.slice(0, MAX_DOCUMENT_CHARACTERS) }
  }
}

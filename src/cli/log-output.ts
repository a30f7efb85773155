/**
 * Log output for long-running commands. If the disk is full or the reader has closed the pipe, lines are dropped and
 * the process keeps running.
 */
import { fstatSync, writeSync } from 'node:fs'
import type { Writable } from 'node:stream'
import { isatty } from 'node:tty'
import { errorCodeOf, errorMessageOf } from '#base'

/** Writes the entire text to a file descriptor. @throws the file system error */
export function writeAllSync(file: number, text: string): void {
  const bytes = Buffer.from(text)
  // Write in a loop, because a nearly full disk may accept only part of the bytes.
  for (let at = 0; at < bytes.length;) at += writeSync(file, bytes, at)
}

/**
 * Writes log lines and counts the lines that could not be written. Reports the count as soon as a write succeeds again.
 */
export class LossyLineWriter {
  readonly #write: (text: string) => void
  #lost = 0
  #reason = ''

  /** @param write - throws if the text was not written completely */
  constructor(write: (text: string) => void) {
    this.#write = write
  }

  /** Writes a line, and never throws. @returns whether the write succeeded */
  write(line: string): boolean {
    // Start with a newline, because the previous line may have been written partially.
    const said = this.#lost === 0 ? '' : `\n==> Log lines that could not be written: ${this.#lost} (${this.#reason})\n`
    try {
      this.#write(`${said}${line}\n`)
      this.#lost = 0
      return true
    } catch (error) {
      this.#lost++
      this.#reason = errorCodeOf(error) ?? errorMessageOf(error)
      return false
    }
  }
}

/** Returns a function that writes log lines to standard output and never throws. */
export function createLogWriter(stdout: Writable): (line: string) => void {
  const file = fileOf(stdout)
  // Bypass Node's file stream, which closes permanently on the first error.
  if (file !== undefined) {
    const lines = new LossyLineWriter((text) => writeAllSync(file, text))
    return (line) => void lines.write(line)
  }
  return (line) => {
    if (!stdout.destroyed) stdout.write(`${line}\n`)
  }
}

/** Returns the stream's file descriptor if it is a file or device, and undefined for a pipe, socket or terminal. */
function fileOf(stream: Writable): number | undefined {
  if (!('fd' in stream) || typeof stream.fd !== 'number' || isatty(stream.fd)) return undefined
  const stat = fstatSync(stream.fd)
  return stat.isFIFO() || stat.isSocket() ? undefined : stream.fd
}

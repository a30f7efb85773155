/**
 * The server's PID file. A failed start restores the file's previous content, which may be the PID of a server that is
 * still running.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'

export interface PidFile {
  /** Removes the file after the server has stopped. */
  remove(): void
  /** Restores the previous content after a failed start. */
  restore(): void
}

/** Writes this process's ID to a file. @throws the file system error */
export function writePidFile(path: string): PidFile {
  const read = () => (existsSync(path) ? readFileSync(path, 'utf8') : undefined)
  const write = (text: string) => writeFileSync(path, text, { mode: 0o644 })
  const own = `${process.pid}\n`
  const before = read()
  write(own)
  const remove = () => {
    // Remove the PID file only if it still contains this process's ID. Another server may have overwritten the file.
    if (read() === own) rmSync(path, { force: true })
  }
  return { remove, restore: () => (before === undefined || read() !== own ? remove() : write(before)) }
}

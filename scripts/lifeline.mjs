/**
 * Stops a process when the script that started it exits, even if the script was killed.
 *
 * processes.mjs starts programs outside the terminal's process group, so that they receive each signal only once. That
 * would orphan them if the script got SIGKILL. This file is preloaded with `--import`, holds one end of a pipe, and
 * sends SIGTERM to its own process when the other end closes. Grandchildren inherit the flags and the environment but
 * not the pipe, so only the direct child watches it.
 */
import { Socket } from 'node:net'

/** The file descriptor at which processes.mjs passes the pipe. */
const LIFELINE_FD = 3

if (process.env.HANSE_LIFELINE_PARENT === String(process.ppid)) {
  delete process.env.HANSE_LIFELINE_PARENT
  const line = new Socket({ fd: LIFELINE_FD, readable: true, writable: false })
  line.on('error', () => {}) // a 'close' event follows
  line.on('close', () => process.kill(process.pid, 'SIGTERM'))
  line.resume()
  line.unref()
}

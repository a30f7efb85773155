/**
 * Ends the processes of kubectl, helm and credential plugins, even if their own children keep their pipes open.
 */
import type { ChildProcess } from 'node:child_process'
import { SECOND_MS } from '#base'

/** Time to read what an exited process has left in its pipes. */
const DRAIN_MS = 250
/** After SIGTERM, helm still records the release as failed. */
export const KILL_AFTER_MS = 20 * SECOND_MS

/**
 * Terminates the process when the signal is aborted, and makes sure that its `close` event follows its exit.
 * Only the stdout of a process that has succeeded is awaited, until the signal is aborted, because it must be complete.
 */
export function superviseProcess(child: ChildProcess, signal?: AbortSignal): void {
  const timers: NodeJS.Timeout[] = []
  const closePipes = () => {
    child.stderr?.destroy()
    if (child.exitCode !== 0 || signal?.aborted) child.stdout?.destroy()
  }
  // A busy event loop runs timers before it reads from pipes.
  const drain = () => void timers.push(setTimeout(() => setImmediate(closePipes), DRAIN_MS))
  const terminate = () => {
    if (child.exitCode !== null || child.signalCode !== null) return drain()
    if (child.pid === undefined) return
    child.kill()
    timers.push(setTimeout(() => child.kill('SIGKILL'), KILL_AFTER_MS))
  }
  child.once('exit', drain).once('close', () => {
    signal?.removeEventListener('abort', terminate)
    for (const timer of timers) clearTimeout(timer)
  })
  if (signal?.aborted) terminate()
  else signal?.addEventListener('abort', terminate)
}

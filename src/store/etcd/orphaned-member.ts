/**
 * Finds and stops an etcd member left running by a killed Hanse server, using the PID file next to the member's data.
 *
 * PIDs are reused, so a process counts as the member only if it was started with this data directory. If the server
 * that started the member is still running, then two servers are configured with the same data directory, and the
 * member is left alone.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { pid as ownPid } from 'node:process'
import { type Clock, type Logger, sleep } from '#base'
import { storeError } from '../errors.ts'

/** Grace period between SIGTERM and SIGKILL. */
const STOP_TIMEOUT_MS = 10_000
const POLL_INTERVAL_MS = 100

/** Dependencies for stopping an orphan. `signal` cancels the wait for its exit. */
export interface OrphanedMemberDependencies {
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
}

/** Writes the PIDs of the member and of this server to `file`. */
export function writeMemberPidFile(file: string, pid: number): void {
  writeFileSync(file, `${pid} ${ownPid}\n`, { mode: 0o600 })
}

/** Deletes the PID file after the member has exited. */
export function removeMemberPidFile(file: string): void {
  rmSync(file, { force: true })
}

/**
 * Stops a member that an earlier server process left running.
 *
 * @param argument - a command-line argument unique to members of this data directory
 * @throws STORE_LOCKED if the member's server is still running; the signal's abort reason
 */
export async function stopOrphanedMember(
  file: string,
  argument: string,
  { clock, log, signal }: OrphanedMemberDependencies,
): Promise<void> {
  const [pid = 0, server = 0] = pidsIn(file)
  const found = () => {
    const process = pid > 1 ? processOf(pid) : undefined
    return process?.args.includes(argument) ? process : undefined
  }
  const process = found()
  if (process === undefined) return
  if (process.parent === server && server > 1 && server !== ownPid) {
    throw storeError('STORE_LOCKED', { path: file, reason: `process ${server}` })
  }
  log.info('stopping an etcd process left running by a previous server process', { pid })
  kill(pid, 'SIGTERM')
  for (let waitedMs = 0; found(); waitedMs += POLL_INTERVAL_MS) {
    if (waitedMs === STOP_TIMEOUT_MS) kill(pid, 'SIGKILL')
    await sleep(clock, POLL_INTERVAL_MS, signal)
  }
}

/** Reads the etcd and server PIDs from the PID file. Returns an empty list if the file is missing or malformed. */
function pidsIn(file: string): readonly number[] {
  const text = existsSync(file) ? readFileSync(file, 'utf8') : ''
  return /^\d{1,10} \d{1,10}\n$/.test(text) ? text.trim().split(' ').map(Number) : []
}

interface RunningProcess {
  readonly args: readonly string[]
  readonly parent: number
}

function processOf(pid: number): RunningProcess | undefined {
  try {
    if (!existsSync('/proc/self/cmdline')) return byPs(execFileSync('ps', ['-o', 'ppid=,command=', '-p', `${pid}`]))
    const parent = /^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
    return { args: readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0'), parent: Number(parent) }
  } catch {
    // The process has exited.
    return undefined
  }
}

function byPs(output: Buffer): RunningProcess {
  const [parent, ...args] = output.toString().trim().split(/\s+/)
  return { args, parent: Number(parent) }
}

function kill(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch {
    // The process has already exited.
  }
}

/**
 * Starts, monitors and stops the child processes of a local federation, each with its own log file.
 *
 * Each child's standard input is a pipe from this process, and the child stops when that pipe closes. No child is left
 * behind, even if this process is killed.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { localError } from './errors.ts'

/** Path of the `hanse` executable. */
export const HANSE_EXECUTABLE = fileURLToPath(new URL('../../bin/hanse', import.meta.url))
/**
 * How long a process may take to stop before it is killed. The timeout is long, because a server's etcd member first
 * tries to transfer leadership.
 */
const STOP_TIMEOUT_MS = 25_000
const SHOWN_LOG_LINES = 6

export interface ProcessSpec {
  readonly name: string
  readonly command: string
  readonly args: readonly string[]
  readonly logFile: string
  readonly env: Readonly<Record<string, string | undefined>>
}

export interface LocalProcess {
  readonly name: string
  readonly pid: number
  /** Rejects as soon as the process exits unexpectedly. */
  readonly failed: Promise<never>
  stop(): Promise<void>
}

/**
 * Returns a child's environment, with the path of the child's ACL token file if there is such a file. The token itself
 * is never put in the environment, and any token inherited from the user's environment is removed.
 */
export function envWithTokenFile(
  env: Readonly<Record<string, string | undefined>>,
  tokenFile: string | undefined,
): Readonly<Record<string, string | undefined>> {
  return { ...env, CONSUL_HTTP_TOKEN: undefined, CONSUL_HTTP_TOKEN_FILE: tokenFile }
}

function lastLines(path: string): readonly string[] {
  try {
    return readFileSync(path, 'utf8').trimEnd().split('\n').slice(-SHOWN_LOG_LINES)
  } catch {
    return []
  }
}

/** Starts a child process that stops when this process exits. */
export function startProcess(spec: ProcessSpec): LocalProcess {
  const log = openSync(spec.logFile, 'a', 0o600)
  const child: ChildProcess = spawn(spec.command, [...spec.args], {
    stdio: ['pipe', log, log],
    env: { ...spec.env, HANSE_STOP_WITH_STDIN: '1' },
  })
  closeSync(log)
  child.stdin?.on('error', () => {
    // Ignore write errors, which mean that the child closed its standard input. The child's exit status reports any
    // real failure.
  })
  let stopping = false
  let onExit: () => void = () => {}
  const exited = new Promise<void>((resolve) => {
    onExit = resolve
  })
  const failed = new Promise<never>((_, reject) => {
    child.once('error', (error) => {
      onExit()
      reject(
        localError('UP_PROCESS_ENDED', { name: spec.name, how: error.message, log: spec.logFile, lines: [] }, error),
      )
    })
    child.once('exit', (code, signal) => {
      onExit()
      if (stopping) return
      const how = signal ? `signal ${signal}` : `status ${code}`
      reject(
        localError('UP_PROCESS_ENDED', { name: spec.name, how, log: spec.logFile, lines: lastLines(spec.logFile) }),
      )
    })
  })
  failed.catch(() => {
    // Prevents an unhandled rejection from terminating this process if nothing awaits `failed`.
  })
  return {
    name: spec.name,
    pid: child.pid ?? 0,
    failed,
    stop: async () => {
      stopping = true
      if (child.exitCode !== null || child.signalCode !== null) return
      child.kill('SIGTERM')
      const timer = setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS)
      await exited
      clearTimeout(timer)
    },
  }
}

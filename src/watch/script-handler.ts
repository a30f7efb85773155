/**
 * Script watch handler: it receives the result as JSON on standard input, with the index in CONSUL_INDEX.
 */
import type { Writable } from 'node:stream'
import { runChildProcess } from '#base'

/** Grace period between SIGTERM and SIGKILL. */
const GRACE_MS = 2_000

/** The command that a watch runs for each change: an argument list, or a command line for `sh -c`. */
export interface ScriptWatchHandlerConfig {
  readonly words: readonly string[]
  /** Whether to join the arguments and run them in a shell. */
  readonly shell: boolean
}

/** The handler's environment and output streams. */
export interface ScriptIo {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly stdout: Writable
  readonly stderr: Writable
  /** Aborting this signal terminates the handler process. */
  readonly signal: AbortSignal
}

/** Runs the handler to completion. @returns the failure, or undefined on success or cancellation */
export async function runScriptWatchHandler(
  { words, shell }: ScriptWatchHandlerConfig,
  { text, index }: { readonly text: string; readonly index: string },
  { env, ...io }: ScriptIo,
): Promise<string | undefined> {
  const end = await runChildProcess({
    ...io,
    words: shell ? ['sh', '-c', words.join(' ')] : words,
    env: { ...env, CONSUL_INDEX: index },
    input: `${text}\n`,
    graceMs: GRACE_MS,
  })
  if (io.signal.aborted || (end.kind === 'exit' && end.code === 0)) return undefined
  if (end.kind === 'failure') return end.reason
  return end.kind === 'exit' ? `exit status ${end.code}` : `killed by ${end.signal}`
}

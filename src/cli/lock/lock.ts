/**
 * `hanse lock`: runs a command while holding a lock or a semaphore slot, and kills the command if the lock is lost.
 */
import { errorMessageOf, HanseError, waitForAbort } from '#base'
import type { HttpClient } from '#client'
import { API_FLAGS, createApiClient } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { normalizeKvKey } from '../kv/entries.ts'
import { type LockChildExit, LockChildProcess } from './child.ts'
import { LockKvClient, LockSession } from './kv.ts'
import { type HeldLock, Mutex } from './mutex.ts'
import { MAX_SEMAPHORE_HOLDERS, Semaphore } from './semaphore.ts'

const DEFAULT_RETRIES = 3
const CHILD_FAILED_STATUS = 2

interface LockRequest {
  readonly prefix: string
  readonly words: readonly string[]
  readonly holders: number
  readonly retries: number
  readonly timeoutMs: number
  readonly name: string
}

/** Parses and validates the arguments and flags of `hanse lock`. @throws ARGUMENTS, FLAG_VALUE */
function parseLockRequest({ flags, args: [prefix = '', ...words] }: CommandContext): LockRequest {
  const key = normalizeKvKey(prefix).replace(/\/+$/, '')
  if (key === '') throw cliError('ARGUMENTS', { message: 'The lock prefix must not be empty' })
  const holders = flags.number('n') ?? 1
  if (holders < 1 || holders > MAX_SEMAPHORE_HOLDERS) {
    throw cliError('FLAG_VALUE', {
      flag: 'n',
      value: String(holders),
      wanted: `a number from 1 to ${MAX_SEMAPHORE_HOLDERS}`,
    })
  }
  const retries = flags.number('monitor-retry') ?? DEFAULT_RETRIES
  if (retries < 0) {
    throw cliError('FLAG_VALUE', { flag: 'monitor-retry', value: String(retries), wanted: 'a non-negative integer' })
  }
  const timeoutMs = flags.durationMs('timeout') ?? flags.durationMs('try') ?? 0
  const name = flags.string('name') ?? `Consul lock for '${words.join(' ')}' at '${key}'`
  return { prefix: key, words, holders, retries, timeoutMs, name }
}

export const command: Command = {
  name: 'lock',
  usage: 'PREFIX COMMAND...',
  help: `Acquires a lock at PREFIX in the key/value store, or a semaphore slot if -n is greater than 1, and runs COMMAND with
CONSUL_LOCK_HELD=true in its environment. COMMAND is terminated if the lock is lost, the agent stops responding, or \`hanse lock\` is
stopped. COMMAND then receives SIGTERM, and SIGKILL five seconds later. All clients that lock the same prefix must use the same -n.`,
  args: [2, Number.POSITIVE_INFINITY],
  flags: {
    ...API_FLAGS,
    'child-exit-code': {
      kind: 'bool',
      help: `Exit with status ${CHILD_FAILED_STATUS} if COMMAND fails; by default the exit status of COMMAND is ignored`,
    },
    'monitor-retry': {
      kind: 'number',
      value: 'count',
      help: `Number of consecutive agent errors to tolerate before the lock is considered lost; retries are one second apart (default: ${DEFAULT_RETRIES})`,
    },
    n: { kind: 'number', value: 'holders', help: 'Maximum number of concurrent holders (default: 1)' },
    name: { kind: 'string', value: 'text', help: 'Session name (default: derived from COMMAND and PREFIX)' },
    'pass-stdin': { kind: 'bool', help: 'Pass standard input to COMMAND' },
    shell: { kind: 'bool', help: 'Run COMMAND in $SHELL, or in /bin/sh if that is unset (default: true)' },
    timeout: { kind: 'string', value: 'duration', help: 'Maximum time to wait for the lock (default: no limit)' },
    try: { kind: 'string', value: 'duration', help: 'Older name of -timeout' },
    verbose: { kind: 'bool', help: 'Print progress messages' },
  },
  exits: { [CHILD_FAILED_STATUS]: 'COMMAND failed and -child-exit-code is set' },
  async run(context) {
    const wanted = parseLockRequest(context)
    const client = createApiClient(context)
    try {
      return await runLocked(context, client, wanted)
    } finally {
      client.close()
    }
  },
}

async function runLocked(context: CommandContext, client: HttpClient, wanted: LockRequest): Promise<number> {
  const { signal } = context
  const { prefix, holders, name } = wanted
  const Behavior = holders === 1 ? 'release' : 'delete'
  const session = await withErrorPrefix(
    'Lock setup failed',
    LockSession.create(client, { Name: name, Behavior }, signal),
  )
  const kv = new LockKvClient(client)
  const held = holders === 1 ? new Mutex(kv, prefix, session.id) : new Semaphore(kv, prefix, session.id, holders)
  try {
    if (!(await tryAcquire(context, held, session, wanted))) return 1
    return await runChild(context, held, session, wanted)
  } finally {
    // The lock is already released, so destroying the session does not impose a lock-delay on waiting clients.
    await session
      .destroy()
      .catch((error: unknown) => context.warn(`Error destroying session: ${errorMessageOf(error)}`))
  }
}

async function withErrorPrefix<T>(doing: string, work: Promise<T>): Promise<T> {
  try {
    return await work
  } catch (error) {
    const hint = error instanceof HanseError ? (error.hint ?? '') : ''
    throw cliError('REQUEST_FAILED', { doing, reason: errorMessageOf(error), hint }, error)
  }
}

async function tryAcquire(
  { signal, flags, print, warn }: CommandContext,
  held: HeldLock,
  session: LockSession,
  { timeoutMs }: LockRequest,
): Promise<boolean> {
  const limits = [signal, session.expired, ...(timeoutMs > 0 ? [AbortSignal.timeout(timeoutMs)] : [])]
  const given = AbortSignal.any(limits)
  if (flags.bool('verbose')) print('Attempting lock acquisition')
  try {
    await held.acquire(given)
    return true
  } catch (error) {
    await held.release().catch(() => undefined)
    if (!given.aborted) return withErrorPrefix('Lock acquisition failed', Promise.reject(error))
    warn(
      session.expired.aborted
        ? 'Lock acquisition failed: the session has expired'
        : 'Shutdown triggered or timeout during lock acquisition',
    )
    return false
  }
}

async function runChild(
  context: CommandContext,
  held: HeldLock,
  session: LockSession,
  { words, retries }: LockRequest,
): Promise<number> {
  const { flags, signal, print, warn } = context
  const watching = new AbortController()
  const lost = held.lost({ retries, signal: watching.signal })
  const shell = !flags.has('shell') || flags.bool('shell')
  const child = new LockChildProcess({ words, shell, passStdin: flags.bool('pass-stdin') }, context)
  const why = await Promise.race([
    child.ended,
    lost.then((reason) => `Lock lost, killing child: ${reason}`),
    waitForAbort(session.expired).then(() => `Lock lost, killing child: ${errorMessageOf(session.expired.reason)}`),
    waitForAbort(signal).then(() => 'Shutdown triggered, killing child'),
  ])
  if (typeof why === 'string') {
    warn(why)
    await child.stop()
  }
  watching.abort(new Error('the child process has exited'))
  if (flags.bool('verbose')) print('Cleanup')
  await held.release().catch((error: unknown) => warn(`Lock release failed: ${errorMessageOf(error)}`))
  return typeof why === 'string' ? 1 : statusOf(why, context)
}

function statusOf({ ok, how }: LockChildExit, { flags, warn }: CommandContext): number {
  if (ok) return 0
  warn(`Error running handler: ${how}`)
  return flags.bool('child-exit-code') ? CHILD_FAILED_STATUS : 0
}

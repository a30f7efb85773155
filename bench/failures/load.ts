/**
 * The load generator of the benchmark `failures`. It starts calls at a fixed rate, whether or not earlier ones have ended.
 *
 * Its argument is a `Load` in JSON. It prints `calling` after its warm-up. Each line of standard input is then an
 * `ExtraCall` in JSON, or `stop`, after which it waits for its open calls, writes all calls to a file, and exits.
 */
import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Caller, type CallOptions, callerOf } from './callers.ts'
import type { Kind } from './kinds.ts'

/** The calls of one kind to one address. */
export interface Flow {
  /** Begins the ID of each call. */
  readonly id: string
  readonly host: string
  readonly kind: Kind
  /** The warm-up lasts until these applications have responded. */
  readonly instances: readonly string[]
}

/** The work of one load generator. */
export interface Load {
  readonly flows: readonly Flow[]
  /** Calls per second in each flow. */
  readonly rate: number
  /** The clients of a flow take turns. */
  readonly clients: number
  readonly timeoutMs: number
  readonly file: string
}

/** A call besides the regular ones of its flow. */
export interface ExtraCall extends CallOptions {
  readonly flow: string
}

/** A call after the warm-up, with wall-clock times. */
export interface Call extends ExtraCall {
  readonly id: string
  readonly startMs: number
  readonly endMs: number
  readonly error?: string
}

const WARM_UP_PAUSE_MS = 200
const { flows, rate, clients, timeoutMs, file }: Load = JSON.parse(process.argv[2] ?? '')
const calls: Promise<Call>[] = []

async function attempt(
  caller: Caller,
  id: string,
  options?: CallOptions,
): Promise<{ readonly name?: string; readonly error?: string }> {
  const timeout = new AbortController()
  const timer = setTimeout(() => timeout.abort(), timeoutMs)
  try {
    return { name: await caller(id, timeout.signal, options) }
  } catch (error) {
    return { error: timeout.signal.aborted ? 'timeout' : (error as Error).message.trim() }
  } finally {
    clearTimeout(timer)
  }
}

/** Returns a flow's clients, once each has succeeded and all instances have responded. */
async function warmUp({ id, host, kind, instances }: Flow): Promise<readonly Caller[]> {
  const callers = Array.from({ length: clients }, () => callerOf(host, kind))
  const missing = new Set(instances)
  for (let succeeded = 0; succeeded < clients || missing.size > 0;) {
    // A pooled TCP connection stays with its instance, so only further clients can reach the others.
    const { name, error } = await attempt(callers[succeeded] ?? callerOf(host, kind), 'warm-up')
    if (name === undefined) process.stdout.write(`${id}: ${error}\n`)
    else missing.delete(name)
    if (name !== undefined) succeeded++
    if (name === undefined || succeeded > 4 * clients) await sleep(WARM_UP_PAUSE_MS)
  }
  return callers
}

async function call(caller: Caller, id: string, options: ExtraCall): Promise<Call> {
  const startMs = Date.now()
  const { error } = await attempt(caller, id, options)
  return { ...options, id, startMs, endMs: Date.now(), ...(error !== undefined && { error }) }
}

process.stdin.on('end', () => process.exit(1)).resume()
const callers = await Promise.all(flows.map(warmUp))
const timers = await Promise.all(
  flows.map(async ({ id }, at) => {
    await sleep((at * 1_000) / rate / flows.length)
    let count = 0
    return setInterval(
      () => calls.push(call(callers[at]![count % clients]!, `${id}/${count++}`, { flow: id })),
      1_000 / rate,
    )
  }),
)
process.stdout.write('calling\n')
for await (const line of createInterface(process.stdin)) {
  if (line === 'stop') break
  const extra: ExtraCall = JSON.parse(line)
  const [caller] = callers[flows.findIndex(({ id }) => id === extra.flow)]!
  calls.push(call(caller!, `${extra.flow}/extra-${calls.length}`, extra))
}
for (const timer of timers) clearInterval(timer)
writeFileSync(file, JSON.stringify(await Promise.all(calls)))
process.exit()

/**
 * A load generator that makes steady calls, holds connections open, and records what fails. The test controls it with
 * `POST /<command>`, whose body has the arguments as JSON.
 */
import { createServer } from 'node:http'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { call, closeReason, open, ping } from './clients.ts'
import {
  CALL_TIMEOUT_MS,
  CONTROL_PORT,
  type ConnectionKind,
  type Incident,
  type Path,
  type Report,
} from './protocol.ts'
import { scrape } from './scrape.ts'

/** Calls start at a fixed rate, so that a caller that hangs counts as many failures as one that fails fast. */
const CALL_INTERVAL_MS = 1_000
const PING_INTERVAL_MS = 2_000
/** How many connections one `hold` command opens per pod, to reach every pod through a load balancer. */
const ATTEMPTS_PER_POD = 3

interface Connection {
  readonly stream: Duplex
  /** Resolves when the server has responded or the connection has closed. */
  check(): Promise<void>
}

const emptyReport = (): Report => ({ calls: {}, failed: [], closed: [] })
const nameOf = (path: Path, kind: ConnectionKind, pod: string) => `${path.name}, ${kind}, ${pod}`

const held = new Map<string, Connection>()
const inFlight = new Set<Promise<unknown>>()
let report = emptyReport()
let load: NodeJS.Timeout | undefined

/** Counts a call in the report that is current when the call starts. @returns the pod, if one responded */
function record(path: Path, kind: Incident['kind'], response: Promise<string>): Promise<string | undefined> {
  const { calls, failed } = report
  const atMs = Date.now()
  calls[path.name] = (calls[path.name] ?? 0) + 1
  const fail = (error: string, pod?: string) =>
    void failed.push({ atMs, path: path.name, kind, error, pod, waitedMs: Date.now() - atMs })
  const recorded = response.then(
    (pod) => {
      if (Date.now() - atMs > CALL_TIMEOUT_MS) fail('late response', pod)
      return pod
    },
    (error) => fail(String(error)),
  )
  inFlight.add(recorded)
  return recorded.finally(() => inFlight.delete(recorded))
}

/** Opens a connection, and holds it unless one of its kind already goes to the same pod. */
async function holdOne(path: Path, kind: ConnectionKind): Promise<string> {
  const stream = await open(path, kind)
  const pod = await ping(stream, kind)
  const name = nameOf(path, kind, pod)
  if (held.has(name)) {
    stream.destroy()
    return pod
  }
  let pending: { sinceMs: number; done: Promise<void> } | undefined
  const settle = () => {
    pending = undefined
  }
  const check = () => {
    pending ??= { sinceMs: Date.now(), done: ping(stream, kind).then(settle, settle) }
    return pending.done
  }
  const pings = kind === 'idle TCP' ? undefined : setInterval(check, PING_INTERVAL_MS)
  held.set(name, { stream, check })
  stream.on('close', () => {
    clearInterval(pings)
    if (held.get(name)?.stream !== stream) return
    held.delete(name)
    const atMs = Date.now()
    const waitedMs = atMs - (pending?.sinceMs ?? atMs)
    report.closed.push({ atMs, path: path.name, kind, pod, error: closeReason(stream), waitedMs })
  })
  return pod
}

/** Makes one call of each kind. The jitter lets calls hit gaps that are shorter than the interval. */
async function callSoon(path: Path): Promise<void> {
  await delay(Math.random() * CALL_INTERVAL_MS)
  for (const kind of path.calls) void record(path, kind, path.isScrape ? scrape(path) : call(path, kind))
}

const commands = {
  /** Replaces the steady calls. */
  load(paths: readonly Path[]): void {
    clearInterval(load)
    load = setInterval(() => paths.forEach(callSoon), CALL_INTERVAL_MS)
  },

  /** Makes one call of each kind, which the report does not count. */
  async probe(paths: readonly Path[]): Promise<{ served: string[]; failed: string[] }> {
    const served: string[] = []
    const failed: string[] = []
    const calls = paths.flatMap((path) =>
      path.calls.map((kind) =>
        call(path, kind).then(
          (pod) => served.push(`${path.name}, ${kind}, ${pod}`),
          (error) => failed.push(`${path.name}, ${kind}: ${error}`),
        ),
      ),
    )
    await Promise.all(calls)
    return { served, failed }
  },

  /** Tries to hold a connection of each kind to each pod. @returns the connections that are still missing */
  async hold(path: Path, pods: readonly string[]): Promise<string[]> {
    const missing = (kind: ConnectionKind) => pods.map((pod) => nameOf(path, kind, pod)).filter((one) => !held.has(one))
    const fill = async (kind: ConnectionKind) => {
      for (let left = pods.length * ATTEMPTS_PER_POD; left > 0 && missing(kind).length > 0; left--) {
        if (!(await record(path, kind, holdOne(path, kind)))) return
      }
    }
    await Promise.all(path.connections.map(fill))
    return path.connections.flatMap(missing)
  },

  /** Lists the open connections, without sending anything on them. */
  held: (): string[] => [...held.keys()],

  /** Closes the connections without reporting them. */
  release(): void {
    for (const { stream } of held.values()) stream.destroy()
    held.clear()
  },

  /** Checks that the connections still work, and starts a new report. @returns the old one, once its calls have ended */
  async report(): Promise<Report> {
    await Promise.all([...held.values()].map((connection) => connection.check()))
    const finished = report
    report = emptyReport()
    await Promise.all(inFlight)
    return finished
  },
}

/** The commands that a caller accepts. */
export type Commands = typeof commands

createServer(async (request, response) => {
  const command = Object.entries(commands).find(([name]) => request.url === `/${name}`)?.[1]
  const result = command && (await Reflect.apply(command, commands, JSON.parse(await text(request))))
  response.end(JSON.stringify(result ?? null))
}).listen(CONTROL_PORT)
process.on('SIGTERM', () => process.exit())

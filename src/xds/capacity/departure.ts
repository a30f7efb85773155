/**
 * Hands a stopping server's proxies to the other servers, a few at a time, and serves each until its turn.
 *
 * The receivers set the pace: a proxy leaves when an earlier one has arrived. The ports stay open, so a proxy that can
 * reach only this server comes back, and is served until the end.
 */
import { type Clock, SECOND_MS, sleep } from '#base'
import type { ProxyLoad } from '#codec'
import { GRPC_STATUS, GrpcError } from '#net'
import { type MovableStream, StreamBalancer } from './balancer.ts'

/** The proxies that may be between servers, for each server that has room. */
export const WINDOW_PER_PEER = 12
export const POLL_MS = 50
/** Without any arrival for this long, the proxies under way have probably exited, and others take their places. */
const LOST_MS = 2 * SECOND_MS
/** Without an arrival at another server for this long, the proxies cannot reach one. */
export const PATIENCE_MS = 5 * SECOND_MS
/** A busy server may miss a poll. The polls of a server that has exited fail at once. */
const MAX_POLLS_WITHOUT_ROOM = 3

/** What a departure observes. */
export interface DepartureDependencies {
  /** Lists the xDS streams that another server could serve. */
  readonly streams: () => readonly MovableStream[]
  readonly reportCalls: () => readonly MovableStream['call'][]
  /** Returns the number of streams that this server has admitted so far. */
  readonly started: () => number
  readonly fetchPeers: () => Promise<ReadonlyMap<string, ProxyLoad | null>>
  readonly mayContinue: () => boolean
  readonly clock: Clock
}

/** Why a departure has ended. The stop then ends the remaining streams together. */
export type DepartureOutcome = 'done' | 'no server has room' | 'no proxy arrives' | 'timeout' | 'interrupted'

/** Returns a function that reports how much a server's counter has grown since the last call. */
function growthCounter(): (server: string, count: number) => number {
  const counts = new Map<string, number>()
  return (server, count) => {
    const before = counts.get(server) ?? count
    counts.set(server, count)
    return Math.max(0, count - before)
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0)

/** Ends streams until the rest can move together. */
export async function depart(timeoutMs: number, dependencies: DepartureDependencies): Promise<DepartureOutcome> {
  const { streams, reportCalls, started, fetchPeers, mayContinue, clock } = dependencies
  const reason = new GrpcError(GRPC_STATUS.unavailable, 'this server is shutting down, try another server')
  const balancer = new StreamBalancer()
  const ended = new WeakSet<MovableStream>()
  const [peerGrowth, ownGrowth] = [growthCounter(), growthCounter()]
  const startMs = clock.nowMs()
  let [arrivedMs, freedMs] = [startMs, startMs]
  let [underWay, pollsWithoutRoom] = [0, 0]
  for (; clock.nowMs() - startMs < timeoutMs; await sleep(clock, POLL_MS)) {
    const peers = [...(await fetchPeers())].flatMap(([name, load]) => (load ? { name, ...load } : []))
    if (!mayContinue()) return 'interrupted'
    const nowMs = clock.nowMs()
    const arrived = sum(peers.map(({ name, Started }) => peerGrowth(name, Started)))
    const returned = ownGrowth('', started())
    if (arrived > 0) arrivedMs = nowMs
    if (arrived + returned > 0) freedMs = nowMs
    underWay = Math.max(0, underWay - arrived - returned)
    if (nowMs - freedMs >= LOST_MS) [underWay, freedMs] = [0, nowMs]

    const window = sum(peers.map(({ Capacity, Streams }) => Math.max(0, Math.min(WINDOW_PER_PEER, Capacity - Streams))))
    pollsWithoutRoom = window === 0 ? pollsWithoutRoom + 1 : 0
    const places = Math.max(0, window - underWay)
    const waiting = balancer.candidates(streams().filter((stream) => !ended.has(stream)))
    if (waiting.length <= places) return 'done'
    if (pollsWithoutRoom >= MAX_POLLS_WITHOUT_ROOM) return 'no server has room'
    if (nowMs - arrivedMs >= PATIENCE_MS) return 'no proxy arrives'
    if (places === 0) continue

    // Connections that carry only reports cost the receivers a handshake too, so the same share of them leaves.
    const reports = reportCalls()
    for (const call of reports.slice(0, Math.ceil((reports.length * places) / waiting.length)))
      call.drainConnection?.(reason)
    for (const stream of balancer.attempt(waiting.slice(0, places))) {
      ended.add(stream)
      stream.call.drainConnection?.(reason)
    }
    underWay += places
  }
  return 'timeout'
}

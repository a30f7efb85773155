/**
 * Replaces this process's clock with one that advances only while the process has nothing else to do.
 *
 * Servers keep their real timeouts and intervals, but a minute passes in about a second. A busy machine slows the
 * clock down, and causes no timeouts.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as delay, setImmediate } from 'node:timers/promises'
import { type Clock, HOUR_MS, ManualClock, sleep, systemClock, type Timer } from '#base'

const TICK_MS = 100
/** OpenSSL reads the real time, so the clock starts in the past. Otherwise new certificates would not be valid yet. */
const HEAD_START_MS = 12 * HOUR_MS
/** Compression and key generation run unnoticed in other threads, so the clock must not race ahead of them. */
const MAX_SPEED = 100

/** A process or thread that runs inside the test's process. */
export interface Guest {
  /** The IP address of the guest's machine. */
  readonly host: string
  /** Set when the guest ends, which stops its timers. */
  hasEnded: boolean
}

/** The guest that the running code belongs to. */
export const currentGuest = new AsyncLocalStorage<Guest | undefined>()

/** Work in other processes. The clock stands still until the set is empty. */
export const outsideWork = new Set<unknown>()

let clock = new ManualClock()

/** The timers that last longer than any history. */
const distant = new Set<{ readonly host: string | undefined; readonly ms: number; ring(): void }>()

function schedule(kind: 'after' | 'every', ms: number, task: () => void): Timer {
  const guest = currentGuest.getStore()
  const run = () => (guest?.hasEnded ? timer.cancel() : currentGuest.run(guest, task))
  const timer: Timer = clock[kind](ms, run)
  if (kind === 'every' || ms <= HOUR_MS) return timer
  const cancel = () => {
    distant.delete(entry)
    timer.cancel()
  }
  const ring = () => {
    cancel()
    run()
  }
  const entry = { host: guest?.host, ms, ring }
  distant.add(entry)
  return { cancel }
}

/** Fires a machine's timers that were set for the rest of an interval of several hours. */
export function skipInterval(host: string, intervalMs: number): void {
  for (const each of [...distant]) if (each.host === host && Math.abs(each.ms - intervalMs) < HOUR_MS) each.ring()
}

const isFileRequest = (resource: string) => /^(FSReq|CloseReq|FileHandleCloseReq)/.test(resource)

/** Waits until a turn of the event loop finds no I/O. Loopback delivers during the write, so none is under way then. */
async function idle(): Promise<void> {
  for (let quiet = 0, seen = -1; quiet < 2;) {
    await setImmediate()
    const { events } = performance.nodeTiming.uvMetricsInfo
    quiet = events === seen ? quiet + 1 : 0
    seen = events
    if (quiet < 2 || (outsideWork.size === 0 && !process.getActiveResourcesInfo().some(isFileRequest))) continue
    quiet = 0
    await delay(1)
  }
}

/** Runs `work` on the fast clock. */
export async function withFastTime<T>(work: () => Promise<T>, maxSpeed = MAX_SPEED): Promise<T> {
  const real = { ...systemClock }
  clock = new ManualClock(clock.nowMs())
  distant.clear()
  const offsetMs = Date.now() - HEAD_START_MS - clock.nowMs()
  Object.assign(systemClock, {
    wallMs: () => Math.floor(offsetMs + clock.nowMs()),
    nowMs: () => clock.nowMs(),
    after: (ms, task) => schedule('after', ms, task),
    every: (ms, task) => schedule('every', ms, task),
  } satisfies Clock)
  let isRunning = true
  const ticking = (async () => {
    while (isRunning) {
      const dueMs = performance.now() + (4 * TICK_MS) / maxSpeed
      for (let tick = 0; tick < 4; tick++) {
        await idle()
        clock.advance(TICK_MS)
      }
      const leftMs = dueMs - performance.now()
      if (leftMs > 0) await delay(leftMs)
    }
  })()
  try {
    return await work()
  } finally {
    isRunning = false
    await ticking
    Object.assign(systemClock, real)
  }
}

/** Lets time pass on the fast clock. */
export const pass = (ms: number): Promise<void> => sleep(systemClock, ms)

/** Repeats `attempt` until it succeeds. @throws its last error after `limitMs` on the fast clock */
export async function within<T>(limitMs: number, attempt: () => Promise<T>): Promise<T> {
  const endMs = clock.nowMs() + limitMs
  for (let pauseMs = 500; ; pauseMs *= 1.5) {
    try {
      return await attempt()
    } catch (error) {
      if (clock.nowMs() >= endMs) throw error
    }
    await pass(Math.min(pauseMs, endMs - clock.nowMs()))
  }
}

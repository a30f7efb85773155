/**
 * Continuous cross-datacenter reads, each on its own connection, that measure how a disruption between the datacenters
 * affects clients.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf } from '#base'
import { eventually } from '../../test/support/eventually.ts'
import type { KubeDatacenter } from './kube-datacenter.ts'

const PAUSE_MS = 50
/** The system counts as recovered after this long without a failure. */
const QUIET_MS = 5_000
const WAIT = { timeoutMs: 300_000, pollMs: PAUSE_MS }

export interface Noticed {
  readonly failures: number
  /** Time from the disruption until reads succeeded again permanently; 0 if none failed. */
  readonly healedMs: number
  /** Longest wait of a client that retried until it succeeded. */
  readonly longestMs: number
}

/**
 * Reads in both directions, calls `disturb`, and continues until `isOver` is true and no read has failed for
 * `QUIET_MS`.
 *
 * @param token - must be allowed to save snapshots, because each snapshot uses its own connection
 */
export async function readsWhile(
  [one, other]: readonly [KubeDatacenter, KubeDatacenter],
  token: string,
  disturb: () => Promise<unknown>,
  isOver: () => Promise<boolean>,
): Promise<Noticed> {
  const ended = new AbortController()
  const noticed = { failures: 0, healedMs: 0, longestMs: 0 }
  let disturbedMs = Number.POSITIVE_INFINITY
  let failedMs = 0
  const readOn = async (from: KubeDatacenter, of: KubeDatacenter) => {
    while (!ended.signal.aborted) {
      const askedMs = performance.now()
      const isAnswered = () =>
        from.consul(`snapshot?dc=${of.installation.context}`, token).then(
          () => true,
          // The primary rejects an invited member's request, which shows that the request has arrived.
          (error: unknown) => /: 403 .*joined by invitation/.test(errorMessageOf(error)),
        )
      let hasFailed = false
      while (!(await isAnswered()) && !ended.signal.aborted) {
        hasFailed = true
        failedMs = performance.now()
        noticed.failures++
        await delay(PAUSE_MS)
      }
      const nowMs = performance.now()
      noticed.longestMs = Math.max(noticed.longestMs, nowMs - askedMs)
      if (hasFailed) noticed.healedMs = nowMs - disturbedMs
      await delay(PAUSE_MS)
    }
  }
  const reading = Promise.all([readOn(one, other), readOn(other, one)])
  const quiet = async () => {
    failedMs = performance.now()
    await eventually('no read fails', () => performance.now() - failedMs >= QUIET_MS, WAIT)
  }
  try {
    await quiet()
    Object.assign(noticed, { failures: 0, healedMs: 0, longestMs: 0 })
    disturbedMs = performance.now()
    await disturb()
    await eventually('the disruption is over', isOver, WAIT)
    await quiet()
  } finally {
    ended.abort()
    await reading
  }
  return noticed
}

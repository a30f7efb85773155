/**
 * Sends many requests to the servers with bounded concurrency.
 */
import { clientError } from '#client'
import { isRefusal } from '../api/rejections.ts'

/** Maximum number of concurrent requests. */
const MAX_CONCURRENCY = 16
/**
 * Stop after the Hanse servers have rejected this many requests, because so many rejections indicate a problem with the
 * servers.
 */
const MAX_REJECTIONS = 64

/** An item that the servers rejected. */
export interface RejectedWrite<T> {
  readonly item: T
  readonly error: unknown
}

/** Whether forEachConcurrently() has written every item, except those that the servers refused. */
export const areAllRefusals = (rejections: readonly RejectedWrite<unknown>[]): boolean =>
  rejections.length < MAX_REJECTIONS && rejections.every(({ error }) => isRefusal(error))

/**
 * Runs `work` on all items with bounded concurrency. A rejected item does not stop the others.
 *
 * @returns the rejected items
 * @throws any other error, after the requests in flight have finished
 */
export async function forEachConcurrently<T>(
  items: readonly T[],
  work: (item: T) => Promise<void>,
): Promise<readonly RejectedWrite<T>[]> {
  const left = items.values()
  const rejections: RejectedWrite<T>[] = []
  const writer = async () => {
    for (const item of left) {
      if (rejections.length >= MAX_REJECTIONS) return
      await work(item).catch((error: unknown) => {
        if (!clientError.is(error, 'API_STATUS')) throw error
        rejections.push({ item, error })
      })
    }
  }
  const ended = await Promise.allSettled(Array.from({ length: Math.min(MAX_CONCURRENCY, items.length) }, writer))
  for (const end of ended) if (end.status === 'rejected') throw end.reason
  return rejections
}

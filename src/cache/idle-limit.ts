/**
 * How long the response caches keep an entry that is not renewed. Nothing invalidates a result for a service or token
 * that no longer exists, so such entries would otherwise fill each cache to its limit.
 */
import { type Clock, MINUTE_MS } from '#base'

const MAX_IDLE_MS = 5 * MINUTE_MS

/** Returns the `maxIdle` option of a cache's BoundedMap. */
export const idleLimit = (clock: Clock) => ({ ms: MAX_IDLE_MS, clock })

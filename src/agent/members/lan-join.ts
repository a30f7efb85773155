/** How a server finds the others of its datacenter: by the addresses of its configuration. */
import { Backoff, type Clock, type Logger, messageOf, type Random, sleep } from '#base'
import type { GossipPool } from '#gossip'
import type { RuntimeConfig } from '../config/runtime.ts'

/** The attempts to join the LAN pool, which can be stopped. */
export interface LanJoin {
  /** Resolves when each address was tried once. */
  readonly tried: Promise<void>
  stop(): void
}

/**
 * The pause after the first failure. In Kubernetes the names of pods that start together are known only a moment later;
 * without a short pause, all would wait for a whole `retry_interval`.
 */
const FIRST_PAUSE_MS = 500

interface JoinDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

type JoinSettings = Pick<RuntimeConfig, 'startJoin' | 'retryJoin' | 'retryJoinIntervalMs' | 'retryJoinMaxAttempts'>
type JoinedPool = Pick<GossipPool, 'localName' | 'members' | 'join'>

/**
 * Joins the LAN members of `start_join` and `retry_join`, the latter until there is one: after pauses that grow up to
 * `retry_interval`, and for as long as `retry_max` tries with that pause between them would take.
 *
 * A join counts when it has lasted one `retry_interval`: the member that answered may leave before it has told of any other, and
 * gossip looks only for those that have failed. Who is alone later stays so. What runs at those addresses by then may have other
 * data, and one of two such servers stops when they meet.
 */
export function joinLan(lan: JoinedPool, config: JoinSettings, { clock, random, log }: JoinDependencies): LanJoin {
  const stop = new AbortController()
  const { retryJoinIntervalMs: intervalMs, retryJoinMaxAttempts } = config
  /** A server may well be in its own list: then it has joined, and is alone all the same. */
  const isAlone = () => !lan.members().some(({ name, status }) => name !== lan.localName && status === 'alive')
  const join = async (addresses: readonly string[], maxAttempts: number, onTried: () => void) => {
    const startedMs = clock.nowMs()
    const pauses = new Backoff({ minMs: Math.min(FIRST_PAUSE_MS, intervalMs), maxMs: intervalMs }, { clock, random })
    while (addresses.length > 0 && !stop.signal.aborted) {
      const { errors } = await lan.join(addresses, { ignoreOld: true })
      onTried()
      const hasJoined = !isAlone()
      if (hasJoined) await sleep(clock, intervalMs, stop.signal)
      if (hasJoined ? !isAlone() : errors.length === 0) return
      const passedMs = clock.nowMs() - startedMs
      const level = passedMs < intervalMs ? 'info' : 'warn'
      const error = hasJoined ? 'those that answered are gone again' : errors.join('; ')
      log[level]('no LAN member could be joined', { addresses: addresses.join(','), error })
      if (passedMs >= (maxAttempts - 1) * intervalMs) return
      await pauses.pause(stop.signal)
    }
  }
  const run = (addresses: readonly string[], maxAttempts: number) =>
    new Promise<void>((resolve) => {
      join(addresses, maxAttempts, resolve)
        .catch((error: unknown) => {
          if (!stop.signal.aborted) log.warn('joining the LAN failed', { error: messageOf(error) })
        })
        .finally(resolve)
    })
  const tried = Promise.all([
    run(config.startJoin, 1),
    run(config.retryJoin, retryJoinMaxAttempts || Number.POSITIVE_INFINITY),
  ]).then(() => undefined)
  return { tried, stop: () => stop.abort(new Error('the agent is stopping')) }
}

/** How a server finds the others of its datacenter: by the addresses of its configuration. */
import { Backoff, type Clock, type Logger, messageOf, parseHostPort, type Random, sleep } from '#base'
import type { GossipPool, Member } from '#gossip'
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

/** Whether a join address, "host", "host:port" or "name/host:port", is that of a member. Host names are not resolved. */
function leadsTo(text: string, { address, port }: Member): boolean {
  const at = parseHostPort(text.slice(text.indexOf('/') + 1), port)
  return at?.host === address && at.port === port
}

/**
 * Joins the LAN members of `start_join` and `retry_join`, the latter until there is one: after pauses that grow up to
 * `retry_interval`, and for as long as `retry_max` tries with that pause between them would take. Where that has no
 * end, a server that has lost all others asks again at those addresses at which it has known no member.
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
      if (errors.length === 0 || !isAlone()) return
      const passedMs = clock.nowMs() - startedMs
      const level = passedMs < intervalMs ? 'info' : 'warn'
      log[level]('no LAN member could be joined', { addresses: addresses.join(','), error: errors.join('; ') })
      if (passedMs >= (maxAttempts - 1) * intervalMs) return
      await pauses.pause(stop.signal)
    }
  }
  /** Gossip looks only for members that have failed: it does not help a server whose one acquaintance has left. */
  const joinWhenAlone = async (all: readonly string[]) => {
    let addresses = all
    for (let hadOthers = false; ; ) {
      // Who has left or was removed comes back by itself. Whatever else runs there by now may have other data, and one of two
      // such servers stops when they meet.
      addresses = addresses.filter((text) => !lan.members().some((member) => leadsTo(text, member)))
      if (addresses.length === 0) return
      if (!isAlone()) hadOthers = true
      else if (hadOthers) {
        // To be alone may be right, so that nobody answers is no warning.
        const { errors } = await lan.join(addresses, { ignoreOld: true })
        if (!isAlone()) log.info('joined the LAN again, after being alone in it')
        else log.debug('still alone in the LAN', { addresses: addresses.join(','), error: errors.join('; ') })
      }
      await sleep(clock, Math.max(intervalMs, FIRST_PAUSE_MS), stop.signal)
    }
  }
  const run = (addresses: readonly string[], maxAttempts: number) =>
    new Promise<void>((resolve) => {
      const isForGood = addresses.length > 0 && maxAttempts === Number.POSITIVE_INFINITY
      join(addresses, maxAttempts, resolve)
        .then(() => (isForGood ? joinWhenAlone(addresses) : undefined))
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

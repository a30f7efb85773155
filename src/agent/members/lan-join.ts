/**
 * Joins the LAN gossip pool using the `start_join` and `retry_join` addresses.
 */

import { errorMessageOf, type Logger, type RetryDependencies, RetryLoop, sleep } from '#base'
import type { GossipPool } from '#gossip'
import { withCloudJoin } from '../cloud-join/cloud-join.ts'
import { isCloudEntry } from '../cloud-join/entry.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

/** A handle for the running LAN join attempts. */
export interface LanJoinHandle {
  /** Resolves when every address has been tried once. */
  readonly tried: Promise<void>
  stop(): void
}

/**
 * Initial backoff. In Kubernetes, the DNS names of pods that start together resolve only a moment later. Without a
 * short first retry, all of those servers would wait a full `retry_interval`.
 */
export const INITIAL_JOIN_BACKOFF_MS = 500

/** A join that reached no other member. Unlike a failure of the gossip pool itself, it is retried. */
class NotJoinedError extends Error {}

interface JoinDependencies extends RetryDependencies {
  readonly log: Logger
}

type JoinSettings = Pick<
  RuntimeConfig,
  | 'startJoin'
  | 'retryJoin'
  | 'retryJoinIntervalMs'
  | 'retryJoinMaxAttempts'
  | 'cloudJoin'
  | 'bootstrap'
  | 'bootstrapExpect'
>
type JoinedPool = Pick<GossipPool, 'localName' | 'members' | 'join'>

/**
 * Joins the `start_join` addresses once, and retries the `retry_join` addresses until a join succeeds. The backoff
 * grows up to `retry_interval`. Retrying stops after about `retry_max` × `retry_interval`.
 *
 * A join counts as successful only if this server still sees a live member one `retry_interval` later. The second check
 * is needed because the contacted member may leave before this server learns of any other member. Gossip never
 * reconnects to a member that left, so this server would stay isolated.
 *
 * A server that becomes isolated later does not retry. By then the join addresses may belong to servers that use a
 * different store, and when servers with different stores meet, one of them shuts down.
 */
export function joinLan(lan: JoinedPool, config: JoinSettings, dependencies: JoinDependencies): LanJoinHandle {
  const { clock, log } = dependencies
  const stop = new AbortController()
  const pool = withCloudJoin(lan, config.cloudJoin.lan, log, stop.signal)
  const { retryJoinIntervalMs: intervalMs, retryJoinMaxAttempts } = config
  /**
   * Whether no other member is alive. A successful join does not rule this out, because the join addresses may include
   * this server itself.
   */
  const isAlone = () => !lan.members().some(({ name, status }) => name !== lan.localName && status === 'alive')
  const lacksServers = () =>
    lan.members().filter(({ status, tags }) => status === 'alive' && tags['role'] === 'consul').length <
    config.bootstrapExpect
  const join = async (addresses: readonly string[], maxAttempts: number, onTried: () => void) => {
    if (addresses.length === 0) return
    const startedMs = clock.nowMs()
    const policy = { name: 'lan_join', minMs: Math.min(INITIAL_JOIN_BACKOFF_MS, intervalMs), maxMs: intervalMs }
    // A cloud's list may so far contain only this server.
    const expectsOthers = !config.bootstrap && addresses.some(isCloudEntry)
    const attempt = async () => {
      const { joined, errors } = await pool.join(addresses, { ignoreOld: true })
      onTried()
      // Another server may have joined this one. Both would then never meet a first server that has no join addresses.
      const hasJoined = !isAlone() && (joined > 0 || !lacksServers())
      if (hasJoined) await sleep(clock, intervalMs, stop.signal)
      if (hasJoined ? !isAlone() : errors.length === 0 && !expectsOthers) return
      const passedMs = clock.nowMs() - startedMs
      const level = passedMs < intervalMs ? 'info' : 'warn'
      const error = hasJoined
        ? 'the members that responded have since left'
        : errors.join('; ') || 'found only this server'
      log[level]('failed to join any LAN member', { addresses: addresses.join(','), error })
      if (passedMs < (maxAttempts - 1) * intervalMs) throw new NotJoinedError(error)
    }
    await new RetryLoop(policy, dependencies).untilSuccess(stop.signal, attempt, ({ error }) => {
      if (!(error instanceof NotJoinedError)) throw error
    })
  }
  const run = (addresses: readonly string[], maxAttempts: number) =>
    new Promise<void>((resolve) => {
      join(addresses, maxAttempts, resolve)
        .catch((error: unknown) => {
          if (!stop.signal.aborted) log.warn('LAN join failed', { error: errorMessageOf(error) })
        })
        .finally(resolve)
    })
  const tried = Promise.all([
    run(config.startJoin, 1),
    run(config.retryJoin, retryJoinMaxAttempts || Number.POSITIVE_INFINITY),
  ]).then(() => undefined)
  return { tried, stop: () => stop.abort(new Error('the agent is stopping')) }
}

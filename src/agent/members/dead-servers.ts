/**
 * Autopilot's dead server cleanup: a leader task that removes dead servers from the gossip pools, the catalog and the
 * store once they have been replaced. Otherwise they would remain for the reconnect timeout of three days.
 *
 * A server is considered dead once its gossip status has been `failed` for `ServerStabilizationTime`. A server is
 * stable once it has been alive for `ServerStabilizationTime`. Cleanup runs only if the number of stable servers is at
 * least `bootstrap_expect`, at least `MinQuorum`, and greater than the number of dead servers. A server that is merely
 * restarting therefore stays a member.
 *
 * A server can be missing from the pool and still be a store member, because gossip reaped it or has not seen it since
 * all servers restarted. Such a store member is removed by the same rule, but after a longer delay that gives the
 * server time to rejoin.
 *
 * Source: Consul's documentation of autopilot, "dead server cleanup".
 */
import { type Clock, errorMessageOf, type Logger, type Metrics, NS_PER_MS } from '#base'
import type { AutopilotConfig } from '#codec'
import { type DatacenterServer, operator, type ServerCluster } from '#endpoints'
import type { State } from '#state'
import type { StoreMembership } from '#store'

/** Interval between cleanup runs. Each run queries every server and the store. */
const INTERVAL_MS = 10_000
/** How long an etcd member's server must be missing from the LAN pool before the member is removed. */
export const MISSING_SERVER_TIMEOUT_MS = 60_000

/** Returns the servers to remove now. @param expected - the datacenter's expected number of servers */
export function findRemovableDeadServers(
  servers: readonly DatacenterServer[],
  config: AutopilotConfig,
  expected: number,
  nowWallMs: number,
): readonly DatacenterServer[] {
  const dead = stableServers(servers, config, nowWallMs).filter(({ status }) => status === 'failed')
  return hasEnoughLiveServers(dead.length, servers, config, expected, nowWallMs) ? dead : []
}

function stableServers(servers: readonly DatacenterServer[], config: AutopilotConfig, nowWallMs: number) {
  const stableMs = Number(config.ServerStabilizationTime) / NS_PER_MS
  return servers.filter(({ sinceWallMs }) => nowWallMs - sinceWallMs >= stableMs)
}

/** Whether enough live servers remain to allow dead server cleanup. @param gone - the number of servers to remove */
function hasEnoughLiveServers(
  gone: number,
  servers: readonly DatacenterServer[],
  config: AutopilotConfig,
  expected: number,
  nowWallMs: number,
): boolean {
  const alive = stableServers(servers, config, nowWallMs).filter(({ status }) => status === 'alive').length
  return config.CleanupDeadServers && alive >= Math.max(expected, config.MinQuorum, 1) && alive > gone
}

/** Tracks, by name, the etcd members whose server is missing from the LAN pool. */
export class MissingServerTracker {
  readonly #sinceMs = new Map<string, number>()

  /**
   * Records which etcd voters are currently missing from the LAN pool.
   * @returns the members that have been missing for at least `MISSING_SERVER_TIMEOUT_MS`
   */
  look(voters: readonly string[], servers: readonly DatacenterServer[], nowMs: number): readonly string[] {
    const there = new Set(servers.map(({ name }) => name))
    const missing = voters.filter((name) => !there.has(name))
    for (const name of this.#sinceMs.keys()) if (!missing.includes(name)) this.#sinceMs.delete(name)
    for (const name of missing) if (!this.#sinceMs.has(name)) this.#sinceMs.set(name, nowMs)
    return missing.filter((name) => nowMs - (this.#sinceMs.get(name) ?? nowMs) >= MISSING_SERVER_TIMEOUT_MS)
  }
}

export interface DeadServersDependencies {
  readonly servers: ServerCluster
  readonly members: StoreMembership
  readonly state: State
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

/**
 * Periodically removes dead servers from the gossip pools and the store, as long as enough live servers remain.
 *
 * @returns a function that stops the task
 */
export function startDeadServerCleanup(
  { servers, members, state, clock, log, metrics }: DeadServersDependencies,
  { expected }: { readonly expected: number },
): () => void {
  let busy = false
  let isStopped = false
  const missing = new MissingServerTracker()
  const look = async () => {
    if (busy) return
    busy = true
    try {
      const { healthy, failureTolerance, servers: found } = await operator.collectServerHealth(servers)
      if (isStopped) return
      metrics.gauge('consul.autopilot.healthy', healthy ? 1 : 0)
      metrics.gauge('consul.autopilot.failure_tolerance', failureTolerance)
      const config = operator.readAutopilotConfig({ state, ports: { servers } })
      const all = found.flatMap(({ server }) => (server.status === 'none' ? [] : server))
      for (const server of findRemovableDeadServers(all, config, expected, clock.wallMs())) {
        log.info('removing a dead server, now that enough other servers are alive', {
          node: server.name,
          id: server.id,
        })
        await servers.remove(server)
      }
      const voters = ((await members.list()) ?? []).flatMap(({ name, voter }) => (voter && name !== '' ? [name] : []))
      const gone = missing.look(voters, all, clock.nowMs())
      if (!hasEnoughLiveServers(gone.length, all, config, expected, clock.wallMs())) return
      for (const node of gone) {
        log.info('removing a missing server from the etcd cluster, now that enough other servers are alive', { node })
        await members.remove(node)
      }
    } catch (error) {
      log.warn('dead server cleanup failed', { error: errorMessageOf(error) })
    } finally {
      busy = false
    }
  }
  const timer = clock.every(INTERVAL_MS, () => void look())
  return () => {
    isStopped = true
    timer.cancel()
    metrics.dropGauge('consul.autopilot.healthy')
    metrics.dropGauge('consul.autopilot.failure_tolerance')
  }
}

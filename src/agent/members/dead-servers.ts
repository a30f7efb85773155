/**
 * A duty of the leader: takes servers that died out of the pools, the catalog and the store, once others stand in for
 * them. Without it they would stay for as long as a failed member is remembered, three days.
 *
 * A server is dead when it has been failed for the stabilization time. It is taken out when as many servers as the
 * datacenter is to have (`bootstrap_expect`, or MinQuorum) are alive and have been for that time, and they are more than
 * the dead: so a server that is only being restarted keeps its place.
 *
 * A server may be gone from the pool and still count in the store: gossip has forgotten it, or has not heard of it since all
 * servers were restarted. Its member is taken out by the same rule, after a longer time, in which it may find the pool.
 *
 * Source: Consul's documentation of autopilot, "dead server cleanup".
 */
import { type Clock, type Logger, type Metrics, messageOf } from '#base'
import type { AutopilotConfig } from '#codec'
import { type DatacenterServer, operator, type ServersPort } from '#endpoints'
import type { State } from '#state'
import type { StoreMembers } from '#store'

/** Each look asks every server and the store. */
const INTERVAL_MS = 10_000
/** How long a member of the store may have no server in the pool, at least. */
export const MISSING_MS = 60_000
const NS_PER_MS = 1e6

/** Which of the servers are to be taken out now. @param expected - servers that the datacenter is to have */
export function deadServers(
  servers: readonly DatacenterServer[],
  config: AutopilotConfig,
  expected: number,
  nowWallMs: number,
): readonly DatacenterServer[] {
  const dead = lasting(servers, config, nowWallMs).filter(({ status }) => status === 'failed')
  return othersStandIn(dead.length, servers, config, expected, nowWallMs) ? dead : []
}

function lasting(servers: readonly DatacenterServer[], config: AutopilotConfig, nowWallMs: number) {
  const stableMs = Number(config.ServerStabilizationTime) / NS_PER_MS
  return servers.filter(({ sinceWallMs }) => nowWallMs - sinceWallMs >= stableMs)
}

/** Whether enough others are alive to take out `gone` servers. */
function othersStandIn(
  gone: number,
  servers: readonly DatacenterServer[],
  config: AutopilotConfig,
  expected: number,
  nowWallMs: number,
): boolean {
  const alive = lasting(servers, config, nowWallMs).filter(({ status }) => status === 'alive').length
  return config.CleanupDeadServers && alive >= Math.max(expected, config.MinQuorum, 1) && alive > gone
}

/** Follows which members of the store have no server in the pool, by their names. */
export class MissingServers {
  readonly #sinceMs = new Map<string, number>()

  /** @returns those that have been missing for long */
  look(voters: readonly string[], servers: readonly DatacenterServer[], nowMs: number): readonly string[] {
    const there = new Set(servers.map(({ name }) => name))
    const missing = voters.filter((name) => !there.has(name))
    for (const name of this.#sinceMs.keys()) if (!missing.includes(name)) this.#sinceMs.delete(name)
    for (const name of missing) if (!this.#sinceMs.has(name)) this.#sinceMs.set(name, nowMs)
    return missing.filter((name) => nowMs - (this.#sinceMs.get(name) ?? nowMs) >= MISSING_MS)
  }
}

export interface DeadServersDependencies {
  readonly servers: ServersPort
  readonly members: StoreMembers
  readonly state: State
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

/**
 * Removes servers that stay dead from the pools and the store, as long as enough others are left.
 *
 * @returns what stops it
 */
export function removeDeadServers(
  { servers, members, state, clock, log, metrics }: DeadServersDependencies,
  { expected }: { readonly expected: number },
): () => void {
  let busy = false
  const missing = new MissingServers()
  const look = async () => {
    if (busy) return
    busy = true
    try {
      const { healthy, failureTolerance, servers: found } = await operator.healthOf(servers)
      metrics.gauge('consul.autopilot.healthy', healthy ? 1 : 0)
      metrics.gauge('consul.autopilot.failure_tolerance', failureTolerance)
      const config = operator.autopilotConfigOf({ state, ports: { servers } })
      const all = found.flatMap(({ server }) => (server.status === 'none' ? [] : server))
      for (const server of deadServers(all, config, expected, clock.wallMs())) {
        log.info('removing a dead server: enough others are alive', { node: server.name, id: server.id })
        await servers.remove(server)
      }
      const voters = ((await members.list()) ?? []).flatMap(({ name, voter }) => (voter && name !== '' ? [name] : []))
      const gone = missing.look(voters, all, clock.nowMs())
      if (!othersStandIn(gone.length, all, config, expected, clock.wallMs())) return
      for (const node of gone) {
        log.info('removing the member of a server that is gone from the store: enough others are alive', { node })
        await members.remove(node)
      }
    } catch (error) {
      log.warn('dead servers could not be looked for', { error: messageOf(error) })
    } finally {
      busy = false
    }
  }
  const timer = clock.every(INTERVAL_MS, () => void look())
  return () => timer.cancel()
}

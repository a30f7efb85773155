/**
 * Routes RPC calls to other datacenters: selects a server and gateway, and reports failures.
 *
 * Servers come from the WAN pool. An unknown datacenter fails with "No path to datacenter". A datacenter whose servers
 * do not respond fails with "Remote DC has no server currently reachable", plus the gateways tried and the duration of
 * the outage. While a datacenter is known to be down, a circuit breaker fails calls immediately, and probes detect its
 * recovery.
 *
 * Source: docs/protocol/rpc.md §7.
 */
import type { Duplex } from 'node:stream'
import { type Clock, formatHostPort, HanseError, type Metrics, type Random, shuffled } from '#base'
import { type DatacenterMap, EmptyReadRequest, encode, NodeCoordinate } from '#codec'
import { type ForwardedRpcRequest, isOutdatedServerError, type RemoteStreamRequest, type RpcRouter } from '#endpoints'
import { coordinateDistanceSeconds, type GossipPool, type Member } from '#gossip'
import { isBusyTimeout, isLocalLimitError, netError, type RpcConnectionPool } from '#net'
import type { RemoteDialer } from '../gateways/dialer.ts'
import type { GatewayLocator } from '../gateways/gateway-locator.ts'
import type { ReachabilityTracker } from '../gateways/reachability.ts'
import { parseServerMember, type ServerMember } from './servers.ts'

/** Maximum number of servers that one call tries. */
export const MAX_SERVERS_TRIED = 3

/** How long calls stick to the server that last responded, before another server is picked to rebalance the load. */
export const SERVER_REBALANCE_INTERVAL_MS = 120_000

const LOST_PING_TIMEOUT_MS = 3_000
const NO_MEMBERS: readonly Member[] = []
const PING = encode(EmptyReadRequest, EmptyReadRequest.of())

/**
 * A request to forward to another datacenter. If `probe` is set, the call bypasses the circuit breaker. `node` pins the
 * call to one server.
 */
export type WanForwardRequest = ForwardedRpcRequest & { readonly probe?: boolean; readonly node?: string }

export interface WanRouterDependencies {
  /**
   * The WAN gossip pool. `members()` returns the same array until a member changes, so the router uses that array as a
   * cache key.
   */
  readonly wan: Pick<GossipPool, 'members' | 'coordinate' | 'coordinateOf'> | undefined
  readonly pool: RpcConnectionPool
  readonly dialer: RemoteDialer
  readonly locator: GatewayLocator
  readonly reachability: ReachabilityTracker
  readonly clock: Clock
  readonly random: Random
  readonly metrics: Metrics
}

export class WanRouter implements RpcRouter {
  readonly datacenter: string
  readonly #options: { readonly primaryDatacenter: string }
  readonly #dependencies: WanRouterDependencies
  /** The server that last responded in each datacenter, for at most SERVER_REBALANCE_INTERVAL_MS. */
  readonly #preferred = new Map<string, { readonly node: string; readonly sinceMs: number }>()
  /** The gossip member list from which `#servers` and `#byDatacenter` were derived. */
  #members: readonly Member[] = NO_MEMBERS
  #servers: readonly ServerMember[] = []
  #byDatacenter: ReadonlyMap<string, readonly ServerMember[]> = new Map()

  constructor(options: { datacenter: string; primaryDatacenter: string }, dependencies: WanRouterDependencies) {
    this.datacenter = options.datacenter
    this.#options = options
    this.#dependencies = dependencies
  }

  get primaryDatacenter(): string {
    return this.#options.primaryDatacenter
  }

  aliveServers(datacenter: string): readonly string[] {
    return this.servers(datacenter).flatMap(({ status, nodeId }) => (status === 'alive' ? [nodeId] : []))
  }

  /** The WAN pool's servers in one or all datacenters, excluding those that have left. */
  servers(datacenter?: string): readonly ServerMember[] {
    const members = this.#dependencies.wan?.members() ?? NO_MEMBERS
    if (members !== this.#members) {
      // Memoized, because every call needs this list and a large federation has thousands of servers.
      this.#members = members
      this.#servers = members.flatMap((member) => (member.status === 'left' ? [] : (parseServerMember(member) ?? [])))
      this.#byDatacenter = Map.groupBy(this.#servers, (server) => server.datacenter)
    }
    return datacenter === undefined ? this.#servers : (this.#byDatacenter.get(datacenter) ?? [])
  }

  /**
   * Handles a server that gossip reports as failed. Gossip can be wrong, so the server is pinged. If the ping fails,
   * the pending calls to that server are aborted, and those that are safe to retry are sent to another server.
   */
  async handleFailedServer({ datacenter, node }: Pick<ServerMember, 'datacenter' | 'node'>): Promise<void> {
    if (this.#preferred.get(datacenter)?.node === node) this.#preferred.delete(datacenter)
    const ping = { method: 'Status.Ping', body: PING, timeoutMs: LOST_PING_TIMEOUT_MS, probe: true, own: true }
    await this.forward({ datacenter, node, ...ping, waitsWhileBusy: true }).catch(() => undefined)
  }

  /** All datacenters, nearest first, always including this one. */
  datacenters(): readonly string[] {
    const names = new Set([this.datacenter, ...this.servers().map((server) => server.datacenter)])
    const distance = new Map([...names].map((name) => [name, this.#distance(name)]))
    return [...names].sort((a, b) => (distance.get(a) ?? 0) - (distance.get(b) ?? 0) || (a < b ? -1 : 1))
  }

  datacenterMaps(): readonly DatacenterMap[] {
    const wan = this.#dependencies.wan
    const names = [...new Set([this.datacenter, ...this.servers().map((server) => server.datacenter)])].sort()
    return names.map((name) => ({
      Datacenter: name,
      AreaID: 'wan',
      Coordinates: this.servers(name).flatMap((server) => {
        const coordinate = wan?.coordinateOf(`${server.node}.${name}`)
        return coordinate ? [NodeCoordinate.of({ Node: server.node, Coord: coordinate })] : []
      }),
    }))
  }

  async forward(request: WanForwardRequest): Promise<Buffer> {
    const { datacenter } = request
    const { reachability, pool, clock } = this.#dependencies
    const servers = this.#serversOf(request)
    const begunMs = clock.nowMs()
    if (servers.length === 0) throw this.#unreachable(datacenter)
    let last: unknown
    let refusal: unknown
    const attempts = [...this.#attempts(servers, request)]
    const planned = attempts.length
    let left = planned
    for (const server of attempts) {
      left--
      try {
        const reply = await pool.call({
          target: { datacenter, node: server.node },
          method: request.method,
          body: request.body,
          timeoutMs: request.timeoutMs,
          waitsWhileBusy: request.waitsWhileBusy ?? false,
          own: request.own ?? false,
          ...(request.signal ? { signal: request.signal } : {}),
        })
        this.#recordSuccess(datacenter, server.node)
        return reply
      } catch (error) {
        if (request.signal?.aborted) throw error
        if (isOutdatedServerError(error)) {
          // The call has not run. The server may accept it at a second attempt, after the others have failed.
          if (this.#preferred.get(datacenter)?.node === server.node) this.#preferred.delete(datacenter)
          reachability.succeeded(datacenter)
          refusal = error
          if (attempts.length - left > planned) continue
          attempts.push(server)
          left++
          continue
        }
        refusal = undefined
        // The server did respond, with its own error or with an oversized reply.
        if (netError.is(error, 'RPC_REMOTE', 'RPC_TOO_LARGE')) {
          this.#recordSuccess(datacenter, server.node)
          throw error
        }
        // One busy server shows that the datacenter is reachable, whatever happens to the next attempts.
        if (!isBusyTimeout(last)) last = rootCause(error)
        if (this.#preferred.get(datacenter)?.node === server.node) this.#preferred.delete(datacenter)
        // A timed-out ping may mean a half-open connection, so drop the connection and let the next call dial again.
        const isSilent = netError.is(error, 'RPC_TIMEOUT') && !isBusyTimeout(error)
        if (request.probe && isSilent) pool.drop({ datacenter, node: server.node })
        if (!mayRetry(error, request, servers.length)) break
      }
    }
    if (refusal) throw refusal
    // The connection was closed locally, for a reason that is already recorded.
    if (netError.is(last, 'RPC_POOL_CLOSED')) throw this.#unreachable(datacenter)
    if (isLocalLimitError(last)) throw last
    // Do not mark the datacenter as unreachable just because one of several servers failed, or one call was slow while
    // others succeeded or were transferring data.
    const othersSucceeded = (reachability.path(datacenter)?.lastSuccessMs ?? 0) > begunMs
    const isSlowCall = isBusyTimeout(last) || (netError.is(last, 'RPC_TIMEOUT') && othersSucceeded)
    const isWhole = request.node === undefined && (left === 0 || servers.length === 1)
    if (isWhole && !isSlowCall) reachability.failed(datacenter, last)
    throw this.#unreachable(datacenter, last)
  }

  /**
   * Opens a stream to the first server that accepts the stream. If the stream fails after it is open, the caller must
   * retry.
   */
  async open({ datacenter, protocol, signal }: RemoteStreamRequest): Promise<Duplex> {
    const { reachability, dialer, pool } = this.#dependencies
    let last: unknown
    for (const { node } of this.#serversOf({ datacenter }).slice(0, MAX_SERVERS_TRIED)) {
      try {
        return await dialer.dial({ datacenter, node }, protocol, signal, true)
      } catch (error) {
        if (signal?.aborted || isLocalLimitError(error)) throw error
        last = rootCause(error)
      }
    }
    if (!pool.isConnected(datacenter)) reachability.failed(datacenter, last)
    throw this.#unreachable(datacenter, last)
  }

  /**
   * Returns the servers to try, in order.
   * @throws NO_PATH_TO_DATACENTER, REMOTE_DC_UNREACHABLE
   */
  #serversOf(request: Pick<WanForwardRequest, 'datacenter' | 'probe' | 'node'>): readonly ServerMember[] {
    const { datacenter, probe, node } = request
    const { reachability, metrics, locator, dialer } = this.#dependencies
    const servers = this.#inOrder(datacenter)
    const hops = () => (dialer.isDirect ? dialer.nextHops({ datacenter, node: '*' }) : locator.of(datacenter))
    if (servers.length === 0 && !(datacenter === this.primaryDatacenter && hops().length > 0)) {
      throw netError('NO_PATH_TO_DATACENTER', { datacenter })
    }
    if (servers.length === 0 || (!probe && reachability.circuitOpen(datacenter))) throw this.#unreachable(datacenter)
    metrics.count('consul.rpc.cross-dc', 1, { datacenter })
    return node === undefined ? servers : servers.filter((server) => server.node === node)
  }

  /**
   * The servers to attempt, in order. If a datacenter has only one server, a read tries that server twice, because the
   * first attempt may have gone through a dead mesh gateway.
   */
  #attempts(servers: readonly ServerMember[], { repeatable }: WanForwardRequest): readonly ServerMember[] {
    const [only] = servers
    if (repeatable && servers.length === 1 && only) return [only, only]
    return servers.slice(0, MAX_SERVERS_TRIED)
  }

  #recordSuccess(datacenter: string, node: string): void {
    const known = this.#preferred.get(datacenter)
    if (known?.node !== node) this.#preferred.set(datacenter, { node, sinceMs: this.#dependencies.clock.nowMs() })
    this.#dependencies.reachability.succeeded(datacenter)
  }

  #unreachable(datacenter: string, cause?: unknown): Error {
    const { reachability, dialer } = this.#dependencies
    const gateways = dialer.nextHops(
      { datacenter, node: '*' },
      {
        float: () => 0,
        int: () => 0,
        bytes: (length) => Buffer.alloc(length),
      },
    )
    const reason = cause instanceof Error ? cause.message : (reachability.path(datacenter)?.lastError ?? '')
    return dialer.unreachable(
      datacenter,
      gateways.map(({ host, port }) => formatHostPort(host, port)),
      reason,
      cause,
    )
  }

  /** Sorts servers: those alive in gossip first, starting with the one that last responded. */
  #inOrder(datacenter: string): readonly ServerMember[] {
    const kept = this.#preferred.get(datacenter)
    const fresh = kept && this.#dependencies.clock.nowMs() - kept.sinceMs < SERVER_REBALANCE_INTERVAL_MS
    if (kept && !fresh) this.#preferred.delete(datacenter)
    const preferred = fresh ? kept.node : undefined
    const rank = (server: ServerMember) => (server.status === 'alive' ? 0 : 2) - (server.node === preferred ? 1 : 0)
    return shuffled(this.servers(datacenter), this.#dependencies.random).sort((a, b) => rank(a) - rank(b))
  }

  #distance(datacenter: string): number {
    if (datacenter === this.datacenter) return -1
    const wan = this.#dependencies.wan
    const own = wan?.coordinate()
    const distances = this.servers(datacenter).flatMap((server) => {
      const coordinate = wan?.coordinateOf(`${server.node}.${datacenter}`)
      return own && coordinate ? [coordinateDistanceSeconds(own, coordinate)] : []
    })
    distances.sort((a, b) => a - b)
    return distances[Math.floor(distances.length / 2)] ?? Number.MAX_VALUE
  }
}

/** Whether to retry: only if the call was not executed, or is idempotent. */
function mayRetry(error: unknown, { repeatable, probe }: WanForwardRequest, servers: number): boolean {
  if (error instanceof HanseError && error.mayRepeat) return servers > 1
  if (netError.is(error, 'RPC_TIMEOUT')) return probe === true
  return repeatable === true || probe === true
}

/** Returns the last gateway's error, which a failed dial wraps in a summary error. */
function rootCause(error: unknown): unknown {
  return netError.is(error, 'REMOTE_DC_UNREACHABLE') && error instanceof Error && error.cause ? error.cause : error
}

/**
 * Implements `ServerCluster`, the operator's view of the local datacenter's servers. Membership comes from the LAN
 * pool, the leader from the lease, voters from the store, and health from an RPC to each server.
 */

import { type Clock, errorMessageOf, formatDuration, formatHostPort, type Logger, NS_PER_MS, sleep } from '#base'
import {
  AutopilotConfig,
  decode,
  EmptyReadRequest,
  encode,
  type LeafExpiry,
  type ProxyLoad,
  RaftStats,
  type ServerProblem,
} from '#codec'
import {
  type DatacenterServer,
  endpointError,
  hasLostStore,
  type ServerCluster,
  type StalenessReporter,
  status,
} from '#endpoints'
import { isServerMemberEvent, type LocalServerRpcClient, parseServerMember } from '#federation'
import type { GossipPool, Member } from '#gossip'
import { netError } from '#net'
import type { State } from '#state'
import type { StoreMember, StoreMembership } from '#store'
import type { AutopilotSettings } from '../config/runtime.ts'
import type { Leadership } from '../core/leadership.ts'
import { CONSUL_SERVICE_NAME } from './member-registration.ts'

/** A server that does not return its stats in this time counts as unresponsive. */
const STATS_TIMEOUT_MS = 1_000
const CALL_TIMEOUT_MS = 5_000
/** How long an RPC waits for a leader to be elected. */
const LEADER_WAIT_MS = 7_000
const LEADER_POLL_MS = 100
/** Dial errors caused by a certificate mismatch. */
const CERTIFICATE_ERRORS = ['DIAL_UNKNOWN_CA', 'DIAL_REJECTED', 'DIAL_NAME_MISMATCH', 'DIAL_EXPIRED'] as const

export interface DatacenterServersDependencies {
  readonly lan: GossipPool
  readonly wan: GossipPool | undefined
  readonly leadership: Leadership
  readonly members: StoreMembership
  readonly calls: LocalServerRpcClient
  readonly state: State
  readonly freshness: StalenessReporter
  /** Returns null while this server serves no proxies. */
  readonly proxyLoad: () => ProxyLoad | null
  readonly leafExpiry: () => LeafExpiry
  readonly problems: () => readonly ServerProblem[]
  readonly clock: Clock
  readonly log: Logger
}

export class DatacenterServers implements ServerCluster {
  /** The autopilot configuration that applies until an operator sets one through the API. */
  readonly autopilotDefaults: AutopilotConfig
  readonly #nodeId: string
  readonly #dependencies: DatacenterServersDependencies
  /** Maps a node ID to the server's status and the time when that status was first seen. */
  readonly #seen = new Map<string, { status: string; sinceWallMs: number }>()
  readonly #cancel: () => void

  constructor(nodeId: string, autopilot: AutopilotSettings, dependencies: DatacenterServersDependencies) {
    this.#nodeId = nodeId
    this.autopilotDefaults = AutopilotConfig.of({
      CleanupDeadServers: autopilot.cleanupDeadServers,
      LastContactThreshold: autopilot.lastContactThresholdMs * NS_PER_MS,
      MaxTrailingLogs: autopilot.maxTrailingLogs,
      MinQuorum: autopilot.minQuorum,
      ServerStabilizationTime: autopilot.serverStabilizationTimeMs * NS_PER_MS,
    })
    this.#dependencies = dependencies
    this.#cancel = dependencies.lan.on((event) => {
      if (!isServerMemberEvent(event)) return
      this.#trackStatuses()
      if (event.type === 'member-join') void this.#checkCertificates(event.members)
    })
    this.#trackStatuses()
  }

  stop(): void {
    this.#cancel()
  }

  get leading(): boolean {
    return this.#dependencies.leadership.leading
  }

  async list(): Promise<readonly DatacenterServer[]> {
    const { leadership } = this.#dependencies
    const [stored, leader] = await Promise.all([this.#members(), leadership.refreshLeader()])
    const known = this.now(leader?.nodeId)
    if (stored === undefined) return known
    const voters = new Set(stored.flatMap(({ name, voter }) => (voter ? name : [])))
    const servers = known.map((server) => ({ ...server, voter: voters.has(server.name) }))
    return [...servers, ...this.#etcdMembersMissingFromGossip(stored, known)].sort((one, other) =>
      one.name < other.name ? -1 : 1,
    )
  }

  isOwn({ id }: DatacenterServer): boolean {
    return id === this.#nodeId
  }

  /**
   * Returns the servers that are etcd members but are missing from the LAN pool. These servers still count towards
   * quorum. Their details come from the catalog, if available.
   */
  #etcdMembersMissingFromGossip(
    stored: readonly StoreMember[],
    known: readonly DatacenterServer[],
  ): readonly DatacenterServer[] {
    const { state, clock } = this.#dependencies
    const missing = stored.filter(({ name }) => name !== '' && known.every((server) => server.name !== name))
    return state.read((tx) =>
      missing.map(({ name, voter }) => {
        const node = tx.nodes.get(name)
        const port = tx.services.get(name, CONSUL_SERVICE_NAME)?.Port
        return {
          id: node?.ID || name,
          name,
          address: node && port ? formatHostPort(node.Address, port) : '',
          status: 'none' as const,
          version: '',
          leader: false,
          voter,
          meta: {},
          sinceWallMs: clock.wallMs(),
        }
      }),
    ).value
  }

  /**
   * Returns the store's members, or undefined if the store is unavailable. In that case every server is reported as a
   * voter.
   */
  async #members(): Promise<readonly StoreMember[] | undefined> {
    const { members, log } = this.#dependencies
    try {
      return await members.list()
    } catch (error) {
      log.debug('failed to list store members', { error: errorMessageOf(error) })
      return undefined
    }
  }

  /**
   * Returns the servers according to the LAN pool, without any RPC.
   *
   * @param leaderId - defaults to the last known leader
   */
  now(leaderId = this.#dependencies.leadership.leader?.nodeId): readonly DatacenterServer[] {
    const { lan } = this.#dependencies
    return lan.members().flatMap((member) => {
      const server = member.status === 'left' || member.status === 'none' ? undefined : parseServerMember(member)
      if (!server) return []
      return {
        id: server.nodeId,
        name: server.node,
        address: formatHostPort(server.address, server.rpcPort),
        status: server.status,
        version: server.build,
        leader: server.nodeId === leaderId,
        voter: true,
        meta: { 'consul-network-segment': '', 'consul-version': server.build },
        sinceWallMs: this.#seen.get(server.nodeId)?.sinceWallMs ?? this.#dependencies.clock.wallMs(),
      }
    })
  }

  ownStats(): RaftStats {
    const { freshness, state, proxyLoad, leafExpiry, problems } = this.#dependencies
    const LastContact = formatDuration(Math.round(freshness.lastContactMs()) * NS_PER_MS)
    return RaftStats.of({
      LastContact,
      LastTerm: 1,
      LastIndex: state.index,
      ProxyLoad: proxyLoad(),
      LeafExpiry: leafExpiry(),
      Problems: problems(),
    })
  }

  async stats(server: DatacenterServer): Promise<RaftStats | undefined> {
    if (this.isOwn(server)) return this.ownStats()
    const { calls, log } = this.#dependencies
    try {
      const body = encode(EmptyReadRequest, EmptyReadRequest.of())
      const { address, name: node } = server
      return decode(
        RaftStats,
        await calls.call({ address, node, method: status.raftStats.name, body, timeoutMs: STATS_TIMEOUT_MS }),
      )
    } catch (error) {
      log.debug('failed to get stats from a server', { node: server.name, error: errorMessageOf(error) })
      return undefined
    }
  }

  call({ address, name: node }: DatacenterServer, method: string, body: Buffer): Promise<Buffer> {
    return this.#dependencies.calls.call({ address, node, method, body, timeoutMs: CALL_TIMEOUT_MS })
  }

  async callLeader(
    method: string,
    body: Buffer,
    options: { timeoutMs: number; signal?: AbortSignal },
  ): Promise<Buffer> {
    const { clock, leadership, calls, freshness } = this.#dependencies
    // Only the store knows the leader, and a status request must not wait for it.
    if (hasLostStore(freshness)) throw endpointError('NO_CLUSTER_LEADER', {})
    const startedMs = clock.nowMs()
    for (;;) {
      const leader = await leadership.refreshLeader()
      if (leader && leader.nodeId !== this.#nodeId) {
        return calls.call({ address: leader.address, node: leader.name, method, body, ...options })
      }
      if (clock.nowMs() - startedMs >= LEADER_WAIT_MS) throw endpointError('NO_CLUSTER_LEADER', {})
      await sleep(clock, LEADER_POLL_MS, options.signal)
    }
  }

  /**
   * Removes a server from etcd and then from the gossip pools. A server that was removed only from the pools would
   * still count towards etcd quorum.
   */
  async remove(server: DatacenterServer): Promise<void> {
    const { members, lan, wan } = this.#dependencies
    await members.remove(server.name)
    if (lan.member(server.name)) await lan.forceLeave(server.name)
    const dc = lan.member(lan.localName)?.tags.dc
    await wan?.forceLeave(`${server.name}.${dc}`).catch(() => undefined)
  }

  standDown(holdOffMs: number): Promise<void> {
    return this.#dependencies.leadership.stepDown(holdOffMs)
  }

  /** Pings newly joined servers, and logs those that are unreachable because of a certificate mismatch. */
  async #checkCertificates(members: readonly Member[]): Promise<void> {
    const { log } = this.#dependencies
    for (const member of members) {
      const server = this.now().find(({ id, name }) => name === member.name && id !== this.#nodeId)
      if (!server) continue
      try {
        await this.call(server, status.ping.name, encode(EmptyReadRequest, EmptyReadRequest.of()))
      } catch (error) {
        if (!netError.is(error, ...CERTIFICATE_ERRORS)) continue
        log.error(
          'cannot connect to a server in this datacenter: its certificate is from another CA or is not a server certificate',
          {
            node: server.name,
            address: server.address,
            code: error.code,
            error: error.message,
            remedy: 'give all servers of a datacenter certificates from the same CA (tls.internal_rpc)',
          },
        )
      }
    }
  }

  #trackStatuses(): void {
    const now = this.#dependencies.clock.wallMs()
    const ids = new Set<string>()
    for (const member of this.#dependencies.lan.members()) {
      const id = parseServerMember(member)?.nodeId
      if (id === undefined) continue
      ids.add(id)
      if (this.#seen.get(id)?.status !== member.status) this.#seen.set(id, { status: member.status, sinceWallMs: now })
    }
    for (const id of this.#seen.keys()) if (!ids.has(id)) this.#seen.delete(id)
  }
}

/**
 * A server's core: the components that other servers interact with. agent.ts builds the user-facing layer (HTTP, DNS,
 * local services) on top of the core.
 */

import { errorMessageOf, type Logger } from '#base'
import type { CADriver } from '#ca'
import { hasLostStore, type RpcEndpoints, type StalenessReporter, withPrimaryDatacenterGetter } from '#endpoints'
import {
  Federation,
  type FederationProblem,
  findTokenProblems,
  overrideStoredReplicationToken,
  setUpTokenRotation,
} from '#federation'
import type { Gossip, GossipPool } from '#gossip'
import type { ServerPort } from '#net'
import { PeeringAcceptor } from '#peering'
import type { State } from '#state'
import { NOOP_STORE_MEMBERSHIP, type StoreEngine } from '#store'
import type { TrafficStore } from '#traffic'
import { startAgentGauges } from '../agent-gauges.ts'
import { AgentTokens } from '../agent-tokens.ts'
import { CertificateMonitor } from '../certificates.ts'
import { followCloudGateways, withCloudJoin } from '../cloud-join/cloud-join.ts'
import type { ComponentStack } from '../component-stack.ts'
import { parseMeshGatewayAddress } from '../gateway-addresses.ts'
import { LeafRunway } from '../leaf-runway.ts'
import { serverTlsCertificates } from '../loaded-certificates.ts'
import { DatacenterServers } from '../members/datacenter-servers.ts'
import { PeerProblems } from '../members/peer-problems.ts'
import { ProxyHandover } from '../proxy-handover.ts'
import { makeRecoveryToken } from '../recovery-token.ts'
import type { StoreHandle } from '../store/options.ts'
import { SpaceMonitor } from '../store/space-monitor.ts'
import { ConsulServerGuard } from '../takeover/consul-guard.ts'
import { createTakeoverSite } from '../takeover/takeover-site.ts'
import { UsageGauges } from '../usage-gauges.ts'
import { NEW_LEADER_EVENT } from '../user-events.ts'
import { createBackupSchedule } from './backups.ts'
import { ControllerMonitor } from './controller-monitor.ts'
import { openDatacenterState } from './data.ts'
import { createServerRpcEndpoints } from './endpoints.ts'
import { createInvitationService } from './invitations.ts'
import { registerLeaderTasks } from './leader-tasks.ts'
import { Leadership } from './leadership.ts'
import { createMeshCa, meshCaProblems, vaultProblems } from './mesh-ca.ts'
import type { ServerNetwork } from './network.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'
import { ProxyInventory } from './proxy-inventory.ts'
import { StoreStanding } from './store-standing.ts'
import { startTrafficStore } from './traffic.ts'

export interface ServerCore {
  readonly engine: StoreEngine
  readonly store: StoreHandle
  /** Aborted, with the reason, if this server must shut down. */
  readonly mustStop: AbortSignal
  readonly state: State
  readonly gossip: Gossip
  readonly serverPort: ServerPort
  readonly grpc: ServerNetwork['grpc']
  readonly federation: Federation
  readonly peering: PeeringAcceptor
  readonly primary: ServerCoreOptions['primary']
  readonly endpoints: RpcEndpoints
  /** Undefined if the service mesh (`connect`) is disabled. */
  readonly ca: CADriver | undefined
  readonly tokens: AgentTokens
  readonly leadership: Leadership
  readonly servers: DatacenterServers
  readonly freshness: StalenessReporter
  readonly standing: StoreStanding
  readonly handover: ProxyHandover
  readonly proxies: ProxyInventory
  /** Undefined if traffic collection is disabled. */
  readonly traffic: TrafficStore | undefined
  readonly certificates: CertificateMonitor
  readonly runway: LeafRunway
  /** The advertised RPC address, as "ip:port". */
  readonly rpcAddress: string
  /**
   * Starts serving RPCs from other servers. Until this is called, a failed start can still roll back everything that
   * startup created.
   */
  open(): void
}

/** What a server starts before it loads its core. */
export interface ServerFoundation {
  /** Undefined for the managed etcd, which needs gossip. */
  readonly ownStore: StoreHandle | undefined
  readonly network: ServerNetwork
}

/**
 * Starts the managed etcd, the state and the components that use them. Resolves once this server is the leader or
 * knows the leader.
 *
 * @param started - collects the running components, even if the start fails
 * @throws HanseError from the component that failed to start
 */
export async function startServerCore(
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  { ownStore, network }: ServerFoundation,
  started: ComponentStack,
): Promise<ServerCore> {
  const { config, nodeId, primary } = options
  const { logSink, metrics, clock, random } = dependencies
  const { datacenter, domain, nodeName, acl } = config
  const { start, retry, intervalMs, maxAttempts } = config.joinWan
  const log = logSink.logger('agent.server')

  // Start the infrastructure that the components below depend on.
  const tokens = new AgentTokens(
    { dataDir: options.dataDir, persist: acl.enableTokenPersistence, configured: acl.tokens },
    log.named('acl'),
  )
  const { gossip, rpcAddress, calls } = network
  const { store, state, mustStop } = await openDatacenterState(options, dependencies, { ...network, ownStore }, started)
  // Write the recovery token only after the store is open. A second server on the same data directory fails to open the
  // store, and so cannot overwrite the first server's token.
  const recoveryToken = acl.enabled ? makeRecoveryToken(options.dataDir, random, log.named('acl')) : ''
  const { engine, members = NOOP_STORE_MEMBERSHIP } = store
  await started.add(primary, (following) => following.stop()).watchStore(state)

  // Construct and wire all components before starting any of them.
  const consulGuard = new ConsulServerGuard(datacenter, { gossip, calls, state, clock, log, metrics })
  const tls = serverTlsCertificates(options, store)
  const certificates = new CertificateMonitor(datacenter, { state, tls, clock, log, metrics })
  const space = new SpaceMonitor(config, { engine, clock, log, metrics })
  const controllers = new ControllerMonitor({ state, clock, random, metrics })
  const federation = new Federation(
    withPrimaryDatacenterGetter(config, {
      datacenter,
      domain,
      nodeName,
      acls: acl.enabled,
      join: {
        start,
        retry,
        intervalMs,
        maxAttempts,
        resolving: (wan: Pick<GossipPool, 'join'>, signal: AbortSignal) =>
          withCloudJoin(wan, config.cloudJoin.wan, log, signal),
      },
    }),
    {
      ...dependencies,
      ...network,
      ...gossip,
      wan: gossip.wan,
      state,
      certificates: () => certificates.list(),
      runway: () => runway.measure(),
      refreshServerProblems: (): Promise<void> => peers.refresh(),
      serverProblems: (): readonly FederationProblem[] => [
        ...standing.ownProblems(),
        ...(backups?.problems() ?? []),
        ...space.problems(),
        ...controllers.problems(),
        ...peers.problems(),
        ...consulGuard.problems(),
        ...meshCaProblems(ca, clock.wallMs()),
        ...(proxies.monitor?.problems() ?? []),
        ...proxies.states.problems(),
        ...findTokenProblems(federation.trust),
        ...invitations.problems(),
      ],
      log: logSink.logger('agent.federation'),
    },
  )
  setUpTokenRotation(federation.trust)
  const invitations = createInvitationService(options, federation, network)
  const announce = () => announceLeader(gossip, nodeName, log)
  const leadership = new Leadership(
    { address: rpcAddress, nodeId, name: nodeName },
    { engine, leaseMs: config.performance.election.leaderLeaseMs, clock, random, log, metrics, announce },
  )
  const freshness: StalenessReporter = {
    // The lease can outlast the contact with the store.
    knownLeader: () => leadership.leader !== undefined && !hasLostStore(freshness),
    lastContactMs: () => engine.staleMs(),
  }
  const servers = new DatacenterServers(nodeId, config.autopilot, {
    ...gossip,
    wan: gossip.wan,
    leadership,
    members,
    calls,
    state,
    freshness,
    leafExpiry: () => runway.own(),
    problems: () => peers.own(),
    proxyLoad: () => proxies.monitor?.load() ?? null,
    clock,
    log,
  })
  const standing = new StoreStanding(nodeName, { servers, state, freshness, clock, log, metrics })
  const handover = new ProxyHandover(nodeName, { standing, clock, metrics })
  const vault = { problems: () => vaultProblems(ca, clock.wallMs()) }
  const peers: PeerProblems = new PeerProblems(config, { servers, certificates, space, controllers, vault, clock })
  const runway: LeafRunway = new LeafRunway({ servers, lan: gossip.lan, clock, metrics })
  started.add(runway.start(), (timer) => timer.cancel())
  started.add(servers, (watch) => watch.stop())
  const ca = config.connect.enabled ? createMeshCa(options, dependencies, { state, tokens, federation }) : undefined
  const proxies: ProxyInventory = new ProxyInventory(config, {
    state,
    lan: gossip.lan,
    servers,
    freshness,
    clock,
    metrics,
  })
  const traffic = startTrafficStore(options, dependencies, started)
  const parts = { tokens, recoveryToken, gossip, state, federation, leadership, servers, freshness, proxies, ca }
  const takeover = createTakeoverSite(options, dependencies, network, tokens)
  const endpoints = createServerRpcEndpoints(options, dependencies, {
    ...parts,
    standing,
    traffic,
    takeover,
    controllers,
  })
  federation.connect(endpoints)
  const backups = createBackupSchedule(options, dependencies, { state, endpoints, leadership, gossip })

  // Start the components. Shutdown runs in reverse order, so register the RPC drain last. At shutdown, clients then
  // move to other servers while all components still work.
  tokens.onSet((kind) => {
    if (kind !== 'replication') return
    federation.retryReplication()
    void overrideStoredReplicationToken(federation.trust, tokens.get(kind))
  })
  started.add(consulGuard, (guard) => guard.stop()).start()
  started.add(federation, (running) => running.stop()).start()
  federation.usePrimaryGateways(primary.gateways.map(parseMeshGatewayAddress))
  primary.onChange((hasNewName) => {
    if (hasNewName) {
      leadership.restartTasks()
      federation.followNewPrimary()
    }
    federation.usePrimaryGateways(primary.gateways.map(parseMeshGatewayAddress))
  })
  const cloudGateways = {
    // A promotion changes the primary while the server runs.
    isNeeded: () => config.connect.enableMeshGatewayWanFederation && primary.primaryDatacenter !== config.datacenter,
    onFound: (found: readonly string[]) => primary.useCloudGateways(found),
  }
  started.add(followCloudGateways(config.cloudJoin.gateways, cloudGateways, { ...dependencies, log }), (stop) => stop())
  if (ca) await started.add(ca, (running) => running.stop()).start()
  started.add(certificates, (running) => running.stop()).start()
  started.add(space, (running) => running.stop()).start()
  started.add(peers.start(), (timer) => timer.cancel())
  started.add(startAgentGauges(gossip.lan, dependencies), (stop) => stop())
  const usage = new UsageGauges(datacenter, { state, lan: gossip.lan, proxies, clock, metrics })
  started.add(usage, (running) => running.stop()).start()
  started.add(proxies.states, (running) => running.stop()).start()
  const refusingPeers = () => [...proxies.refusingPeers()]
  const streams = { state, clock, random, metrics, refusingPeers, log: logSink.logger('agent.peering') }
  const peering = new PeeringAcceptor(streams)
  await registerLeaderTasks(leadership, options, dependencies, {
    ...parts,
    peering,
    streams,
    members,
    announce,
    controllers,
  })
  await started.add(leadership, (running) => running.stop()).start()
  if (backups) started.add(backups, (running) => running.stop()).start()
  if (engine.kind === 'etcd') started.add(standing.start(endpoints.waiterSlots), (stop) => stop())
  started.add(network, (open) => open.drain())
  const open = () => network.open({ endpoints, state, invitations, standing, peering })
  return {
    ...parts,
    standing,
    peering,
    handover,
    traffic,
    primary,
    certificates,
    runway,
    engine,
    store,
    mustStop: AbortSignal.any([mustStop, consulGuard.signal]),
    serverPort: network.serverPort,
    grpc: network.grpc,
    endpoints,
    rpcAddress,
    open,
  }
}

/** Announces the new leader to the LAN pool with a user event, as Consul does. */
function announceLeader(gossip: Gossip, nodeName: string, log: Logger): void {
  void gossip.lan.userEvent(NEW_LEADER_EVENT, Buffer.from(nodeName), false).catch((error: unknown) => {
    log.debug('failed to announce the new leader to the LAN pool', { error: errorMessageOf(error) })
  })
}

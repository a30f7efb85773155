/**
 * A server's networking: the RPC port, gossip, and connections to the datacenter's other servers.
 *
 * The RPC and gRPC ports are bound before gossip starts, because gossip advertises the port numbers.
 */
import { totalmem } from 'node:os'
import { cgroupLimits, environment, formatHostPort } from '#base'
import { type RpcEndpoints, withPrimaryDatacenterGetter } from '#endpoints'
import {
  createWanLink,
  type InvitationService,
  LocalServerRpcClient,
  type WanLink,
  WanTlsIdentityProvider,
} from '#federation'
import type { Gossip } from '#gossip'
import { GrpcListeners, type ServerPort, type SniService, warnOfUnusableProxy } from '#net'
import type { State } from '#state'
import { deriveStreamLimits, type StreamLimits } from '#xds'
import type { ComponentStack } from '../component-stack.ts'
import { InFlightRpcTracker } from '../drain.ts'
import { parseMeshGatewayAddress } from '../gateway-addresses.ts'
import { type GrpcAddresses, openGrpcPorts } from '../listeners.ts'
import { joinLan } from '../members/lan-join.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'
import { startGossipPools } from './pools.ts'
import { listenOnServerPort, ServerPortHandlers } from './port.ts'
import type { StoreStanding } from './store-standing.ts'

export interface ServerNetwork {
  readonly serverPort: ServerPort
  /** The advertised RPC address, as "ip:port". */
  readonly rpcAddress: string
  /** The gRPC ports, which are bound but not serving yet. */
  readonly grpc: { readonly ports: GrpcListeners; readonly addresses: GrpcAddresses; readonly limits: StreamLimits }
  readonly gossip: Gossip
  /** The transport to other datacenters. */
  readonly link: WanLink
  readonly wanIdentity: WanTlsIdentityProvider
  /** RPC client for the datacenter's other servers. */
  readonly calls: LocalServerRpcClient
  /** Resolves when every LAN join address has been tried once. */
  readonly joined: Promise<void>
  /** Starts serving RPCs. Until this is called, RPCs are rejected without being processed, and clients retry. */
  open(parts: {
    readonly endpoints: RpcEndpoints
    readonly state: State
    readonly invitations: InvitationService
    readonly standing: StoreStanding
    readonly peering: SniService
  }): void
  /** Tells clients to use another server, and completes the in-flight RPCs. */
  drain(): Promise<void>
}

/** Binds the server port, starts gossip and joins the LAN pool. @throws LISTEN_FAILED, GOSSIP_ codes */
export async function startServerNetwork(
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  started: ComponentStack,
): Promise<ServerNetwork> {
  const { config, identity, tls } = options
  const { logSink, metrics, clock, random } = dependencies
  const { datacenter, domain } = config
  const primaryGateways = config.primaryGateways.map(parseMeshGatewayAddress)
  const log = logSink.logger('agent.server.wan')
  if (config.federation.outboundOnly) warnOfUnusableProxy(environment(), log)
  const expectsInvitation = config.federation.invitationFile !== ''
  const wanIdentity = new WanTlsIdentityProvider({ datacenter, domain, expectsInvitation, local: identity, clock, log })
  const direct = {
    tls: () => tls().internalRpc,
    isConfigured: expectsInvitation || config.federation.serverCa.certFile !== '',
  }
  const route = config.connect.enableMeshGatewayWanFederation
    ? { outboundOnly: config.federation.outboundOnly }
    : { direct }
  const link = createWanLink(withPrimaryDatacenterGetter(config, { datacenter, domain, primaryGateways, ...route }), {
    identity: () => wanIdentity.current(),
    admit: (socket, own, dialed) => wanIdentity.admit(socket, own, dialed),
    clock,
    random,
    log,
    metrics,
  })
  const answering = new ServerPortHandlers(link)
  answering.connect({ wanIdentity })
  const drain = new InFlightRpcTracker()
  const serverPort = started.add(await listenOnServerPort(options, dependencies, answering, drain), (port) =>
    port.close(),
  )
  const { port } = serverPort.address

  const grpcLog = logSink.logger('agent.grpc')
  const memoryBytes = Math.min(totalmem(), cgroupLimits().memoryBytes)
  const limits = deriveStreamLimits(config.limits.xdsMaxStreams, memoryBytes)
  const grpcPorts = started.add(
    new GrpcListeners({
      limits,
      connectionsPerClient: config.limits.httpMaxConnsPerClient,
      handshakeTimeoutMs: config.limits.httpsHandshakeTimeoutMs,
      clock,
      log: grpcLog,
      metrics,
    }),
    (ports) => ports.close(),
  )
  const grpc = { ports: grpcPorts, limits, addresses: await openGrpcPorts(config, grpcPorts, grpcLog) }

  const gossip = started.add(
    await startGossipPools(options, dependencies, { rpc: port, ...grpc.addresses }, link),
    (pools) => pools.shutdown(),
  )
  answering.connect({ gossip, grpcPorts })
  const joinDependencies = { clock, random, metrics, log: logSink.logger('agent') }
  const join = started.add(joinLan(gossip.lan, config, joinDependencies), (joining) => joining.stop())

  const verifyName = () => tls().internalRpc.verifyServerHostname
  const calls = new LocalServerRpcClient({ datacenter, domain, verifyName }, { identity, clock, metrics })
  started.add(calls, (connections) => connections.close())
  return {
    serverPort,
    rpcAddress: formatHostPort(config.advertiseAddress, port),
    grpc,
    gossip,
    link,
    wanIdentity,
    calls,
    joined: join.tried,
    open: (parts) => answering.connect(parts),
    drain: () => drain.run(serverPort, clock),
  }
}

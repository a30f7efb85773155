/**
 * The server RPC port, and the handler for each protocol that is multiplexed on it.
 */
import type { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { PerTickTaskLimiter } from '#base'
import {
  autoEncrypt,
  GRPC_TRUST_BUNDLES_PATH,
  type RpcEndpoints,
  serveSnapshot,
  serveSubscription,
  TrustBundleHandler,
} from '#endpoints'
import {
  datacenterOfCertificate,
  datacenterOfClientCertificate,
  type InvitationService,
  isServerCertificate,
  MAX_REDEEM_REQUEST_BYTES,
  REDEEM_INVITATION_RPC_METHOD,
  TRUST_SUMMARY_RPC_METHOD,
  type WanLink,
  type WanTlsIdentityProvider,
} from '#federation'
import type { Gossip } from '#gossip'
import {
  type ConnectionInfo,
  FailureLog,
  type GrpcCall,
  type GrpcListeners,
  RateLimitedLog,
  RELAYED_METHODS,
  RequestMemoryBudget,
  receivePackets,
  ServerPort,
  type SniService,
  STREAMED_RELAYED_METHODS,
  serveGrpc,
  serveRpcStream,
  UnknownMethodError,
  type WanTls,
} from '#net'
import type { State } from '#state'
import type { InFlightRpcTracker } from '../drain.ts'
import { clientAgentTlsVerification } from './client-agents.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'
import type { StoreStanding } from './store-standing.ts'

/** Maximum RPCs started per event-loop tick, across all clients. */
const MAX_CALLS_PER_TICK = 16

/** Restricts a connection to some RPC methods and a maximum body size. */
interface CallLimits {
  readonly methods: readonly string[]
  readonly maxBodyBytes: number
  readonly maxCalls?: number
}

/** The only RPC that a client agent may call before it has a certificate. */
const UNCERTIFIED_AGENT_CALL_LIMITS: CallLimits = { methods: [autoEncrypt.sign.name], maxBodyBytes: 64 * 1024 }
/** The only RPCs that a datacenter may call without a valid certificate. */
const JOINING_CALL_LIMITS: CallLimits = {
  methods: [REDEEM_INVITATION_RPC_METHOD, TRUST_SUMMARY_RPC_METHOD],
  maxBodyBytes: MAX_REDEEM_REQUEST_BYTES,
  maxCalls: 1,
}

/**
 * The components that handle traffic on the port. They are attached after the port is bound: first gossip, which
 * advertises the port number, and then the endpoints.
 */
export class ServerPortHandlers {
  gossip: Gossip | undefined
  endpoints: RpcEndpoints | undefined
  state: State | undefined
  grpcPorts: GrpcListeners | undefined
  wanIdentity: WanTlsIdentityProvider | undefined
  invitations: InvitationService | undefined
  standing: StoreStanding | undefined
  peering: SniService | undefined
  readonly link: WanLink

  constructor(link: WanLink) {
    this.link = link
  }

  /** Attaches components that are ready to serve. */
  connect(ready: Partial<ServerPortHandlers>): void {
    Object.assign(this, ready)
  }
}

/**
 * Whether a certificate can prove that a connection comes from a server. This is the case only if TLS is enabled and
 * servers verify each other's host names.
 */
function certificatesIdentifyServers({ config, identity, tls }: ServerCoreOptions): boolean {
  if ((identity()?.caPem ?? '').trim() === '') return false
  return config.connect.enableMeshGatewayWanFederation || tls().internalRpc.verifyServerHostname
}

/**
 * Binds the server port. Until the handlers are attached, RPCs are rejected without being processed and other
 * connections are closed.
 */
export async function listenOnServerPort(
  options: ServerCoreOptions,
  { logSink, metrics, clock }: ServerCoreDependencies,
  parts: ServerPortHandlers,
  drain: InFlightRpcTracker,
): Promise<ServerPort> {
  const { config, identity, tls } = options
  const log = logSink.logger('agent.server.rpc')
  const limitedLog = new RateLimitedLog(log, clock)
  const failures = new FailureLog(log, clock)
  const memory = new RequestMemoryBudget({ metrics })
  const { gate, direct, activation } = parts.link
  const turns = new PerTickTaskLimiter(MAX_CALLS_PER_TICK)
  const serveCalls = (stream: Duplex, info: ConnectionInfo, only?: CallLimits): void => {
    const { endpoints } = parts
    if (!endpoints) {
      stream.destroy()
      return
    }
    const isServerOf = (datacenter: string | undefined) =>
      !info.clientAgent &&
      (!certificatesIdentifyServers(options) || isServerCertificate(info.peerNames, config.domain, datacenter))
    const callerDatacenter = info.clientAgent ? undefined : datacenterOfCertificate(info.peerNames, config.domain)
    const { maxBodyBytes, maxCalls = Number.POSITIVE_INFINITY } = only ?? {}
    const admit = () => parts.standing?.admitCall(info)
    let calls = 0
    serveRpcStream(
      stream,
      async ({ method, body, signal, remote: { address: remote } }) => {
        if (only && (!only.methods.includes(method) || ++calls > maxCalls))
          throw new UnknownMethodError(method, 'service')
        const answer = async () => {
          await turns.wait(info.client)
          return endpoints.handle(method, body, {
            signal,
            remote,
            client: info.client,
            isServerOf,
            callerDatacenter,
            admit,
          })
        }
        return drain.count(answer(), endpoints.isWrite(method))
      },
      { remote: info.remote, log: limitedLog, memory, ...(maxBodyBytes && { maxBodyBytes }) },
    )
  }
  const datacenterOf = ({ peerNames }: ConnectionInfo) => datacenterOfCertificate(peerNames, config.domain)
  // Drop WAN gossip from mesh gateways until the store is open. Before then, this server cannot check whether the
  // sender's datacenter was evicted from the federation. Without gateways, the WAN pool itself waits.
  const wanGossip = () => (gate.isInformed || direct ? parts.gossip : undefined)
  const wan: WanTls = {
    identity: () => parts.wanIdentity?.current(),
    admit: (socket, own) => (parts.wanIdentity ? parts.wanIdentity.admit(socket, own) : 'the server is starting'),
    // Without gateways, other datacenters also connect with a protocol byte. `refusal` checks their names.
    isLocalName: (name) => direct !== undefined || (parts.wanIdentity?.isLocalName(name) ?? false),
    joinIdentity: () => parts.invitations?.joinIdentity(),
    serveJoin: (stream, info) => serveCalls(stream, info, JOINING_CALL_LIMITS),
  }
  const refusal = (stream: Duplex, info: ConnectionInfo): string | undefined => {
    const { peerNames, alpn } = info
    if (direct && !alpn && isServerCertificate(peerNames, config.domain, config.datacenter)) return undefined
    const datacenter = datacenterOf(info) ?? (direct && datacenterOfClientCertificate(peerNames, config.domain))
    if (datacenter === undefined) return undefined
    if (!gate.admit(stream, datacenter)) return 'datacenter is no longer a member'
    // A server of another datacenter passes the same checks in every form of connection, so no form is a way around them.
    const isUnchecked = direct !== undefined && (!alpn || !activation.isActive) && datacenterOf(info) !== undefined
    const own = parts.wanIdentity?.current() ?? identity()
    if (!isUnchecked || !own || !(stream instanceof TLSSocket)) return undefined
    const reason = wan.admit(stream, own)
    if (reason !== undefined)
      limitedLog.warn(reason, 'certificate of another datacenter rejected', { datacenter, reason })
    return reason && 'client certificate not accepted'
  }
  const port = new ServerPort({
    get wan() {
      return activation.isActive ? wan : undefined
    },
    get peering() {
      return parts.peering
    },
    memory,
    host: config.listen.server,
    port: config.ports.server,
    setting: 'ports.server',
    identity,
    verifyIncoming: () => tls().internalRpc.verifyIncoming,
    // Through mesh gateways, and once a federation without them requires TLS, only servers connect with ALPN, so the
    // client certificate must have a server's DNS SAN.
    admits: (names) => (direct !== undefined && !direct.requiresTls) || isServerCertificate(names, config.domain),
    refusal,
    limits: {
      connectionsPerClient: config.limits.rpcMaxConnsPerClient,
      handshakeTimeoutMs: config.limits.rpcHandshakeTimeoutMs,
    },
    clock,
    log,
    metrics,
    accepting: () => parts.endpoints !== undefined && !drain.over,
    clientAgents: clientAgentTlsVerification(
      options,
      () => parts.state,
      (stream, info) => serveCalls(stream, info, UNCERTIFIED_AGENT_CALL_LIMITS),
    ),
    handlers: {
      rpc: (stream, info) => serveCalls(stream, info),
      grpc: (stream, info) => {
        const { endpoints } = parts
        if (!endpoints) {
          stream.destroy()
          return
        }
        const bundles = new TrustBundleHandler(clock)
        // Only this datacenter's client agents relay proxies, whose configs contain private keys.
        const named = datacenterOf(info) ?? datacenterOfClientCertificate(info.peerNames, config.domain)
        const isLocal = info.alpn === undefined && (named ?? config.datacenter) === config.datacenter
        const relay = isLocal ? parts.grpcPorts : undefined
        const serve = (call: GrpcCall) => {
          if (relay && RELAYED_METHODS.has(call.path)) return relay.serveRelayed(call, info.client)
          if (call.path === GRPC_TRUST_BUNDLES_PATH) return bundles.serve(call)
          return serveSubscription(endpoints, call, () => parts.standing?.admitCall(info))
        }
        serveGrpc(stream, serve, {
          remote: info.remote,
          streamed: STREAMED_RELAYED_METHODS,
          clock,
          log,
          failures,
          metrics,
        })
      },
      snapshot: (stream, { peerNames, remote }) => {
        const { endpoints } = parts
        const client = {
          remoteAddress: remote.address,
          callerDatacenter: datacenterOfCertificate(peerNames, config.domain),
        }
        if (endpoints) void serveSnapshot(endpoints.snapshots, stream, log, client)
        else stream.destroy()
      },
      packets: (stream, info) => {
        const sender = datacenterOf(info)
        receivePackets(stream, { clock, onPacket: (packet) => wanGossip()?.receiveWanPacket(packet, sender) })
      },
      gossipStream: (stream, info) => {
        const gossip = wanGossip()
        if (gossip) gossip.acceptWanStream(stream, datacenterOf(info))
        else stream.destroy()
      },
    },
  })
  await port.listen()
  return port
}

/**
 * Serves the requests of built-in proxies: those of this server's HTTP API, and those that client agents relay.
 */
import type { AgentBackend } from '#api'
import { type Clock, errorMessageOf, HanseError } from '#base'
import { decode, encode, RelayedConfigRequest, RelayedReply, type RelayOrigin, TrafficReport } from '#codec'
import { meshError } from '#mesh'
import {
  BUILT_IN_PROXY_METHODS,
  GRPC_STATUS,
  type GrpcCall,
  GrpcError,
  type GrpcHandler,
  TOKEN_METADATA_KEY,
} from '#net'
import type { ProxyConfigOptions, ProxyConfigWatcher, RegisteredProxyRef } from '#proxy-watch'
import { MAX_SAMPLES_PER_REPORT, proxyInstanceKey } from '#traffic'
import { agentError } from './agent-errors.ts'
import type { ServerCore } from './core/server-core.ts'
import { proxyClientKey } from './proxy-handover.ts'

/** The longest wait of a blocking query. */
const MAX_WAIT_MS = 600_000
/** How long a request waits for its agent to sync the proxy. The proxy then asks again. */
const SYNC_WAIT_MS = 5_000

interface Dependencies {
  readonly proxies: ProxyConfigWatcher
  readonly traffic: ServerCore['traffic']
  readonly clock: Clock
}

/** Converts a built-in proxy's query to the watcher's options. */
function toProxyConfigOptions({
  knownHash,
  ...others
}: Parameters<AgentBackend['proxyConfig']>[1]): ProxyConfigOptions {
  return { ...others, isKnown: ({ hash }) => hash === knownHash, isFirst: knownHash === '' }
}

/** See `AgentBackend.proxyConfig()`. */
export async function serveProxyConfig(
  { proxies, handover }: Pick<Dependencies, 'proxies'> & Pick<ServerCore, 'handover'>,
  ...[name, query]: Parameters<AgentBackend['proxyConfig']>
): ReturnType<AgentBackend['proxyConfig']> {
  const [moved, done] = [new AbortController(), new AbortController()]
  const signal = AbortSignal.any([query.signal, moved.signal])
  try {
    await handover.admit({
      client: () => proxyClientKey(query.remoteAddress ?? '', query.token, JSON.stringify(name)),
      // A built-in proxy sends no hash after a failure, although it still has its config.
      inspect: async () => ({ isLocal: 'id' in name && name.node === undefined, hasConfig: true }),
      end: (reason) => moved.abort(reason),
      signal: AbortSignal.any([query.signal, done.signal]),
    })
    return await proxies.get(name, toProxyConfigOptions({ ...query, signal }))
  } catch (error) {
    throw moved.signal.aborted ? moved.signal.reason : error
  } finally {
    done.abort()
  }
}

/** See `AgentBackend.trafficRecorder()`. */
export async function trafficRecorderOf(
  { proxies, traffic }: Omit<Dependencies, 'clock'>,
  name: RegisteredProxyRef,
  token: string,
): ReturnType<AgentBackend['trafficRecorder']> {
  const { node, service } = await proxies.authorizedSidecar(name, token)
  const reporter = { service: service.Proxy.DestinationServiceName, proxy: proxyInstanceKey(node.Node, service.ID) }
  if (!traffic) return undefined
  return ({ Samples, Limits }) => {
    traffic.report(reporter, Samples ?? [])
    traffic.reachedLimits.report(reporter.service, service.Kind, Limits ?? [])
  }
}

/** Returns the handlers of the relayed requests, by gRPC method. */
export function relayedBuiltInProxyHandlers(dependencies: Dependencies): ReadonlyMap<string, GrpcHandler> {
  return new Map([
    [BUILT_IN_PROXY_METHODS.config, handlerOf((call, origin) => serveConfig(dependencies, call, origin))],
    [
      BUILT_IN_PROXY_METHODS.stopping,
      handlerOf(async (call, origin) => {
        await dependencies.proxies.markStopping(proxyOf(origin), tokenOf(call))
        return {}
      }),
    ],
    [
      BUILT_IN_PROXY_METHODS.authorize,
      handlerOf(async (call, origin) => ({
        CollectsTraffic: (await trafficRecorderOf(dependencies, proxyOf(origin), tokenOf(call))) !== undefined,
      })),
    ],
    [BUILT_IN_PROXY_METHODS.traffic, handlerOf((call, origin) => serveTraffic(dependencies, call, origin))],
  ])
}

const tokenOf = (call: GrpcCall): string => call.metadata(TOKEN_METADATA_KEY)
const proxyOf = ({ ProxyID, Node }: RelayOrigin): RegisteredProxyRef => ({ id: ProxyID, node: Node })

/** Sends a HanseError in the reply, because the proxy acts on its HTTP status. */
function handlerOf(serve: (call: GrpcCall, origin: RelayOrigin) => Promise<Partial<RelayedReply>>): GrpcHandler {
  return async function* (call) {
    if (!call.relay) throw new GrpcError(GRPC_STATUS.unimplemented, 'this method is served only on the server port')
    let reply: Partial<RelayedReply>
    try {
      reply = await serve(call, call.relay.origin)
    } catch (error) {
      if (!(error instanceof HanseError)) throw error
      reply = { Error: { Code: error.code, Status: error.status, Message: errorMessageOf(error) } }
    }
    // A server that shuts down must be replaced, even if it could still respond.
    call.signal.throwIfAborted()
    yield encode(RelayedReply, RelayedReply.of(reply))
  }
}

async function serveConfig({ proxies, clock }: Dependencies, call: GrpcCall, origin: RelayOrigin) {
  const { ID, Node, MeshGateway, Address, Hash, WaitMs, ChecksIssuers, IsTunnelAgent } = decode(
    RelayedConfigRequest,
    call.message,
  )
  const { signal } = call
  const name =
    ID === ''
      ? { meshGateway: MeshGateway, address: Address, isTunnelAgent: IsTunnelAgent }
      : { id: ID, node: Node || origin.Node }
  const isOnAgent = origin.ProxyID !== ''
  if (isOnAgent) {
    const late = new AbortController()
    const timer = clock.after(SYNC_WAIT_MS, () => late.abort())
    await proxies.waitUntilRegistered(proxyOf(origin), AbortSignal.any([signal, late.signal]))
    timer.cancel()
  }
  const options = toProxyConfigOptions({
    token: tokenOf(call),
    signal,
    remoteAddress: call.remote.address,
    knownHash: Hash,
    waitMs: Math.min(Math.max(WaitMs, 0), MAX_WAIT_MS),
    checksIssuers: ChecksIssuers,
  })
  try {
    const { json, hash } = await proxies.get(name, { ...options, admit: call.relay?.accept })
    return { Config: JSON.stringify(json), Hash: hash }
  } catch (error) {
    // The agent still has the registration, so the proxy must not conclude that it was deregistered.
    if (!isOnAgent || !meshError.is(error, 'UNKNOWN_PROXY')) throw error
    throw agentError('PROXY_RELAY_FAILED', { reason: `proxy "${ID}" is not in the catalog yet` }, error)
  }
}

async function serveTraffic(dependencies: Dependencies, call: GrpcCall, origin: RelayOrigin) {
  // Authorize first, so that only a sidecar can make the server read a report.
  const record = await trafficRecorderOf(dependencies, proxyOf(origin), tokenOf(call))
  await call.forEachMessage?.((message) => {
    const report = decode(TrafficReport, message)
    if ((report.Samples?.length ?? 0) > MAX_SAMPLES_PER_REPORT)
      throw new GrpcError(GRPC_STATUS.invalidArgument, `a report may have at most ${MAX_SAMPLES_PER_REPORT} samples`)
    record?.(report)
    return false
  })
  return {}
}

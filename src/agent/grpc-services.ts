/**
 * Wires up the gRPC services that proxies use: xDS, traffic reports and the dataplane services.
 */
import { hash } from 'node:crypto'
import { type Clock, collectSmallHeap, createCgroupMemoryReader, HANSE_VERSION } from '#base'
import { isDefaultIntentionAllow } from '#endpoints'
import { BUILT_IN_PROXY_METHODS, GRPC_STATUS, type GrpcCall, GrpcError, type GrpcHandler } from '#net'
import {
  DELTA_ADS_METHOD_PATH,
  loadXdsHandlers,
  MemoryGuard,
  ProxyLoadMonitor,
  STREAM_ACCESS_LOGS_METHOD_PATH,
  STREAM_METRICS_METHOD_PATH,
  StreamAdmission,
} from '#xds'
import { relayedBuiltInProxyHandlers } from './built-in-proxy-calls.ts'
import type { ComponentStack } from './component-stack.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './core/options.ts'
import type { ServerCore } from './core/server-core.ts'
import type { LocalServiceComponents } from './local-services.ts'
import { ServerCertificateManager } from './server-certificate.ts'
import type { HttpAndDnsServers } from './user-servers.ts'

/** A gRPC method handler. It may return a promise if it needs asynchronous setup, such as renewing a token. */
type Method = GrpcHandler | ((call: GrpcCall) => Promise<ReturnType<GrpcHandler>>)

const CONFIG_PATHS: ReadonlySet<string> = new Set([DELTA_ADS_METHOD_PATH, BUILT_IN_PROXY_METHODS.config])
const REPORT_PATHS: ReadonlySet<string> = new Set([STREAM_METRICS_METHOD_PATH, STREAM_ACCESS_LOGS_METHOD_PATH])

/**
 * Prepares the gRPC services. A request without a token never falls back to the agent's tokens, because such a fallback
 * would let anyone fetch the private keys of mesh services.
 *
 * @returns a function that starts serving
 */
export function startGrpcServices(
  options: ServerCoreOptions,
  { clock, random, logSink, metrics }: ServerCoreDependencies,
  { grpc, endpoints, state, traffic, federation, servers, peering, handover, proxies: inventory }: ServerCore,
  { proxies: proxyConfigs, envoys: proxies, leafs }: LocalServiceComponents,
  { dns }: Pick<HttpAndDnsServers, 'dns'>,
  started: ComponentStack,
): () => void {
  const log = logSink.logger('agent.envoy')
  const memory = memoryGuardOf(options, clock)
  const { accepts } = grpc.ports
  const admission = new StreamAdmission(options.config.nodeName, grpc.limits, {
    clock,
    metrics,
    log,
    memory,
    accepts,
  })
  const load = async (): Promise<ReadonlyMap<string, Method>> => {
    const handlers = await loadXdsHandlers()
    const { createDataplaneHandlers, LoginTokenRenewer, ResourceEncoder, serveDeltaXds } = handlers
    const encoder = loadedOnce(() => ResourceEncoder.load())
    const delta = {
      telemetry: options.config.proxyTelemetry,
      buildId: handlers.readBuildId(),
      proxyConfigs,
      proxies,
      encoder,
      clock,
      metrics,
      admission,
      log,
      reachedLimits: traffic?.reachedLimits,
    }
    const renewal = new LoginTokenRenewer({ endpoints, clock, log: delta.log })
    const methods = new Map<string, Method>([
      ...createDataplaneHandlers({ endpoints, state, dns: (...question) => dns.respond(...question) }),
      [DELTA_ADS_METHOD_PATH, async (call) => serveDeltaXds(delta, await renewal.withValidToken(call))],
    ])
    if (traffic) {
      const { DenialCollector, EnvoyTrafficCollector, createGatewayStatsForwarder, TrafficReportServer } = handlers
      const { nodeName, acl, domain } = options.config
      const onLost = () => {
        metrics.count('hanse.traffic.reports_discarded')
        traffic.markIncomplete()
      }
      const reports = new TrafficReportServer({ nodeName, endpoints, state, renewal, clock, metrics, onLost })
      const onGateway = createGatewayStatsForwarder(
        domain,
        (report) => endpoints.call(federation.trafficOperation, report),
        delta.log,
      )
      const collector = new EnvoyTrafficCollector({
        sink: traffic,
        limits: traffic.reachedLimits,
        limitedCallers: traffic.limitedCallers,
        instances: traffic.instances,
        egress: traffic.egress,
        state,
        clock,
        domain,
        onGateway,
        onCertificates: ({ node, service }, notAfterMs) =>
          proxies.reportCertificates((each) => each.id === service.ID && (each.node || nodeName) === node, notAfterMs),
      })
      const defaultAllow = isDefaultIntentionAllow(acl)
      const denials = new DenialCollector({ sink: traffic, state, clock, metrics, defaultAllow })
      methods.set(STREAM_ACCESS_LOGS_METHOD_PATH, (call) =>
        reports.serve(call, (message, proxy) => denials.collect(message, proxy)),
      )
      methods.set(STREAM_METRICS_METHOD_PATH, (call) =>
        reports.serve(call, (message, proxy) => collector.receive(message, proxy), admission.starts),
      )
    }
    return methods
  }
  const loaded = loadedOnce(load)
  const builtIn = relayedBuiltInProxyHandlers({ proxies: proxyConfigs, traffic, clock })
  // `serve` is deliberately not a generator with `yield*`. A generator would keep each Envoy's last response in memory
  // until the next response.
  const serve = async (call: GrpcCall) => {
    if (CONFIG_PATHS.has(call.path)) await handover.admitCall(call)
    const relayed = builtIn.get(call.path)
    if (relayed) return relayed(call)
    const methods = await loaded()
    const method = methods.get(call.path)
    if (!method) throw new GrpcError(GRPC_STATUS.unimplemented, unknownMethodMessage(call.path, methods))
    if (call.path === STREAM_METRICS_METHOD_PATH) admission.admitReports(call)
    return method(call)
  }
  // Close the gRPC ports first at shutdown, so that proxies move to other servers while all components still work.
  started.add(grpc.ports, (ports) => ports.close())
  const certificate = new ServerCertificateManager(options, {
    leafs,
    clock,
    random,
    metrics,
    log: logSink.logger('agent.grpc'),
  })
  started.add(certificate, (running) => running.stop())
  if (grpc.addresses.grpcTls.length > 0) certificate.start()
  const streamed = new Set([DELTA_ADS_METHOD_PATH, ...REPORT_PATHS])
  const reportCalls = () => grpc.ports.backgroundCalls(STREAM_METRICS_METHOD_PATH)
  const monitor = new ProxyLoadMonitor(loadMonitorOptions(options), {
    admission,
    reportCalls,
    servers,
    clock,
    metrics,
    log,
  })
  started.add(monitor, (running) => running.stop())
  return () => {
    grpc.ports.open({ serve, streamed, background: REPORT_PATHS, peering, tls: () => certificate.currentTls() })
    inventory.monitor = monitor
  }
}

/** Returns undefined if the operator has set the capacity. */
function memoryGuardOf({ config: { limits } }: ServerCoreOptions, clock: Clock): MemoryGuard | undefined {
  if (limits.xdsMaxStreams > 0) return undefined
  return new MemoryGuard({
    clock,
    usage: createCgroupMemoryReader(),
    collect: collectSmallHeap,
  })
}

function loadMonitorOptions({ config: { nodeName, proxyTelemetry, performance } }: ServerCoreOptions) {
  const build = hash('sha256', JSON.stringify([HANSE_VERSION, proxyTelemetry]))
  return { nodeName, build, rebalances: performance.rebalancesProxies }
}

/**
 * Memoizes a lazy module load. A failed load is not memoized, because the failure may be temporary, such as running out
 * of file descriptors.
 */
function loadedOnce<T>(load: () => Promise<T>): () => Promise<T> {
  let loading: Promise<T> | undefined
  return () => {
    loading ??= load().catch((error: unknown) => {
      loading = undefined
      throw error
    })
    return loading
  }
}

/**
 * Returns the error message for an unknown method. It uses the standard gRPC server wording, because clients detect
 * features by this text.
 */
function unknownMethodMessage(path: string, methods: ReadonlyMap<string, unknown>): string {
  const [, service = '', method = ''] = path.split('/')
  const isKnown = [...methods.keys()].some((each) => each.startsWith(`/${service}/`))
  return isKnown ? `unknown method ${method} for service ${service}` : `unknown service ${service}`
}

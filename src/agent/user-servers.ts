/**
 * Creates the user-facing HTTP and DNS servers from the configuration.
 */
import { type AgentBackend, createHttpApi, DnsServer, type HttpServer } from '#api'
import type { Endpoints } from '#endpoints'
import { type AgentTokens, isAgentTokenKind } from './agent-tokens.ts'
import type { ProcessDependencies } from './assembly.ts'
import type { ComponentStack } from './component-stack.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { shouldUseHttpFastPath } from './http-fast-path.ts'
import { type BoundAddresses, dnsSettings, type GrpcAddresses, openHttpAndDnsPorts } from './listeners.ts'
import type { ConfigWithTlsIdentities } from './settings.ts'

/** Creates worker threads for both servers. `close()` is called before the servers close, and `end()` afterwards. */
export type ReaderThreads = (
  http: HttpServer,
  dns: DnsServer,
) => { start(): Promise<unknown>; close(): unknown; end(): unknown }

export interface HttpAndDnsDependencies extends ProcessDependencies {
  readonly endpoints: Endpoints
  readonly tokens: AgentTokens
  readonly adapter: AgentBackend
  readonly grpcAddresses: GrpcAddresses
  readonly readers?: ReaderThreads | undefined
  readonly degraded?: Parameters<typeof createHttpApi>[0]['degraded']
  readonly isOutdated?: () => boolean
}

export interface HttpAndDnsServers {
  readonly http: HttpServer
  readonly dns: DnsServer
  readonly ports: BoundAddresses
  /** Starts serving. Until this is called, the HTTP API rejects all requests, because startup may still fail. */
  open(): void
}

/** Starts both servers and opens their ports. @throws LISTEN_IN_USE, LISTEN_FAILED, SOCKET_FAILED */
export async function startHttpAndDnsServers(
  { config, https: httpsIdentity }: ConfigWithTlsIdentities,
  dependencies: HttpAndDnsDependencies,
  started: ComponentStack,
): Promise<HttpAndDnsServers> {
  let isServing = false
  const isShared = dependencies.readers !== undefined
  const hasFastPath = shouldUseHttpFastPath(config.performance.httpFastPath, dependencies.logSink.logger('agent.http'))
  const http = makeHttpServer(config, dependencies, { isServing: () => isServing, isShared, hasFastPath })
  const dns = makeDnsServer(config, dependencies, isShared)
  const readers = started.add(dependencies.readers?.(http, dns), (running) => running?.end())
  started.add(http, (running) => closeHttpServer(running, dependencies.endpoints))
  started.add(dns, (running) => running.close())
  started.add(readers, (running) => running?.close())
  const opened = await openHttpAndDnsPorts(config, { http, dns, httpsIdentity })
  await readers?.start()
  const ports = { ...opened, ...dependencies.grpcAddresses }
  const open = () => {
    isServing = true
  }
  return { http, dns, ports, open }
}

/** Creates the HTTP API. @param given.isServing - while false, requests are rejected as if there were no leader */
function makeHttpServer(
  config: RuntimeConfig,
  { clock, random, metrics, logSink, endpoints, tokens, adapter: agent, degraded, isOutdated }: HttpAndDnsDependencies,
  given: { readonly isServing: () => boolean; readonly isShared: boolean; readonly hasFastPath: boolean },
): HttpServer {
  const { limits, httpConfig } = config
  return createHttpApi({
    endpoints,
    clock,
    random,
    metrics,
    agent,
    ...given,
    defaultToken: () => tokens.get('default'),
    setAgentToken: (kind, token) => {
      if (isAgentTokenKind(kind)) tokens.set(kind, token)
      return isAgentTokenKind(kind)
    },
    log: logSink.logger('agent.http'),
    domain: config.domain,
    translateWanAddresses: config.translateWanAddresses,
    ui: config.ui,
    txnMaxBytes: limits.txnMaxRequestBytes,
    maxConnectionsPerClient: limits.httpMaxConnsPerClient,
    maxHeaderBytes: httpConfig.maxHeaderBytes,
    handshakeTimeoutMs: limits.httpsHandshakeTimeoutMs,
    responseHeaders: httpConfig.responseHeaders,
    ...(degraded && { degraded }),
    ...(isOutdated && { isOutdated }),
    blockEndpoints: httpConfig.blockEndpoints,
    allowWriteHttpFrom: httpConfig.allowWriteHttpFrom,
  })
}

/** Closes the HTTP API. Pending blocking queries return immediately, so that clients can retry on another server. */
async function closeHttpServer(http: HttpServer, endpoints: Endpoints): Promise<void> {
  const closed = http.close()
  endpoints.waiterSlots.finishAll()
  await closed
}

function makeDnsServer(
  config: RuntimeConfig,
  { clock, random, metrics, logSink, endpoints, tokens }: HttpAndDnsDependencies,
  isShared: boolean,
): DnsServer {
  return new DnsServer({
    isShared,
    endpoints,
    clock,
    random,
    metrics,
    log: logSink.logger('agent.dns'),
    settings: dnsSettings(config),
    token: () => tokens.get('dns') || tokens.get('default'),
    agentNode: config.nodeName,
    translateWanAddresses: config.translateWanAddresses,
  })
}

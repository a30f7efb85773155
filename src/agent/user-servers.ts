/**
 * Creates the user-facing HTTP and DNS servers from the configuration.
 */
import { type AgentBackend, createHttpApi, DnsServer, type HttpServer, WorkerPool } from '#api'
import { openFileLimit } from '#base'
import { isAgentTokenKind } from './agent-tokens.ts'
import type { ComponentStack } from './component-stack.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './core/options.ts'
import type { ServerCore } from './core/server-core.ts'
import { shouldUseHttpFastPath } from './http-fast-path.ts'
import { type BoundAddresses, dnsSettings, openHttpAndDnsPorts } from './listeners.ts'
import { canUseWorkerThreads, startWorkerScaling } from './worker-scaling.ts'

export interface HttpAndDnsServers {
  readonly http: HttpServer
  readonly dns: DnsServer
  readonly ports: BoundAddresses
  /** Starts serving. Until this is called, the HTTP API rejects all requests, because startup may still fail. */
  open(): void
}

/** Starts both servers and opens their ports. @throws LISTEN_IN_USE, LISTEN_FAILED, SOCKET_FAILED */
export async function startHttpAndDnsServers(
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  core: ServerCore,
  agent: AgentBackend,
  started: ComponentStack,
): Promise<HttpAndDnsServers> {
  let isServing = false
  const wanted = options.config.performance.readerThreads
  const isShared = canUseWorkerThreads(wanted)
  const hasFastPath = shouldUseHttpFastPath(
    options.config.performance.httpFastPath,
    dependencies.logSink.logger('agent.http'),
  )
  const http = makeHttpServer(options, dependencies, core, agent, { isServing: () => isServing, isShared, hasFastPath })
  const dns = makeDnsServer(options, dependencies, core, isShared)
  const { clock, logSink } = dependencies
  const contact = () => core.endpoints.contact()
  const handshakeTimeoutMs = options.config.limits.httpsHandshakeTimeoutMs
  const log = logSink.logger('agent.readers')
  const staleMs = () => core.engine.staleMs()
  const directory = options.dataDir
  const fileLimit = openFileLimit()
  const readers = new WorkerPool({ clock, log, http, dns, directory, fileLimit, contact, staleMs, handshakeTimeoutMs })
  started.add(readers, (running) => running.end())
  started.add(http, (running) => closeHttpServer(running, core))
  started.add(dns, (running) => running.close())
  started.add(readers, (running) => running.close())
  const opened = await openHttpAndDnsPorts(options.config, { http, dns, httpsIdentity: options.https() })
  if (isShared) started.add(await startWorkerScaling(readers, wanted, { clock, log, http, dns }), (stop) => stop())
  // When an agent token changes, invalidate the worker threads' response caches, because the default token determines
  // what requests without a token may read.
  core.tokens.onSet(() => readers.invalidateAll())
  const ports = { ...opened, ...core.grpc.addresses }
  const open = () => {
    isServing = true
  }
  return { http, dns, ports, open }
}

/** Creates the HTTP API. @param given.isServing - while false, requests are rejected as if there were no leader */
function makeHttpServer(
  { config }: ServerCoreOptions,
  { clock, random, metrics, logSink }: ServerCoreDependencies,
  core: ServerCore,
  agent: AgentBackend,
  given: { readonly isServing: () => boolean; readonly isShared: boolean; readonly hasFastPath: boolean },
): HttpServer {
  const { limits, httpConfig } = config
  return createHttpApi({
    endpoints: core.endpoints,
    clock,
    random,
    metrics,
    agent,
    ...given,
    defaultToken: () => core.tokens.get('default'),
    setAgentToken: (kind, token) => {
      if (isAgentTokenKind(kind)) core.tokens.set(kind, token)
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
    degraded: () => core.federation.degraded(),
    blockEndpoints: httpConfig.blockEndpoints,
    allowWriteHttpFrom: httpConfig.allowWriteHttpFrom,
  })
}

/** Closes the HTTP API. Pending blocking queries return immediately, so that clients can retry on another server. */
async function closeHttpServer(http: HttpServer, { endpoints }: ServerCore): Promise<void> {
  const closed = http.close()
  endpoints.waiterSlots.finishAll()
  await closed
}

function makeDnsServer(
  { config }: ServerCoreOptions,
  { clock, random, metrics, logSink }: ServerCoreDependencies,
  { endpoints, tokens }: ServerCore,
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

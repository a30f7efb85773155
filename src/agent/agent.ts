/**
 * Assembles a server. `startComponents()` starts the server's components in dependency order. A shutdown or a failed
 * start stops the components in reverse order.
 */
import { formatMetricsDump } from '#api'
import { type Clock, collectGarbageWhenIdle, currentThreadHeap, type LogSink, Metrics, type Random } from '#base'
import { AuditLog, withPrimaryDatacenterGetter } from '#endpoints'
import { type StoreEngine, storeError } from '#store'
import { AgentAdapter } from './agent-adapter.ts'
import { ComponentStack } from './component-stack.ts'
import type { AuditLogConfig, RuntimeConfig } from './config/runtime.ts'
import { EffectivePrimaryDatacenter } from './core/effective-primary.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './core/options.ts'
import { type ServerCore, startServerCore } from './core/server-core.ts'
import { startGrpcServices } from './grpc-services.ts'
import type { BoundAddresses } from './listeners.ts'
import { LocalCaReconciler } from './local-ca/reconciler.ts'
import { startLocalServices } from './local-services.ts'
import { startCatalogReconcilers } from './members/catalog-reconcilers.ts'
import { loadOrCreateNodeId } from './node-id.ts'
import { type ConfigWithWarnings, createConfigReloader } from './reloader.ts'
import { type ConfigWithTlsIdentities, loadConfigTlsIdentities } from './settings.ts'
import { ShutdownCoordinator } from './shutdown.ts'
import { createStatsdSenders } from './statsd.ts'
import { type DataDirectory, openDataDirectory } from './store/data-directory.ts'
import { locateStore, rejectConsulDataDirectory } from './store/location.ts'
import { startHttpAndDnsServers } from './user-servers.ts'
import { buildLocalApiConnection, ConfiguredWatchRunner } from './watches.ts'

/** Delay before `leave` begins, so that the HTTP response to the leave request is sent first. */
const LEAVE_DELAY_MS = 50

export interface AgentOptions {
  readonly config: RuntimeConfig
  /** Re-reads the configuration for a reload. */
  readonly reloadConfig: () => ConfigWithWarnings
}

export interface AgentDependencies {
  readonly logSink: LogSink
  readonly clock: Clock
  readonly random: Random
  /** Opens a store to use instead of the configured store. See `ServerCoreDependencies.openStore`. */
  readonly openStore?: (() => Promise<StoreEngine>) | undefined
  /** Opens the audit log file. Called only if the audit log is enabled. `write` must not throw. */
  readonly openAuditLog?: (config: AuditLogConfig) => { write(line: string): void; close(): void }
  /** Aborts startup while this server is waiting for other servers. */
  readonly signal?: AbortSignal
}

/** A running server. */
export interface Agent {
  readonly ports: BoundAddresses
  readonly core: ServerCore
  /** The routes that the HTTP API serves, such as `GET /v1/agent/self`. */
  readonly routes: readonly string[]
  /**
   * Resolves when the server has stopped: with undefined after a requested stop, or with the reason if the server
   * stopped by itself.
   */
  readonly stopped: Promise<string | undefined>
  /** Stops without leaving the gossip pools, so other members see this server as failed. */
  shutdown(): Promise<void>
  /** Leaves both gossip pools gracefully, then stops. */
  leave(): Promise<void>
  /** Reloads the configuration. @throws the configuration error, in which case nothing is changed */
  reload(): Promise<void>
  /** Returns all metrics as text, one per line. */
  metrics(): string
}

/**
 * Starts a server and resolves once it is serving.
 *
 * @throws HanseError for a problem with the configuration, certificates, data directory or ports, after stopping the
 *   components already started
 */
export async function startServer(options: AgentOptions, dependencies: AgentDependencies): Promise<Agent> {
  const { config } = options
  const settings = loadConfigTlsIdentities(config, dependencies.clock)
  rejectConsulDataDirectory(config)
  const started = new ComponentStack(dependencies.logSink.logger('agent'))
  const directory = started.add(openDataDirectory(config.dataDir), (opened) => opened.release())
  try {
    return await startComponents(options, dependencies, settings, directory, started)
  } catch (error) {
    await started.stop()
    // If two servers start at once on the same empty data directory, the newly created files belong to the server that
    // locked the store. The server that failed to get the lock must not remove them.
    if (!storeError.is(error, 'STORE_LOCKED')) directory.rollBack()
    throw error
  }
}

async function startComponents(
  { config: configured, reloadConfig }: AgentOptions,
  { logSink, clock, random, openStore, openAuditLog, signal = new AbortController().signal }: AgentDependencies,
  settings: ConfigWithTlsIdentities,
  directory: DataDirectory,
  started: ComponentStack,
): Promise<Agent> {
  const log = logSink.logger('agent')
  const metrics = new Metrics()
  const location = locateStore(configured.store, directory.path, log)
  const primary = new EffectivePrimaryDatacenter(directory.path, () => settings.config, log)
  const config = withPrimaryDatacenterGetter(primary, { ...configured, store: location.store })
  const shutdown = new ShutdownCoordinator({ started, clock, log, leaveDrainMs: config.performance.leaveDrainTimeMs })
  const options: ServerCoreOptions = {
    config,
    primary,
    loadedConfig: () => settings.config,
    moveFrom: location.moveFrom,
    nodeId: loadOrCreateNodeId(directory.path, config.nodeId, random, config.nodeName),
    dataDir: directory.path,
    identity: () => settings.server,
    https: () => settings.https,
    grpc: () => settings.grpc,
    tls: () => settings.config.tls,
  }
  const onRemoved = () => shutdown.removed()
  const auditFile = config.auditLog && openAuditLog?.(config.auditLog)
  if (auditFile) started.add(auditFile, (file) => file.close())
  const origin = { datacenter: config.datacenter, server: config.nodeName }
  const audit = auditFile && new AuditLog({ ...origin, write: (line) => auditFile.write(line), clock, metrics })
  if (audit) started.add(audit, (open) => open.close())
  const dependencies: ServerCoreDependencies = { logSink, metrics, clock, random, openStore, audit, signal, onRemoved }

  for (const sender of createStatsdSenders(config.telemetry, { metrics, clock, log: log.named('telemetry') })) {
    started.add(sender, (running) => running.stop()).start()
  }
  const heap = currentThreadHeap()
  if (heap) started.add(collectGarbageWhenIdle(heap, clock), (timer) => timer.cancel())
  const core = await startServerCore(options, dependencies, started)
  if (core.engine.kind === 'etcd') directory.keep()
  await startCatalogReconcilers(options, dependencies, core, settings, started)
  const own = await startLocalServices(options, dependencies, core, settings, started)
  const agent = new AgentAdapter(options, { ...dependencies, ...own, core })
  const servers = await startHttpAndDnsServers(options, dependencies, core, agent, started)
  const openGrpc = startGrpcServices(options, dependencies, core, own, servers, started)
  const { http, dns, ports } = servers
  const access = () => buildLocalApiConnection(ports, settings.https)
  const watches = started.add(new ConfiguredWatchRunner({ access, clock, random, log: log.named('watch') }), (all) =>
    all.stop(),
  )
  const reloader = createConfigReloader({
    read: reloadConfig,
    settings,
    core,
    ...own,
    http,
    dns,
    watches,
    logSink,
    clock,
    log,
  })
  const localCa = started.add(new LocalCaReconciler({ ...reloader, core, settings, clock }), (running) =>
    running.stop(),
  )
  const reload = () => reloader.reload().finally(localCa.trigger)

  // Some components depend on components that were created after them. Inject those dependencies now.
  core.certificates.connect(() => own.leafs?.certificates() ?? [])
  core.runway.leafs = own.leafs
  core.proxies.connect({ nodeName: config.nodeName, proxyConfigs: own.proxies, envoys: own.envoys })
  agent.connect({ reload, leave: async () => void clock.after(LEAVE_DELAY_MS, () => void shutdown.leave()) })

  // Startup is complete. Begin serving requests, unless a shutdown is already required.
  core.mustStop.throwIfAborted()
  shutdown.watch(core)
  core.open()
  servers.open()
  openGrpc()
  await watches.replace(config.watches)
  log.info('serving', { http: ports.http.join(','), dns: ports.dns.join(','), server: core.rpcAddress })
  return {
    ports,
    core,
    routes: http.routes,
    stopped: shutdown.stopped,
    shutdown: () => shutdown.stop(),
    leave: () => shutdown.leave(),
    reload,
    metrics: () => formatMetricsDump(metrics, clock.wallMs()),
  }
}

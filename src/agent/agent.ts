/**
 * Assembles a server. `startComponents()` starts the server's components in dependency order. A shutdown or a failed
 * start stops the components in reverse order.
 */
import { Metrics } from '#base'
import { AuditLog, withPrimaryDatacenterGetter } from '#endpoints'
import { storeError } from '#store'
import { AgentAdapter } from './agent-adapter.ts'
import {
  type AgentDependencies,
  type AgentOptions,
  connectCommands,
  createWatchRunner,
  type RunningAgent,
  startProcessUpkeep,
} from './assembly.ts'
import { ComponentStack } from './component-stack.ts'
import { EffectivePrimaryDatacenter } from './core/effective-primary.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './core/options.ts'
import { type ServerCore, startServerCore } from './core/server-core.ts'
import { startGrpcServices } from './grpc-services.ts'
import { LocalCaReconciler } from './local-ca/reconciler.ts'
import { startLocalServices } from './local-services.ts'
import { startCatalogReconcilers } from './members/catalog-reconcilers.ts'
import { loadOrCreateNodeId } from './node-id.ts'
import { createConfigReloader } from './reloader.ts'
import { serverReaderThreads, serverReload, serverRole, serverShutdown } from './server-role.ts'
import { type ConfigWithTlsIdentities, loadConfigTlsIdentities } from './settings.ts'
import { ShutdownCoordinator } from './shutdown.ts'
import { type DataDirectory, openDataDirectory } from './store/data-directory.ts'
import { rejectConsulDataDirectory } from './store/data-kinds.ts'
import { locateStore } from './store/location.ts'
import { startHttpAndDnsServers } from './user-servers.ts'

/** A running server. */
export interface Agent extends RunningAgent {
  readonly core: ServerCore
}

/**
 * Starts a server and resolves once it is serving.
 *
 * @throws HanseError for a problem with the configuration, certificates, data directory or ports, after stopping the
 *   components already started
 */
export async function assembleServer(options: AgentOptions, dependencies: AgentDependencies): Promise<Agent> {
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
  // The other servers may remove this server from etcd before its startup has finished.
  const { promise: removed, resolve: onRemoved } = Promise.withResolvers<void>()
  const auditFile = config.auditLog && openAuditLog?.(config.auditLog)
  if (auditFile) started.add(auditFile, (file) => file.close())
  const origin = { datacenter: config.datacenter, server: config.nodeName }
  const audit = auditFile && new AuditLog({ ...origin, write: (line) => auditFile.write(line), clock, metrics })
  if (audit) started.add(audit, (open) => open.close())
  const dependencies: ServerCoreDependencies = { logSink, metrics, clock, random, openStore, audit, signal, onRemoved }

  startProcessUpkeep(config, dependencies, started)
  const core = await startServerCore(options, dependencies, started)
  if (core.engine.kind === 'etcd') directory.keep()
  await startCatalogReconcilers(options, dependencies, core, settings, started)
  const own = await startLocalServices(options, dependencies, core, settings, started)
  const shared = { ...dependencies, ...own, ...core, grpcAddresses: core.grpc.addresses }
  const adapter = new AgentAdapter(options, { ...shared, role: serverRole(config, core, own.proxies) })
  const readers = serverReaderThreads(options, dependencies, core, started)
  const degraded = () => core.federation.degraded()
  const isOutdated = () => core.standing.handsOver
  const servers = await startHttpAndDnsServers(settings, { ...shared, adapter, readers, degraded, isOutdated }, started)
  const openGrpc = startGrpcServices(options, dependencies, core, own, servers, started)
  const { http, dns, ports } = servers
  const watches = createWatchRunner(ports, settings, dependencies, started)
  const reloader = createConfigReloader({
    ...{ ...shared, http, dns, watches, settings, log },
    read: reloadConfig,
    loadIdentities: (next) => loadConfigTlsIdentities(next, clock),
    prepareRole: serverReload(core, dependencies),
  })
  const localCa = started.add(new LocalCaReconciler({ ...reloader, core, settings, clock }), (running) =>
    running.stop(),
  )
  const reload = () => reloader.reload().finally(localCa.trigger)

  // Some components depend on components that were created after them. Inject those dependencies now.
  core.certificates.connect(() => own.leafs?.certificates() ?? [])
  core.runway.leafs = own.leafs
  core.proxies.connect({ proxyConfigs: own.proxies, envoys: own.envoys })

  // Startup is complete. Begin serving requests, unless a shutdown is already required.
  core.mustStop.throwIfAborted()
  const shutdown = new ShutdownCoordinator(serverShutdown(config, core, dependencies), started, log)
  const parts = { adapter, servers, shutdown, reload, lan: core.gossip.lan, clusterAddress: core.rpcAddress }
  const agent = connectCommands(parts, dependencies)
  void removed.then(() => {
    core.store.etcd?.putAside()
    log.error('this server was removed from etcd by the other servers, shutting down')
    return shutdown.stop(
      'this server was removed from etcd by the other servers; it will rejoin as a new member at the next start',
    )
  })
  core.open()
  servers.open()
  openGrpc()
  await watches.replace(config.watches)
  log.info('serving', { http: ports.http.join(','), dns: ports.dns.join(','), server: core.rpcAddress })
  return { ...agent, core }
}

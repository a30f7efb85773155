/**
 * Assembles a server. `startComponents()` starts the server's components in dependency order. A shutdown or a failed
 * start stops the components in reverse order.
 */
import { AgentAdapter } from './agent-adapter.ts'
import {
  type AgentOptions,
  connectCommands,
  createWatchRunner,
  type RunningAgent,
  startProcessUpkeep,
} from './assembly.ts'
import type { ComponentStack } from './component-stack.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './core/options.ts'
import { type ServerCore, type ServerFoundation, startServerCore } from './core/server-core.ts'
import { startGrpcServices } from './grpc-services.ts'
import { LocalCaReconciler } from './local-ca/reconciler.ts'
import { startLocalServices } from './local-services.ts'
import { startCatalogReconcilers } from './members/catalog-reconcilers.ts'
import { createConfigReloader } from './reloader.ts'
import { serverReaderThreads, serverReload, serverRole, serverShutdown } from './server-role.ts'
import { type ConfigWithTlsIdentities, loadConfigTlsIdentities } from './settings.ts'
import { ShutdownCoordinator } from './shutdown.ts'
import type { DataDirectory } from './store/data-directory.ts'
import { startHttpAndDnsServers } from './user-servers.ts'

/** A running server. */
export interface Agent extends RunningAgent {
  readonly core: ServerCore
}

/** A server that so far only takes part in gossip. */
export interface ServerMember extends ServerFoundation {
  readonly options: ServerCoreOptions
  readonly dependencies: ServerCoreDependencies
  readonly settings: ConfigWithTlsIdentities
  readonly directory: DataDirectory
  /** Resolves if the other servers remove this server from etcd. */
  readonly removed: Promise<void>
}

/** Starts everything but the network, and resolves once the server is serving. */
export async function startComponents(
  { reloadConfig }: AgentOptions,
  member: ServerMember,
  started: ComponentStack,
): Promise<Agent> {
  const { options, dependencies, settings, directory, removed } = member
  const { config } = options
  const { logSink, clock } = dependencies
  const log = logSink.logger('agent')
  startProcessUpkeep(config, dependencies, started)
  const core = await startServerCore(options, dependencies, member, started)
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
  core.certificates.connect(
    () => own.leafs?.certificates() ?? [],
    () => own.envoys.suppliedCertificates(),
  )
  core.runway.leafs = own.leafs
  core.peering.certificate = own.leafs?.peeringServer.bind(own.leafs)
  core.proxies.connect({ proxyConfigs: own.proxies, envoys: own.envoys })

  // Startup is complete. Begin serving requests, unless a shutdown is already required.
  core.mustStop.throwIfAborted()
  const shutdown = new ShutdownCoordinator(serverShutdown(config, core, dependencies), started, log)
  const parts = { adapter, servers, shutdown, reload, lan: core.gossip.lan, clusterAddress: core.rpcAddress }
  const agent = connectCommands({ ...parts, primary: () => core.endpoints.primaryDatacenter }, dependencies)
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

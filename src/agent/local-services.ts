/**
 * Starts the components for this agent's local services: registrations, health checks, leaf certificates and proxy
 * config.
 */
import { environment } from '#base'
import { isDefaultIntentionAllow } from '#endpoints'
import { ProxyConfigWatcher, ProxyTrustReporter } from '#proxy-watch'
import { ConnectedProxies } from '#xds'
import { agentError } from './agent-errors.ts'
import type { ComponentStack } from './component-stack.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './core/options.ts'
import type { ServerCore } from './core/server-core.ts'
import { LeafCache } from './leaf-cache.ts'
import { hasClientAgents, hasConsulAgents } from './members/client-members.ts'
import { serverDatacenterView, serverLeafSource } from './server-view.ts'
import { RegisteredServices } from './services/registered-services.ts'
import { openServerRegistrationStore } from './services/server-store.ts'
import { SidecarLivenessMonitor } from './services/sidecar-presence.ts'
import type { ConfigWithTlsIdentities } from './settings.ts'
import { UserEvents } from './user-events.ts'

export interface LocalServiceComponents {
  readonly local: RegisteredServices
  readonly events: UserEvents
  /** Undefined if the service mesh (`connect`) is disabled. */
  readonly leafs: LeafCache | undefined
  readonly proxies: ProxyConfigWatcher
  /** The Envoy proxies that get their xDS configuration from this server. */
  readonly envoys: ConnectedProxies
}

/** Restores the agent's local services and starts their supporting components. @throws LOCAL_FILE_UNWRITABLE */
export async function startLocalServices(
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  core: ServerCore,
  settings: ConfigWithTlsIdentities,
  started: ComponentStack,
): Promise<LocalServiceComponents> {
  const { nodeName } = options.config
  const log = dependencies.logSink.logger('agent')
  const local = started.add(makeRegisteredServices(options, dependencies, core, settings), (running) => running.stop())
  await local.start()
  const events = new UserEvents(nodeName, {
    lan: core.gossip.lan,
    services: () => local.services(),
    log: log.named('event'),
    metrics: dependencies.metrics,
  })
  started.add(events, (running) => running.stop())
  const leafs = makeLeafCache(options, dependencies, core)
  if (leafs) started.add(leafs, (running) => running.stop()).start()
  const proxies = started.add(makeProxyConfigWatcher(options, dependencies, core, local, leafs), (running) =>
    running.close(),
  )
  started.add(reportProxyTrust(options, dependencies, core, proxies, leafs), (running) => running.stop())
  return { local, events, leafs, proxies, envoys: new ConnectedProxies(dependencies) }
}

function makeRegisteredServices(
  { config, dataDir }: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  { endpoints, state }: ServerCore,
  settings: ConfigWithTlsIdentities,
): RegisteredServices {
  const { clock, random, logSink } = dependencies
  const log = logSink.logger('agent.local')
  const view = serverDatacenterView(config.nodeName, { endpoints, state })
  const identity = () => (settings.config.agentTlsForChecks ? settings.server : undefined)
  const discardsOutput = () => settings.config.discardCheckOutput
  return new RegisteredServices(
    {
      nodeName: config.nodeName,
      checkUpdateIntervalMs: config.checkUpdateIntervalMs,
      checkOutputMaxBytes: config.checkOutputMaxBytes,
      discardsOutput,
      scriptChecks: config.scriptChecks,
      portRanges: config.portRanges,
      probes: { env: environment(), identity },
      services: config.services,
      checks: config.checks,
    },
    { view, store: openServerRegistrationStore(dataDir, log), clock, random, log },
  )
}

function makeLeafCache(
  { config }: ServerCoreOptions,
  { clock, random, logSink }: ServerCoreDependencies,
  { endpoints, state, ca }: ServerCore,
): LeafCache | undefined {
  if (!config.connect.enabled) return undefined
  const source = serverLeafSource(config.datacenter, { endpoints, state, ca })
  return new LeafCache(config.datacenter, { source, clock, random, log: logSink.logger('agent.leaf') })
}

function makeProxyConfigWatcher(
  { config }: ServerCoreOptions,
  { clock, random, logSink, metrics }: ServerCoreDependencies,
  core: ServerCore,
  local: RegisteredServices,
  leafs: LeafCache | undefined,
): ProxyConfigWatcher {
  const { datacenter, domain, altDomain, nodeName, acl } = config
  const log = logSink.logger('agent')
  return new ProxyConfigWatcher(
    { datacenter, domain, altDomain, nodeName, defaultAllow: isDefaultIntentionAllow(acl) },
    {
      ...core,
      sidecars: core.proxies.states,
      presence: new SidecarLivenessMonitor(nodeName, { board: local, clock, log }),
      leafs: leafs ?? { get: () => Promise.reject(agentError('CONNECT_OFF', {})) },
      clock,
      random,
      metrics,
      log: log.named('proxies'),
    },
  )
}

/**
 * Adds the CAs that this server's proxies trust to the trust report, which the server sends to the primary datacenter.
 */
function reportProxyTrust(
  { config: { datacenter } }: ServerCoreOptions,
  { clock }: ServerCoreDependencies,
  { state, gossip, federation: { trust } }: ServerCore,
  proxies: ProxyConfigWatcher,
  leafs: LeafCache | undefined,
): ProxyTrustReporter {
  const reporter = new ProxyTrustReporter({
    ...{ datacenter, state, clock, ledger: proxies.trust },
    cachedLeafKeyIds: () => leafs?.authorityKeyIds() ?? [],
    hasClientAgents: () => hasClientAgents(gossip.lan),
    hasConsulAgents: () => hasConsulAgents(gossip.lan),
    onChange: () => trust.reportChanged(),
  })
  leafs?.onChange(() => reporter.changed())
  trust.contribute(() => ({ Proxies: reporter.report() }))
  return reporter
}

/**
 * Assembles a client agent. It owns its node's services and checks, and sends everything else to the servers. Startup
 * waits for no server, so that the agent also starts during an outage.
 */

import { join } from 'node:path'
import { forwardedAgentQueries } from '#api'
import { errorMessageOf, formatHostPort, lazy, raceWithAbort, sleep } from '#base'
import { withoutEmptyTunnels } from '#client'
import { ACLS_DISABLED_SETTINGS, ForwardingEndpoints } from '#endpoints'
import type { Gossip, GossipEvent } from '#gossip'
import { configuredAclSettings } from '../acl-settings.ts'
import { AgentAdapter, type AgentRole } from '../agent-adapter.ts'
import { AgentTokens } from '../agent-tokens.ts'
import {
  type AgentOptions,
  connectCommands,
  createWatchRunner,
  type ProcessDependencies,
  type RunningAgent,
  startProcessUpkeep,
} from '../assembly.ts'
import type { ComponentStack } from '../component-stack.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { localNodeFromConfig } from '../local-node.ts'
import { startCoordinatePublisher } from '../members/own-coordinate.ts'
import { makeRecoveryToken } from '../recovery-token.ts'
import { createConfigReloader } from '../reloader.ts'
import { type ClientServices, createClientServices } from '../services/client-services.ts'
import { type ConfigWithTlsIdentities, loadConfigTlsIdentities } from '../settings.ts'
import { LEAVE_RESPONSE_MS, ShutdownCoordinator, type ShutdownPlan } from '../shutdown.ts'
import { NEW_LEADER_EVENT, UserEvents } from '../user-events.ts'
import { startHttpAndDnsServers } from '../user-servers.ts'
import { ClientCertificates } from './client-certificates.ts'
import { announceRestart } from './client-gossip.ts'
import { agentTokenOf, type ClientNetwork, startClientNetwork } from './client-network.ts'
import { listensWithIssuedCertificate } from './client-tls.ts'
import { followLocalCa } from './local-ca-follower.ts'
import { type ProxyRelay, startProxyRelay } from './proxy-relay/proxy-relay.ts'

const SERVER_SETTINGS_FILE = 'server-settings.json'

/** A client agent that so far only takes part in gossip. */
export interface ClientMember extends ProcessDependencies {
  readonly settings: ConfigWithTlsIdentities
  readonly nodeId: string
  readonly dataDir: string
  readonly gossip: Gossip
  /** Stops collecting the user events that arrive during the start, and returns them. */
  readonly takeEarlyEvents: () => readonly GossipEvent[]
  readonly started: ComponentStack
}

/** What the components of a client agent are built from. */
interface ClientContext extends ClientMember {
  readonly tokens: AgentTokens
  readonly network: ClientNetwork
}

/** Starts everything but gossip, and resolves once the agent is serving. */
export async function assembleClientAgent(
  options: AgentOptions,
  member: ClientMember,
  signal: AbortSignal,
): Promise<RunningAgent> {
  const { config } = options
  const { settings, dataDir, started, logSink } = member
  const { enableTokenPersistence: persist, tokens: configured } = config.acl
  const tokens = new AgentTokens({ dataDir, persist, configured, isClient: true }, logSink.logger('agent.acl'))
  const dependencies = { ...member, tokens }
  startProcessUpkeep(config, dependencies, started)
  const context = { ...dependencies, network: startClientNetwork(settings, member, dependencies, started) }
  await useIssuedCertificate(context, signal)
  return startComponents(options, context)
}

async function startComponents({ config, reloadConfig }: AgentOptions, context: ClientContext): Promise<RunningAgent> {
  const { settings, nodeId, network, started, logSink, clock, metrics } = context
  const { gossip, certificate } = network
  const { lan } = gossip
  const log = logSink.logger('agent')
  const endpoints = started.add(createEndpoints(context), (running) => running.close())
  const own = createServices(context, endpoints)
  // A leave stops the services and the relay early.
  const stopServices = started.add(lazy(own.stop), (stop) => stop())
  const { local, leafs } = own
  const relay = await startRelay(context, own)
  const stopRelay = started.add(lazy(relay.stop), (stop) => stop())
  const events = new UserEvents(config.nodeName, {
    lan,
    services: () => local.services(),
    log: log.named('event'),
    metrics,
  })
  started.add(events, (running) => running.stop())
  for (const event of context.takeEarlyEvents()) events.receive(event)
  const certificates = new ClientCertificates(settings, {
    issued: () => certificate?.current,
    leafs,
    clock,
    log,
    metrics,
  })
  started.add(certificates, (running) => running.stop()).start()
  const role = clientRole(network, endpoints, relay, certificates)
  const shared = { ...context, endpoints, local, grpcAddresses: relay.addresses }
  const adapter = new AgentAdapter({ config, nodeId }, { ...shared, gossip, role, events, leafs })
  const degraded = () => endpoints.degraded
  const servers = await startHttpAndDnsServers(settings, { ...shared, adapter, degraded }, started)
  const { http, dns, ports } = servers
  const watches = createWatchRunner(ports, settings, context, started)
  const { reload: reloadSettings, reloadTls } = createConfigReloader({
    ...{ ...shared, http, dns, watches, log },
    read: reloadConfig,
    loadIdentities: (next) => loadConfigTlsIdentities(next, clock, certificate?.current),
  })
  const renewListeners = () =>
    reloadTls().catch((error: unknown) =>
      log.error('failed to use the new certificate', { error: errorMessageOf(error) }),
    )
  certificate?.onChange(renewListeners)
  if (certificate) await renewListeners()
  const following = started.add(new AbortController(), (running) => running.abort())
  const checkLocalCa = followLocalCa({ ...context, reloadTls }, following.signal)
  const reload = () => reloadSettings().finally(checkLocalCa)

  // Anti-entropy changes the catalog, so it starts only once no port can fail any more.
  network.mustStop.throwIfAborted()
  own.start()
  const stopCoordinates = config.disableCoordinates
    ? () => {}
    : startCoordinatePublisher(config.nodeName, { endpoints, lan, clock, log })
  started.add(stopCoordinates, (stop) => stop())
  const stopWriting = async () => {
    network.stopJoining()
    following.abort()
    stopCoordinates()
    await stopRelay()
    await stopServices()
  }
  const shutdown = new ShutdownCoordinator(clientShutdown(config, context, stopWriting), started, log)
  const clusterAddress = formatHostPort(config.advertiseAddress, lan.port)
  // Without the setting, the agent assumes its own datacenter until a server has responded.
  const primary = () =>
    config.namesPrimary || endpoints.primaryDatacenter !== config.datacenter ? endpoints.primaryDatacenter : undefined
  const agent = connectCommands({ adapter, servers, shutdown, reload, lan, clusterAddress, primary }, context)
  servers.open()
  relay.open()
  await watches.replace(config.watches)
  log.info('serving', { http: ports.http.join(','), dns: ports.dns.join(','), gossip: clusterAddress })
  return agent
}

/** Waits for the first certificate of `auto_encrypt` if a listener needs it, and gives it to the listeners. */
async function useIssuedCertificate({ settings, network, clock, logSink }: ClientContext, signal: AbortSignal) {
  const { certificate, mustStop } = network
  if (!certificate) return
  if (!certificate.current && listensWithIssuedCertificate(settings.config)) {
    logSink.logger('agent').info('waiting for a certificate from the servers, which a TLS listener needs')
    await raceWithAbort(
      new Promise<void>((resolve) => certificate.onChange(resolve)),
      AbortSignal.any([signal, mustStop]),
    )
  }
  Object.assign(settings, loadConfigTlsIdentities(settings.config, clock, certificate.current))
}

function createEndpoints(context: ClientContext): ForwardingEndpoints {
  const { settings, dataDir, tokens, network, logSink, clock, random, metrics } = context
  const { config } = settings
  const recoveryToken = config.acl.enabled ? makeRecoveryToken(dataDir, random, logSink.logger('agent.acl')) : ''
  return new ForwardingEndpoints({
    ...{ clock, random, metrics },
    log: logSink.logger('agent.client'),
    datacenter: config.datacenter,
    primaryDatacenter: config.primaryDatacenter,
    transport: network.calls,
    acl: { ...ACLS_DISABLED_SETTINGS, ...configuredAclSettings(config, tokens, recoveryToken) },
    agentToken: () => agentTokenOf(tokens),
    settingsFile: join(dataDir, SERVER_SETTINGS_FILE),
    maxValueBytes: config.limits.kvMaxValueBytes,
    waits: {
      defaultMs: config.defaultQueryTimeMs,
      maxMs: config.maxQueryTimeMs,
      callMs: config.limits.rpcClientTimeoutMs,
    },
  })
}

/** Creates the local services, and repeats their failed calls whenever these may succeed now. */
function createServices(context: ClientContext, endpoints: ForwardingEndpoints): ClientServices {
  const { settings, nodeId, dataDir, network } = context
  const { lan } = network.gossip
  const node = localNodeFromConfig(settings.config)
  const identity = () => (settings.config.agentTlsForChecks ? (network.tls().identity ?? settings.server) : undefined)
  const own = createClientServices(
    { nodeId, dataDir, config: () => settings.config, node: () => node, identity },
    { ...context, endpoints, memberCount: () => lan.members().length },
  )
  const retry = () => {
    endpoints.serversChanged()
    own.serversChanged()
  }
  network.servers.onChange(({ added }) => added.length > 0 && retry())
  network.certificate?.onChange(retry)
  lan.on((event) => event.type === 'user' && event.name === NEW_LEADER_EVENT && retry())
  return own
}

function startRelay(context: ClientContext, { local }: ClientServices): Promise<ProxyRelay> {
  const { settings, network } = context
  const { servers, dialer } = network
  return startProxyRelay(settings.config, {
    ...context,
    local,
    servers: {
      addresses: () => servers.all().map(({ address }) => address),
      dial: async (address, protocolByte, signal) => dialer.dial(servers.at(address), protocolByte, signal),
    },
    grpcTls: () =>
      settings.grpc && { identity: settings.grpc, verifyIncoming: settings.config.tls.grpc.verifyIncoming },
  })
}

function clientRole(
  { servers }: ClientNetwork,
  endpoints: ForwardingEndpoints,
  relay: ProxyRelay,
  certificates: ClientCertificates,
): AgentRole {
  const { proxyConfig, reportProxyStopping, trafficRecorder } = relay
  const acl = () => (endpoints.acl.enabled ? 'enabled' : 'disabled')
  const forwarded = forwardedAgentQueries(endpoints)
  return {
    ...{ proxyConfig, reportProxyStopping, trafficRecorder },
    ...forwarded,
    federationStatus: async (...asked) =>
      withoutEmptyTunnels(certificates.addTo(await forwarded.federationStatus(...asked))),
    // The servers collect the traffic of relayed proxies.
    trafficMetrics: () => '',
    stats: () => ({ consul: { acl: acl(), known_servers: String(servers.all().length), server: 'false' } }),
  }
}

/** @param stopWriting - stops everything that could register the node again after it has left */
function clientShutdown(config: RuntimeConfig, context: ClientContext, stopWriting: () => Promise<void>): ShutdownPlan {
  const { gossip, mustStop, servers } = context.network
  return {
    gossip,
    mustStop,
    leaveSteps: [
      ['stop anti-entropy', stopWriting],
      ['leave the LAN pool', () => gossip.lan.leave()],
    ],
    afterLeaveSteps: [['respond to the leave request', () => sleep(context.clock, LEAVE_RESPONSE_MS)]],
    async beforeStop(isRestart) {
      if (!isRestart || !servers.all().some(({ isHanse }) => isHanse)) return
      await announceRestart(gossip.lan, config, context).catch((error: unknown) => {
        context.logSink.logger('agent').warn('failed to announce the restart', { error: errorMessageOf(error) })
      })
    },
  }
}

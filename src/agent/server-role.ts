/**
 * Adapts a server's core to the components that servers share with client agents: the HTTP API's backend, the worker
 * threads of HTTP and DNS, reload and shutdown.
 */

import { WorkerPool } from '#api'
import { errorMessageOf, formatDuration, NS_PER_MS, openFileLimit, sleep } from '#base'
import { withoutEmptyTunnels } from '#client'
import { DCSpecificRequest } from '#codec'
import { hasLostStore, proxies, proxyAcknowledgements, requireTrustedTokens } from '#endpoints'
import type { ProxyConfigWatcher } from '#proxy-watch'
import type { AgentRole } from './agent-adapter.ts'
import type { ProcessDependencies } from './assembly.ts'
import { serveProxyConfig, trafficRecorderOf } from './built-in-proxy-calls.ts'
import type { ComponentStack } from './component-stack.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import type { ServerCoreOptions } from './core/options.ts'
import type { ServerCore } from './core/server-core.ts'
import { parseMeshGatewayAddress } from './gateway-addresses.ts'
import { seedBootstrapConfigEntries } from './members/catalog-reconcilers.ts'
import type { ReloadDependencies } from './reloader.ts'
import { LEAVE_RESPONSE_MS, type ShutdownPlan } from './shutdown.ts'
import type { ReaderThreads } from './user-servers.ts'
import { canUseWorkerThreads, startWorkerScaling } from './worker-scaling.ts'

export function serverRole(config: RuntimeConfig, core: ServerCore, proxyConfigs: ProxyConfigWatcher): AgentRole {
  const { federation, endpoints, traffic } = core
  return {
    stats: () => serverStats(config, core),
    trafficMetrics: (reader) => traffic?.prometheusText(reader) ?? '',
    proxyConfig: (name, query) => serveProxyConfig({ proxies: proxyConfigs, handover: core.handover }, name, query),
    async checkLeafRequest(token) {
      await endpoints.latestPermissionsOf(token)
      requireTrustedTokens(endpoints.acl, { freshness: core.freshness, isBehind: () => core.standing.isBehind })
    },
    reportProxyStopping: (id, token) => proxyConfigs.markStopping({ id }, token),
    trafficRecorder: (id, token) => trafficRecorderOf({ proxies: proxyConfigs, traffic }, { id }, token),
    async federationStatus(Datacenter, caller) {
      federation.requireStatusSupport(Datacenter || config.datacenter)
      return withoutEmptyTunnels(
        await endpoints.call(federation.statusOperation, DCSpecificRequest.of({ Datacenter }), caller),
      )
    },
    async connectedProxies(args, caller) {
      federation.requireProxyListSupport(args.Datacenter || config.datacenter)
      return endpoints.call(proxies.listDatacenterProxies, args, caller)
    },
    async proxyAcknowledgements(args, caller) {
      federation.requireProxyListSupport(args.Datacenter || config.datacenter)
      return endpoints.call(proxyAcknowledgements, args, caller)
    },
    gatewayTraffic: (report, caller) => endpoints.call(federation.trafficOperation, report, caller),
  }
}

/** Includes a "raft" section, because tools written for Consul read the leader and the state index from it. */
function serverStats(config: RuntimeConfig, core: ServerCore): ReturnType<AgentRole['stats']> {
  const { leadership } = core
  const index = String(core.state.index)
  const lastContactMs = Math.round(core.engine.staleMs())
  return {
    consul: {
      acl: config.acl.enabled ? 'enabled' : 'disabled',
      bootstrap: String(config.bootstrapExpect <= 1),
      known_datacenters: String(core.federation.router.datacenters().length),
      leader: String(leadership.leading),
      leader_addr: leadership.leader?.address ?? '',
      server: 'true',
    },
    raft: {
      applied_index: index,
      commit_index: index,
      last_contact: lastContactMs === 0 ? '0' : formatDuration(lastContactMs * NS_PER_MS),
      last_log_index: index,
      num_peers: String(core.servers.now().length - 1),
      state: leadership.leading ? 'Leader' : 'Follower',
    },
  }
}

/** Returns the worker threads that serve cached reads, or undefined if this server can have none. */
export function serverReaderThreads(
  { config, dataDir: directory }: ServerCoreOptions,
  { clock, logSink }: ProcessDependencies,
  core: ServerCore,
  started: ComponentStack,
): ReaderThreads | undefined {
  const wanted = config.performance.readerThreads
  if (!canUseWorkerThreads(wanted)) return undefined
  return (http, dns) => {
    const log = logSink.logger('agent.readers')
    const readers = new WorkerPool({
      ...{ clock, log, http, dns, directory },
      fileLimit: openFileLimit(),
      contact: () => core.endpoints.contact(),
      staleMs: () => core.engine.staleMs(),
      handshakeTimeoutMs: config.limits.httpsHandshakeTimeoutMs,
    })
    // The default token determines what requests without a token may read.
    core.tokens.onSet(() => readers.invalidateAll())
    return {
      start: async () =>
        started.add(await startWorkerScaling(readers, wanted, { clock, log, http, dns }), (stop) => stop()),
      close: () => readers.close(),
      end: () => readers.end(),
    }
  }
}

/** Returns the server's share of a reload. */
export function serverReload(core: ServerCore, { logSink }: ProcessDependencies): ReloadDependencies['prepareRole'] {
  return (config) => {
    const useStoreIdentity = core.store.renew()
    return async () => {
      useStoreIdentity()
      core.federation.usePrimaryGateways(core.primary.gateways.map(parseMeshGatewayAddress))
      core.ca?.reconcile()
      if (!core.leadership.leading) return
      await seedBootstrapConfigEntries(config, core, logSink).catch((error: unknown) => {
        logSink.logger('agent').error('failed to write the bootstrap config entries', { error: errorMessageOf(error) })
      })
    }
  }
}

export function serverShutdown(config: RuntimeConfig, core: ServerCore, { clock }: ProcessDependencies): ShutdownPlan {
  const { gossip, leadership, mustStop } = core
  // This comes first, because the server needs the store, the pools and a known leader to keep serving meanwhile.
  const handOver = () =>
    core.proxies.monitor?.handOver(
      config.performance.proxyHandoverTimeoutMs,
      () => !mustStop.aborted && !hasLostStore(core.freshness),
    )
  return {
    gossip,
    mustStop,
    leaveSteps: [
      ['hand the proxies over', handOver],
      ['release leadership', () => leadership.stop()],
      ['leave the WAN pool', () => gossip.wan?.leave()],
      ['leave the LAN pool', () => gossip.lan.leave()],
    ],
    afterLeaveSteps: [
      [
        'wait for the leave to propagate',
        () => sleep(clock, Math.max(config.performance.leaveDrainTimeMs, LEAVE_RESPONSE_MS)),
      ],
      ['leave etcd', () => core.store.etcd?.leave()],
    ],
    async beforeStop(isRestart) {
      if (isRestart) await handOver()
      // Another server takes over while this server is still stopping.
      await leadership.stop()
    },
  }
}

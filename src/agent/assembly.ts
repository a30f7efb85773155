/**
 * The parts of startup that servers (agent.ts) and client agents (client/client-agent.ts) share.
 */

import type { HttpServer } from '#api'
import {
  type Clock,
  collectGarbageWhenIdle,
  currentThreadHeap,
  formatMetricsDump,
  type LogSink,
  type Metrics,
  type Random,
} from '#base'
import type { GossipPool } from '#gossip'
import type { StoreEngine } from '#store'
import type { AgentAdapter } from './agent-adapter.ts'
import type { ComponentStack } from './component-stack.ts'
import type { AuditLogConfig, RuntimeConfig } from './config/runtime.ts'
import type { BoundAddresses } from './listeners.ts'
import type { ConfigWithWarnings } from './reloader.ts'
import type { ConfigWithTlsIdentities } from './settings.ts'
import type { ShutdownCoordinator } from './shutdown.ts'
import { createStatsdSenders } from './statsd.ts'
import { buildLocalApiConnection, ConfiguredWatchRunner } from './watches.ts'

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
  /** Aborts startup while this agent is waiting for servers. */
  readonly signal?: AbortSignal
}

/** The process-level dependencies of an agent's components. */
export interface ProcessDependencies extends Pick<AgentDependencies, 'logSink' | 'clock' | 'random'> {
  readonly metrics: Metrics
}

/** A running server or client agent. */
export interface RunningAgent {
  readonly ports: BoundAddresses
  readonly lan: GossipPool
  /** A server's RPC address, or a client agent's gossip address. */
  readonly clusterAddress: string
  /** Returns the primary datacenter; undefined if the agent does not know it yet. */
  primary(): string | undefined
  /** The routes that the HTTP API serves, such as `GET /v1/agent/self`. */
  readonly routes: readonly string[]
  /**
   * Resolves when the agent has stopped: with undefined after a requested stop, or with the reason if the agent stopped
   * by itself.
   */
  readonly stopped: Promise<string | undefined>
  /** Stops without leaving the gossip pools, so other members see this agent as failed. */
  shutdown(): Promise<void>
  /** Leaves the gossip pools gracefully, then stops. */
  leave(): Promise<void>
  /** Reloads the configuration. @throws the configuration error, in which case nothing is changed */
  reload(): Promise<void>
  /** Returns all metrics as text, one per line. */
  metrics(): string
}

/** Sets the names of the metrics, and starts the statsd senders and the garbage collection of an idle process. */
export function startProcessUpkeep(
  { telemetry }: RuntimeConfig,
  { metrics, clock, logSink }: ProcessDependencies,
  started: ComponentStack,
): void {
  metrics.naming = telemetry.naming
  for (const sender of createStatsdSenders(telemetry, { metrics, clock, log: logSink.logger('agent.telemetry') })) {
    started.add(sender, (running) => running.stop()).start()
  }
  const heap = currentThreadHeap()
  if (heap) started.add(collectGarbageWhenIdle(heap, clock), (timer) => timer.cancel())
}

/** Creates the runner of the configured watches, which query this agent's HTTP API. */
export function createWatchRunner(
  ports: BoundAddresses,
  settings: ConfigWithTlsIdentities,
  { clock, random, logSink }: ProcessDependencies,
  started: ComponentStack,
): ConfiguredWatchRunner {
  const access = () => buildLocalApiConnection(ports, settings.https)
  const runner = new ConfiguredWatchRunner({ access, clock, random, log: logSink.logger('agent.watch') })
  return started.add(runner, (all) => all.stop())
}

/** Connects the commands that act on the whole agent to the HTTP API, and returns them. */
export function connectCommands(
  parts: Pick<RunningAgent, 'lan' | 'clusterAddress' | 'primary' | 'reload'> & {
    readonly adapter: AgentAdapter
    readonly servers: { readonly ports: BoundAddresses; readonly http: Pick<HttpServer, 'routes'> }
    readonly shutdown: ShutdownCoordinator
  },
  { clock, metrics }: ProcessDependencies,
): RunningAgent {
  const { adapter, servers, shutdown, ...agent } = parts
  adapter.connect({ reload: agent.reload, leave: () => shutdown.leavePools() })
  return {
    ...agent,
    ports: servers.ports,
    routes: servers.http.routes,
    stopped: shutdown.stopped,
    shutdown: () => shutdown.stop(),
    leave: () => shutdown.leave(),
    metrics: () => formatMetricsDump(metrics, clock.wallMs()),
  }
}

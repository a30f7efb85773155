/**
 * The leader tasks: background work that only the datacenter's leader runs, listed in start order.
 */
import type { CADriver } from '#ca'
import {
  type StalenessReporter,
  startExpiredSessionReaper,
  startResolvedHostCleanup,
  startVirtualIpReconciler,
} from '#endpoints'
import { type Federation, watchPeerRoots } from '#federation'
import type { Gossip } from '#gossip'
import { leadPeerings, type PeeringAcceptor, type PeeringDependencies } from '#peering'
import type { State } from '#state'
import type { StoreMembership } from '#store'
import { startSchemaUpgrade } from '../members/common-schema.ts'
import type { DatacenterServers } from '../members/datacenter-servers.ts'
import { startDeadServerCleanup } from '../members/dead-servers.ts'
import { startImportHoldRelease } from '../takeover/import-hold.ts'
import { startAclLeaderTask } from './acls.ts'
import type { ControllerMonitor } from './controller-monitor.ts'
import type { Leadership } from './leadership.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'

export interface LeaderTaskDependencies {
  readonly state: State
  readonly freshness: StalenessReporter
  readonly gossip: Gossip
  readonly federation: Federation
  readonly peering: PeeringAcceptor
  readonly streams: PeeringDependencies
  /** Undefined if the service mesh (`connect`) is disabled. */
  readonly ca: CADriver | undefined
  readonly servers: DatacenterServers
  readonly controllers: ControllerMonitor
  readonly members: StoreMembership
  /** Announces the leader to the LAN pool. */
  readonly announce: () => void
}

/** Registers the leader tasks. They start when this server becomes the leader. */
export async function registerLeaderTasks(
  leadership: Leadership,
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  {
    state,
    freshness,
    gossip,
    federation,
    peering,
    streams,
    ca,
    servers,
    members,
    announce,
    controllers,
  }: LeaderTaskDependencies,
): Promise<void> {
  const { config } = options
  const { clock, metrics, logSink } = dependencies
  const watched = { servers, members, state, clock, log: logSink.logger('agent.server.autopilot'), metrics }
  await leadership.addTask('Kubernetes controllers', () => controllers.lead())
  if (config.acl.enabled)
    await leadership.addTask('access control', () => startAclLeaderTask(options, dependencies, state))
  await leadership.addTask('sessions', () =>
    startExpiredSessionReaper(state, { clock, freshness, log: logSink.logger('agent.sessions') }),
  )
  await leadership.addTask('federation identity', () =>
    config.datacenter === config.primaryDatacenter ? federation.identity.recordNoPrimary() : () => {},
  )
  await leadership.addTask('federation', (signal) => federation.lead(signal))
  const named = { clock, metrics, log: logSink.logger('agent.virtual-addresses') }
  await leadership.addTask('virtual IPs', () => startVirtualIpReconciler(state, named))
  await leadership.addTask('resolved host names', () =>
    startResolvedHostCleanup(state, { clock, log: logSink.logger('agent.proxies') }),
  )
  if (ca) await leadership.addTask('certificate authority', () => ca.lead())
  if (ca) await leadership.addTask("peers' roots", () => watchPeerRoots(state, () => ca.reconcile()))
  await leadership.addTask('peerings', (signal) => leadPeerings(peering, signal, streams))
  await leadership.addTask('dead servers', () => startDeadServerCleanup(watched, { expected: config.bootstrapExpect }))
  const shared = { lan: gossip.lan, state, clock, log: logSink.logger('agent.store') }
  await leadership.addTask('store schema', () => startSchemaUpgrade(shared, config.bootstrapExpect))
  const importing = { ...shared, log: logSink.logger('agent.takeover'), announceLeader: announce }
  await leadership.addTask('import hold', () => startImportHoldRelease(importing))
}

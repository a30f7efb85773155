/**
 * Operator.*: inspecting and managing a datacenter's servers (Raft peers, leadership, Autopilot).
 *
 * The names and schemas are Consul's, whose servers use Raft. Hanse stores data in SQLite or etcd, so some terms
 * differ: a voter is a server that counts towards the store's quorum, the last index is the revision that a server has
 * applied, the leader is the holder of the lease, and the term is always 1 (docs/reference/high-availability.md).
 */
import { parseDuration, sleep } from '#base'
import {
  AutopilotConfig,
  AutopilotHealthReply,
  AutopilotServerHealth,
  AutopilotServerState,
  AutopilotSetConfigRequest,
  AutopilotState,
  bool,
  DCSpecificRequest,
  Empty,
  encode,
  LeadershipHoldOffRequest,
  LeadershipTransferRequest,
  RaftConfigurationResponse,
  RaftRemovePeerRequest,
  RaftServer,
} from '#codec'
import type { State } from '#state'
import { endpointError } from '../errors.ts'
import { type CallContext, defineCallOperation, defineWriteOperation } from '../operation.ts'
import type { DatacenterServer, OperationDependencies, ServerCluster } from '../operation-dependencies.ts'
import type { AclPermissions } from '../permissions.ts'

export { usage } from '../catalog/usage.ts'

/** How long a server stays out of leader elections after it has stepped down or was told to stand down. */
export const LEADERSHIP_HOLD_OFF_MS = 5_000
/** How long the target of a leadership transfer has to become the leader. */
const TRANSFER_TIMEOUT_MS = 4_000
const TRANSFER_POLL_MS = 50
const SERF_STATUS = { none: 0, alive: 1, leaving: 2, left: 3, failed: 4 } as const

const requireRead = (permissions: AclPermissions) =>
  permissions.need(permissions.allows.operatorRead(), 'operator:read')
const requireWrite = (permissions: AclPermissions) =>
  permissions.need(permissions.allows.operatorWrite(), 'operator:write')

/** Returns the interface to this datacenter's servers. @throws NO_CLUSTER_LEADER if there is none */
function serversOf({ ports }: { readonly ports: Pick<OperationDependencies, 'servers'> }): ServerCluster {
  if (!ports.servers) throw endpointError('NO_CLUSTER_LEADER', {})
  return ports.servers
}

/** A server with its self-reported statistics. */
export interface ServerHealth {
  readonly server: DatacenterServer
  readonly healthy: boolean
  readonly lastContactNs: number
  readonly lastTerm: number
  readonly lastIndex: number
}

/** The health of all servers of a datacenter, as Autopilot reports it. */
export interface DatacenterHealth {
  readonly servers: readonly ServerHealth[]
  readonly healthy: boolean
  /** How many more servers can fail while a majority of the voters stays healthy. */
  readonly failureTolerance: number
}

/** Collects the health of every server. A server is healthy if it is alive in gossip and responds. */
export async function collectServerHealth(port: ServerCluster): Promise<DatacenterHealth> {
  const servers = await Promise.all(
    (await port.list()).map(async (server) => {
      const stats = server.status === 'alive' ? await port.stats(server) : undefined
      return {
        server,
        healthy: stats !== undefined,
        lastContactNs: parseDuration(stats?.LastContact ?? '') ?? 0,
        lastTerm: stats?.LastTerm ?? 0,
        lastIndex: stats?.LastIndex ?? 0,
      }
    }),
  )
  const voters = servers.filter(({ server }) => server.voter)
  const majority = Math.floor(voters.length / 2) + 1
  return {
    servers,
    healthy: servers.length > 0 && servers.every(({ healthy }) => healthy),
    failureTolerance: Math.max(0, voters.filter(({ healthy }) => healthy).length - majority),
  }
}

export const raftGetConfiguration = defineCallOperation({
  name: 'Operator.RaftGetConfiguration',
  args: DCSpecificRequest,
  reply: RaftConfigurationResponse,
  scope: 'datacenter',
  authorize: (_, permissions) => requireRead(permissions),
  async run(context) {
    const { servers } = await collectServerHealth(serversOf(context))
    return RaftConfigurationResponse.of({
      Index: context.state.index,
      Servers: servers.map(({ server, lastIndex }) =>
        RaftServer.of({
          ID: server.id,
          Node: server.name,
          Address: server.address,
          Leader: server.leader,
          ProtocolVersion: '3',
          Voter: server.voter,
          LastIndex: lastIndex,
        }),
      ),
    })
  },
})

async function removePeer(
  context: CallContext,
  kind: 'id' | 'address',
  value: string,
  of: (server: DatacenterServer) => string,
): Promise<Empty> {
  const port = serversOf(context)
  const server = (await port.list()).find((each) => of(each) === value)
  if (!server) throw endpointError('PEER_NOT_FOUND', { kind, value })
  if (server.status === 'alive') throw endpointError('PEER_ALIVE', { node: server.name })
  await port.remove(server)
  context.log.info('removed a server', { node: server.name, id: server.id, address: server.address })
  return Empty.of()
}

export const raftRemovePeerByAddress = defineWriteOperation({
  name: 'Operator.RaftRemovePeerByAddress',
  args: RaftRemovePeerRequest,
  reply: Empty,
  scope: 'datacenter',
  hasExternalEffects: true,
  authorize: (_, permissions) => requireWrite(permissions),
  run: (context, { Address }) => removePeer(context, 'address', Address, (server) => server.address),
})

export const raftRemovePeerById = defineWriteOperation({
  name: 'Operator.RaftRemovePeerByID',
  args: RaftRemovePeerRequest,
  reply: Empty,
  scope: 'datacenter',
  hasExternalEffects: true,
  authorize: (_, permissions) => requireWrite(permissions),
  run: (context, { ID }) => removePeer(context, 'id', ID, (server) => server.id),
})

/** Transfers leadership. The target wins the election because all other servers stand down for a while. */
export const transferLeader = defineWriteOperation({
  name: 'Operator.TransferLeader',
  args: LeadershipTransferRequest,
  reply: Empty,
  scope: 'datacenter',
  hasExternalEffects: true,
  onLeader: true,
  authorize: (_, permissions) => requireWrite(permissions),
  async run(context, { ID, Token }) {
    const port = serversOf(context)
    const others = (await port.list()).filter((server) => !server.leader && server.status === 'alive')
    const target = others.find((server) => server.id === ID)
    if (others.length === 0 || (ID !== '' && !target)) throw endpointError('NO_SUCH_PEER', {})
    const rest = target ? others.filter((server) => server !== target) : []
    const holdOff = async (HoldOffMs: number) => {
      const body = encode(LeadershipHoldOffRequest, LeadershipHoldOffRequest.of({ HoldOffMs, Token }))
      // A server that does not respond to the stand-down call may win the election instead of the target. The transfer
      // then fails with LEAD_NOT_TAKEN.
      const calls = rest.map((server) => port.call(server, holdOffLeadership.name, body).catch(() => undefined))
      await Promise.all(calls)
      await port.standDown(HoldOffMs)
    }
    await holdOff(LEADERSHIP_HOLD_OFF_MS)
    const taken = await waitForLeader(context, port, target)
    await holdOff(0)
    if (!taken) {
      throw endpointError('LEAD_NOT_TAKEN', { node: target?.name ?? others.map(({ name }) => name).join(', ') })
    }
    return Empty.of()
  },
})

/** Waits until the target server is the leader. */
async function waitForLeader({ clock }: CallContext, port: ServerCluster, target?: DatacenterServer): Promise<boolean> {
  for (const deadline = clock.nowMs() + TRANSFER_TIMEOUT_MS; clock.nowMs() < deadline;) {
    const leader = (await port.list()).find((server) => server.leader)
    if (leader && (!target || leader.id === target.id)) return true
    await sleep(clock, TRANSFER_POLL_MS)
  }
  return false
}

/** Tells another server to stay out of leader elections for a while. Consul has no such operation. */
export const holdOffLeadership = defineWriteOperation({
  name: 'Hanse.StandDown',
  args: LeadershipHoldOffRequest,
  reply: Empty,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  authorize: (_, permissions) => requireWrite(permissions),
  async run(context, { HoldOffMs }) {
    await serversOf(context).standDown(Math.min(HoldOffMs, LEADERSHIP_HOLD_OFF_MS))
    return Empty.of()
  },
})

/**
 * The index of the Autopilot configuration before its first write. It is not 1, because the index before it must be
 * stale, and `?cas=0` also matches an unwritten configuration.
 */
const UNWRITTEN_INDEX = 2

/** Returns the stored Autopilot configuration, falling back to the configuration file. */
export function readAutopilotConfig({
  state,
  ports,
}: {
  readonly state: Pick<State, 'read'>
  readonly ports: Pick<OperationDependencies, 'servers'>
}): AutopilotConfig {
  const stored = state.read((tx) => tx.autopilotConfig()).value
  return (
    stored ?? { ...serversOf({ ports }).autopilotDefaults, CreateIndex: UNWRITTEN_INDEX, ModifyIndex: UNWRITTEN_INDEX }
  )
}

export const autopilotGetConfiguration = defineCallOperation({
  name: 'Operator.AutopilotGetConfiguration',
  args: DCSpecificRequest,
  reply: AutopilotConfig,
  scope: 'datacenter',
  authorize: (_, permissions) => requireRead(permissions),
  run: async (context) => readAutopilotConfig(context),
})

/** Sets the Autopilot configuration. @returns false if the check-and-set index does not match */
export const autopilotSetConfiguration = defineWriteOperation({
  name: 'Operator.AutopilotSetConfiguration',
  args: AutopilotSetConfigRequest,
  reply: bool,
  scope: 'datacenter',
  authorize: (_, permissions) => requireWrite(permissions),
  async run({ state }, { CAS, Config }) {
    const { value } = await state.write((tx) => {
      const stored = tx.autopilotConfig()
      const current = stored ? [stored.ModifyIndex] : [0, UNWRITTEN_INDEX]
      if (CAS && !current.includes(Config.ModifyIndex)) return false
      tx.putAutopilotConfig(AutopilotConfig.of({ ...Config, CreateIndex: 0, ModifyIndex: 0 }))
      return true
    })
    return value
  },
})

const stamp = (wallMs: number): string => new Date(wallMs).toISOString().replace(/\.\d+Z$/, 'Z')

export const serverHealth = defineCallOperation({
  name: 'Operator.ServerHealth',
  args: DCSpecificRequest,
  reply: AutopilotHealthReply,
  scope: 'datacenter',
  authorize: (_, permissions) => requireRead(permissions),
  async run(context) {
    const { servers, healthy, failureTolerance } = await collectServerHealth(serversOf(context))
    return AutopilotHealthReply.of({
      Healthy: healthy,
      FailureTolerance: failureTolerance,
      Servers: servers.map(({ server, ...stats }) =>
        AutopilotServerHealth.of({
          ID: server.id,
          Name: server.name,
          Address: server.address,
          SerfStatus: SERF_STATUS[server.status],
          Version: server.version,
          Leader: server.leader,
          LastContact: stats.lastContactNs,
          LastTerm: stats.lastTerm,
          LastIndex: stats.lastIndex,
          Healthy: stats.healthy,
          Voter: server.voter,
          StableSince: stamp(server.sinceWallMs),
        }),
      ),
    })
  },
})

export const autopilotState = defineCallOperation({
  name: 'Operator.AutopilotState',
  args: DCSpecificRequest,
  reply: AutopilotState,
  scope: 'datacenter',
  authorize: (_, permissions) => requireRead(permissions),
  async run(context) {
    const { servers, healthy, failureTolerance } = await collectServerHealth(serversOf(context))
    const states = servers.map(({ server, ...stats }): [string, AutopilotServerState] => [
      server.id,
      AutopilotServerState.of({
        Server: {
          ID: server.id,
          Name: server.name,
          Address: server.address,
          NodeStatus: server.status,
          Version: server.version,
          Meta: server.meta,
          RaftVersion: 3,
          IsLeader: server.leader,
          NodeType: 'voter',
          Ext: null,
        },
        State: server.leader ? 'leader' : server.voter ? 'voter' : 'non-voter',
        Stats: { LastContact: stats.lastContactNs, LastTerm: stats.lastTerm, LastIndex: stats.lastIndex },
        Health: { Healthy: stats.healthy, StableSince: stamp(server.sinceWallMs) },
      }),
    ])
    return AutopilotState.of({
      Healthy: healthy,
      FailureTolerance: failureTolerance,
      Servers: Object.fromEntries(states),
      Leader: servers.find(({ server }) => server.leader)?.server.id ?? '',
      Voters: servers.flatMap(({ server }) => (server.voter ? [server.id] : [])).sort(),
    })
  },
})

/**
 * Status.*: server liveness, the current leader and the list of servers.
 */
import { DataSet, DCSpecificRequest, Empty, EmptyReadRequest, list, RaftStats, string } from '#codec'
import { callOperation } from '../operation.ts'

export const ping = callOperation({
  name: 'Status.Ping',
  args: EmptyReadRequest,
  reply: Empty,
  scope: 'here',
  publicReason: 'reveals only that the server is up',
  run: async () => Empty.of(),
})

/** Returns the leader's RPC address as "ip:port", or an empty string if there is no leader. */
export const leader = callOperation({
  name: 'Status.Leader',
  args: DCSpecificRequest,
  reply: string,
  scope: 'datacenter',
  publicReason: 'every client needs to know the servers',
  run: async ({ ports }) => ports.leaderAddress(),
})

/** Returns the "ip:port" of every server in the datacenter. */
export const peers = callOperation({
  name: 'Status.Peers',
  args: DCSpecificRequest,
  reply: list(string),
  scope: 'datacenter',
  publicReason: 'every client needs to know the servers',
  run: async ({ ports }) => [...ports.peers()],
})

/** Returns this server's replication progress. */
export const raftStats = callOperation({
  name: 'Status.RaftStats',
  args: EmptyReadRequest,
  reply: RaftStats,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  publicReason: 'every server needs to know the progress of the other servers',
  run: async ({ ports, state }) =>
    ports.servers?.ownStats() ?? RaftStats.of({ LastContact: '0', LastTerm: 1, LastIndex: state.index }),
})

/**
 * Returns the random ID that identifies this server's store (`DataSet`), or an empty string if the store has no ID yet.
 */
export const dataSet = callOperation({
  name: 'Hanse.DataSet',
  args: EmptyReadRequest,
  reply: DataSet,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  publicReason:
    'returns only a random ID, which the servers of a datacenter compare to verify that they share one store',
  run: async ({ state }) => state.read((tx) => tx.dataSet()).value ?? DataSet.of(),
})

/**
 * `hanse operator raft …`: lists a datacenter's servers, removes a dead server, and transfers leadership.
 */
import { errorMessageOf } from '#base'
import { nonNullList } from '#client'
import { RaftServer, struct } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'

const CONFIGURATION = {
  path: '/v1/operator/raft/configuration',
  kind: struct('RaftConfiguration', { Servers: nonNullList(RaftServer) }),
} as const
const TRANSFER_ERROR_PREFIX = 'Error transfering leadership'
const HEADER = ['Node', 'ID', 'Address', 'State', 'Voter', 'RaftProtocol', 'Commit Index', 'Trails Leader By']

/** Formats the peers with the same columns as Consul's CLI. */
function peersText(servers: readonly RaftServer[]): string {
  const leaderIndex = servers.find(({ Leader }) => Leader)?.LastIndex
  const rows = servers.map(({ Node, ID, Address, Leader, Voter, ProtocolVersion, LastIndex }) => {
    // A server that does not respond has the index 0.
    const behind = leaderIndex && LastIndex ? `${Math.max(0, leaderIndex - LastIndex)} commits` : 'unknown'
    const trails = Leader ? '-' : behind
    const state = Leader ? 'leader' : 'follower'
    return [Node, ID, Address, state, String(Voter), ProtocolVersion, String(LastIndex), trails]
  })
  return formatColumns([HEADER, ...rows])
}

export const listPeers: Command = {
  name: 'operator raft list-peers',
  help: `Lists the servers of a datacenter. Commit Index is the store revision that a server has applied, or 0 if the server does not respond.`,
  flags: API_FLAGS,
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const query = { stale: context.flags.bool('stale') }
      const doing = 'Error getting peers: Failed to retrieve raft configuration'
      const { Servers } = await agent.get(doing, CONFIGURATION, query)
      context.print(peersText(Servers))
      return 0
    }),
}

export const removePeer: Command = {
  name: 'operator raft remove-peer',
  help: `Removes a permanently dead server from the gossip pools, the catalog and the store. To remove a running server, run
"hanse leave" on that server.`,
  flags: {
    ...API_FLAGS,
    address: { kind: 'string', value: 'ip:port', help: 'Address of the server to remove' },
    id: { kind: 'string', value: 'id', help: 'ID of the server to remove' },
  },
  run(context) {
    const address = context.flags.string('address') ?? ''
    const id = context.flags.string('id') ?? ''
    if (address === '' && id === '') {
      throw cliError('ARGUMENTS', {
        message: 'Error removing peer: an address or id is required for the peer to remove',
      })
    }
    if (address !== '' && id !== '') {
      throw cliError('ARGUMENTS', { message: 'Error removing peer: cannot give both an address and id' })
    }
    return withAgentApi(context, async (agent) => {
      const query = id === '' ? { address } : { id }
      await agent.send('Error removing peer', 'DELETE', '/v1/operator/raft/peer', { query })
      context.print(id === '' ? `Removed peer with address "${address}"` : `Removed peer with id "${id}"`)
      return 0
    })
  },
}

export const transferLeader: Command = {
  name: 'operator raft transfer-leader',
  help: 'Transfers leadership to the server given by -id. Without -id, transfers it to any other live server.',
  flags: { ...API_FLAGS, id: { kind: 'string', value: 'id', help: 'ID of the new leader' } },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const query = { id: context.flags.string('id') }
      try {
        await agent.send(TRANSFER_ERROR_PREFIX, 'POST', '/v1/operator/raft/transfer-leader', { query })
      } catch (error) {
        if (!cliError.is(error, 'REQUEST_FAILED')) throw error
        // Matches Consul's message, which has no colon before the underlying error.
        const reason = `Failed to transfer leadership ${errorMessageOf(error.cause)}`
        throw cliError('REQUEST_FAILED', { doing: TRANSFER_ERROR_PREFIX, reason, hint: error.hint ?? '' }, error)
      }
      context.print('Success')
      return 0
    }),
}

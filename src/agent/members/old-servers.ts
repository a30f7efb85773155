/**
 * Keeps a starting server away from the store while its datacenter has a server that it cannot run beside.
 */
import { serversOfUnsupportedReleases } from '#federation'
import { type GossipPool, isConnectionRefused } from '#gossip'
import { agentError } from '../agent-errors.ts'

/** Limits the connections that gossip members can cause by claiming to be servers. */
const MAX_PROBED_SERVERS = 16

/** @throws SERVER_TOO_OLD */
export async function rejectOldServers(lan: Pick<GossipPool, 'members'>, datacenter: string): Promise<void> {
  const listed = serversOfUnsupportedReleases(lan.members())
    .filter((server) => server.status === 'alive' && server.datacenter === datacenter)
    .slice(0, MAX_PROBED_SERVERS)
  // Client agents list a stopped server as alive for some seconds.
  const stopped = await Promise.all(listed.map(({ address, rpcPort }) => isConnectionRefused(address, rpcPort)))
  const running = listed.filter((_, at) => !stopped[at]).map(({ node }) => JSON.stringify(node))
  if (running.length > 0) throw agentError('SERVER_TOO_OLD', { datacenter, servers: running.join(', ') })
}

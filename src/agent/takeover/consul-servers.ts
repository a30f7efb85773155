/**
 * Finds and probes the Consul servers of this datacenter.
 */
import { errorMessageOf, formatHostPort, isUnknownRpcMethod, parseHostPort } from '#base'
import { type ConsulServer, ConsulServerProbe, EmptyReadRequest, encode } from '#codec'
import { status } from '#endpoints'
import { type LocalServerRpcClient, parseServerMember } from '#federation'
import { isConnectionRefused, type Member } from '#gossip'
import { netError } from '#net'

const CALL_TIMEOUT_MS = 2_000

/** Returns the live members whose tags claim that they are Consul servers of a datacenter. */
export function claimedConsulServers(members: readonly Member[], datacenter: string): readonly ConsulServer[] {
  return members.flatMap((member) => {
    const server = member.status === 'alive' ? parseServerMember(member) : undefined
    if (server === undefined || server.isHanse || server.datacenter !== datacenter) return []
    return { Name: server.node, Address: formatHostPort(server.address, server.rpcPort) }
  })
}

/**
 * Calls a method that only Hanse has. The state is "running" only if the peer, authenticated by its server certificate,
 * does not know the method. A gossip member cannot cause that by pointing its tags at another program.
 */
export async function probeConsulServer(
  calls: Pick<LocalServerRpcClient, 'call'>,
  { Name, Address }: ConsulServer,
): Promise<ConsulServerProbe> {
  const body = encode(EmptyReadRequest, EmptyReadRequest.of())
  try {
    await calls.call({ address: Address, node: Name, method: status.storeId.name, body, timeoutMs: CALL_TIMEOUT_MS })
    return ConsulServerProbe.of({ Name, State: 'unknown', Error: `a Hanse server listens at ${Address}` })
  } catch (error) {
    const reason = errorMessageOf(error)
    if (netError.is(error, 'RPC_REMOTE') && isUnknownRpcMethod(error, 'service'))
      return ConsulServerProbe.of({ Name, State: 'running' })
    // A stopping server closes its port first, but fails the calls on a pooled connection until it exits.
    const isPooled = netError.is(error) && !error.code.startsWith('DIAL_')
    const isStopped = netError.is(error, 'DIAL_REFUSED') || (isPooled && (await refusesConnections(Address)))
    return ConsulServerProbe.of({ Name, State: isStopped ? 'stopped' : 'unknown', Error: reason })
  }
}

async function refusesConnections(address: string): Promise<boolean> {
  const at = parseHostPort(address, 0)
  return at !== undefined && isConnectionRefused(at.host, at.port)
}

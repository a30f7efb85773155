/**
 * Decides whether a mesh gateway on a machine needs a tunnel agent, from its flags and its datacenter's servers.
 */
import { SECOND_MS, sleep, systemClock } from '#base'
import { AGENT_MEMBERS_RESOURCE, type HttpClient } from '#client'
import { OUTBOUND_ONLY_TAG, TUNNELS_TAG, type TunnelRole } from '#mesh'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

const ALIVE = 1
const FAILED = 4
/** How long to wait for a client agent that has started together with the gateway to find a server. */
const JOIN_TIMEOUT_MS = 5 * SECOND_MS
const POLL_MS = 250

/** Returns no servers if the agent or the token shows none, because a gateway without tunnels does not need them. */
async function fetchServers(client: HttpClient, signal: AbortSignal) {
  const deadlineMs = systemClock.nowMs() + JOIN_TIMEOUT_MS
  for (;;) {
    const members = await client.get(AGENT_MEMBERS_RESOURCE, { signal, timeoutMs: JOIN_TIMEOUT_MS }).catch(() => [])
    const having = (status: number) =>
      members.filter(({ Tags, Status }) => Tags['role'] === 'consul' && Status === status)
    const servers = having(ALIVE).length > 0 ? having(ALIVE) : having(FAILED)
    if (servers.length > 0 || members.length !== 1 || systemClock.nowMs() >= deadlineMs) return servers
    await sleep(systemClock, POLL_MS)
  }
}

/**
 * Returns undefined for a gateway without a tunnel agent.
 *
 * @param registersMeshGateway - whether the command registers a mesh gateway
 * @throws ARGUMENTS, TUNNEL_NOT_POSSIBLE
 */
export async function resolveTunnelRole(
  { flags, signal }: CommandContext,
  client: HttpClient,
  registersMeshGateway: boolean,
): Promise<TunnelRole | undefined> {
  const [flag, other] = ['accept-tunnels', 'outbound-only'].filter((name) => flags.bool(name))
  if (other) throw cliError('ARGUMENTS', { message: `-${flag} and -${other} cannot be used together` })
  if (!registersMeshGateway) {
    if (flag) throw cliError('ARGUMENTS', { message: `-${flag} requires -gateway=mesh and -register` })
    return undefined
  }
  const servers = await fetchServers(client, signal)
  const isOutboundOnly = servers.some(({ Tags }) => Tags[OUTBOUND_ONLY_TAG] === '1')
  if (!flag) return isOutboundOnly ? 'outbound' : undefined
  const impossible = (reason: string) => cliError('TUNNEL_NOT_POSSIBLE', { reason })
  const ofConsul = servers.find(({ Tags }) => Tags[TUNNELS_TAG] !== '1')
  if (ofConsul) throw impossible(`tunnels need Hanse, but server "${ofConsul.Name}" runs Consul`)
  if (flag === 'accept-tunnels') {
    if (isOutboundOnly) throw impossible('its datacenter is outbound-only, so it cannot accept tunnels')
    return 'accept'
  }
  if (servers.length > 0 && !isOutboundOnly)
    throw impossible('-outbound-only needs servers with federation.outbound_only')
  return 'outbound'
}

/**
 * What gossip says about a datacenter's client agents, whose certificates and CAs no server tracks.
 */
import { isHanseBuild } from '#base'
import type { GossipPool, Member } from '#gossip'
import type { ConfigWithTlsIdentities } from '../settings.ts'

/** How a client agent stands to a rotation of the local CA: one of the values below, or the last rotation's ID. */
export const LOCAL_CA_TAG = 'lca'
const [NO_CA, OWN_CERTIFICATE, NOT_ROTATED] = ['none', 'cert', '-']
const MAX_NAMES = 3
const MAX_NAME_LENGTH = 40

const clientAgentsOf = (lan: GossipPool) =>
  lan.members().filter(({ tags, status }) => tags.role === 'node' && status !== 'left')

/** Whether the LAN pool has a client agent that has not left. */
export const hasClientAgents = (lan: GossipPool): boolean => clientAgentsOf(lan).length > 0

/** Whether one of those agents runs Consul. */
export const hasConsulAgents = (lan: GossipPool): boolean => clientAgentsOf(lan).some(({ tags }) => !isHanseBuild(tags))

/** Returns the value of a client agent's `LOCAL_CA_TAG`. @param rotation - the ID of the last one that it has followed */
export function localCaTagOf({ config, server }: ConfigWithTlsIdentities, rotation = NOT_ROTATED): string {
  if (!server?.caPem) return NO_CA
  return server.certPem !== '' && !config.autoEncrypt.tls ? OWN_CERTIFICATE : rotation
}

/** Names the first agents that have the same reason as the first one. Empty if none has a reason. */
function describeAgents(lan: GossipPool, reasonOf: (agent: Member) => string | undefined): string {
  const agents = clientAgentsOf(lan).filter(reasonOf)
  const [first] = agents.sort((a, b) => (a.name < b.name ? -1 : 1))
  if (!first) return ''
  const alike = agents.filter((each) => reasonOf(each) === reasonOf(first)).slice(0, MAX_NAMES)
  const names = alike.map(({ name }) => `"${name.replace(/\p{Cc}/gu, '?').slice(0, MAX_NAME_LENGTH)}"`).join(', ')
  return `client agent ${names} (${reasonOf(first)})${agents.length > alike.length ? ' and others' : ''}`
}

/** Describes the client agents that a rotation of the local CA could cut off, also failed ones. */
export const agentsAgainstLocalCaRotation = (lan: GossipPool): string =>
  describeAgents(lan, ({ tags, status }) => {
    const down = status === 'alive' ? '' : ', and is down'
    if (tags[LOCAL_CA_TAG] === OWN_CERTIFICATE) return `has a cert_file instead of auto_encrypt${down}`
    return tags[LOCAL_CA_TAG] ? undefined : `${isHanseBuild(tags) ? 'has not reported its CA' : 'runs Consul'}${down}`
  })

/** Describes the client agents that may still trust the CA that a rotation has retired. */
export const agentsBehindLocalCaRotation = (lan: GossipPool, id: string): string =>
  describeAgents(lan, ({ tags, status }) => {
    if ([undefined, NO_CA, OWN_CERTIFICATE, id].includes(tags[LOCAL_CA_TAG])) return undefined
    return status === 'alive' ? 'still trusts the old CA' : 'is down: start it, or run `hanse force-leave`'
  })

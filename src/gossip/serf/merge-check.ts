/**
 * Pool admission rules. LAN members must be in this datacenter and have unique node IDs. If they advertise trusted CAs,
 * they must have a CA in common with this node. WAN members must be servers.
 *
 * Checked on every alive message and before a join's push/pull is merged. No I/O.
 *
 * Source: docs/protocol/gossip.md §15.
 */
import type { ConfigMismatchKind, GossipPoolName } from '../api.ts'

export interface MergeCandidate {
  readonly name: string
  /** The node's gossip address, as "ip:port". */
  readonly address: string
  readonly tags: Readonly<Record<string, string>>
}

export interface MergeRejection {
  readonly kind: ConfigMismatchKind
  readonly node: MergeCandidate
  /** The error shown to the joining node. */
  readonly reason: string
}

export interface PoolIdentity {
  readonly pool: GossipPoolName
  readonly localName: string
  readonly datacenter: string
  readonly nodeId: string
  /** This node's trusted CAs, in the format of `TRUSTED_CAS_TAG`. If undefined, members with any CA are accepted. */
  readonly authorities?: string | undefined
}

/** The member tag that lists the key hashes of a server's trusted CAs, separated by commas. Consul ignores this tag. */
export const TRUSTED_CAS_TAG = 'ca'

const INTEGER = /^[+-]?\d+$/
const OPTIONAL_INTEGERS = /^(expect|wan_join_port|raft_vsn|ft_.*|sl_.*)$/

/** Whether the tags identify a server. */
export function hasServerTags(tags: Readonly<Record<string, string>>): boolean {
  if (tags['role'] !== 'consul') return false
  if (!INTEGER.test(tags['port'] ?? '') || !INTEGER.test(tags['vsn'] ?? '')) return false
  if (!/^\d+\.\d+\.\d+/.test(tags['build'] ?? '')) return false
  const optional = Object.entries(tags).filter(([tag]) => OPTIONAL_INTEGERS.test(tag))
  if (!optional.every(([, value]) => INTEGER.test(value))) return false
  const grpcPorts = ['grpc_port', 'grpc_tls_port'].filter((tag) => tags[tag] !== undefined)
  return grpcPorts.length === 0 || grpcPorts.some((tag) => Number(tags[tag]) > 0)
}

/** Whether two `TRUSTED_CAS_TAG` values have a CA in common. Always true if either tag is absent. */
function shareCa(a: string | undefined, b: string | undefined): boolean {
  if (a === undefined || b === undefined) return true
  const known = new Set(a.split(','))
  return b.split(',').some((authority) => known.has(authority))
}

const sameId = (a: string | undefined, b: string | undefined): boolean =>
  a !== undefined && a !== '' && a.toLowerCase() === b?.toLowerCase()

/**
 * Returns the first reason to reject these nodes from the pool, if any.
 *
 * @param known - looks up whether a member with a different name already has a given node ID
 */
export function findMergeRejection(
  us: PoolIdentity,
  nodes: readonly MergeCandidate[],
  known: (nodeId: string, exceptName: string) => string | undefined = () => undefined,
): MergeRejection | undefined {
  if (us.pool === 'wan') {
    const other = nodes.find((node) => !hasServerTags(node.tags))
    return other && { kind: 'not-a-server', node: other, reason: `Member '${other.name}' is not a server` }
  }
  const holders = new Map<string, string>()
  for (const node of nodes) {
    const datacenter = node.tags['dc'] ?? ''
    if (datacenter !== us.datacenter) {
      const reason = `Member '${node.name}' part of wrong datacenter '${datacenter}'`
      return { kind: 'wrong-datacenter', node, reason }
    }
    if (!shareCa(us.authorities, node.tags[TRUSTED_CAS_TAG])) {
      const reason = `Member '${node.name}' does not trust the same CA as '${us.localName}'`
      return { kind: 'another-ca', node, reason }
    }
    const id = node.tags['id']
    if (id === undefined || id === '') continue
    const claimedUs = sameId(id, us.nodeId) && node.name !== us.localName
    const holder = claimedUs ? us.localName : (holders.get(id.toLowerCase()) ?? known(id.toLowerCase(), node.name))
    if (holder !== undefined && holder !== node.name) {
      const reason = `Member '${node.name}' has conflicting node ID '${id}' with member '${holder}'`
      return { kind: 'node-id', node, reason }
    }
    holders.set(id.toLowerCase(), node.name)
  }
  return undefined
}

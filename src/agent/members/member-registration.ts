/**
 * Builds the desired catalog registration of a LAN pool member: a node with a `serfHealth` check, plus the "consul"
 * service for a server. No I/O.
 *
 * Source: docs/protocol/federation.md §6; test/vectors/http.json.
 */
import { isDeepStrictEqual } from 'node:util'
import { CONSUL_VERSION } from '#base'
import { DEFAULT_WEIGHTS, HealthCheck, type Node, NodeService, RegisterRequest } from '#codec'
import { parseServerMember } from '#federation'
import type { Member } from '#gossip'
import type { ReadTx } from '#state'

export const SERF_HEALTH_CHECK_ID = 'serfHealth'
/** The service under which every server is registered. */
export const CONSUL_SERVICE_NAME = 'consul'
const UUID = /^[0-9a-f]{8}-([0-9a-f]{4}-){3}[0-9a-f]{12}$/i

/**
 * The fields of this server's catalog node that gossip does not distribute. Every agent registers these fields
 * for its own node.
 */
export interface LocalNodeFields {
  readonly name: string
  readonly address: string
  readonly taggedAddresses: Readonly<Record<string, string>>
  readonly meta: Readonly<Record<string, string>>
  readonly locality?: NonNullable<Node['Locality']>
}

function consulService(member: Member): NodeService | null {
  const server = parseServerMember(member)
  if (!server) return null
  return NodeService.of({
    ID: CONSUL_SERVICE_NAME,
    Service: CONSUL_SERVICE_NAME,
    Tags: [],
    Port: server.rpcPort,
    Weights: DEFAULT_WEIGHTS,
    Meta: {
      grpc_port: member.tags['grpc_port'] ?? '0',
      grpc_tls_port: member.tags['grpc_tls_port'] ?? '0',
      non_voter: 'false',
      raft_version: '3',
      read_replica: 'false',
      serf_protocol_current: String(member.protocolCur),
      serf_protocol_max: String(member.protocolMax),
      serf_protocol_min: String(member.protocolMin),
      version: server.build || CONSUL_VERSION,
    },
  })
}

/**
 * Returns the registration that a non-leader server writes for its own node. It omits the `serfHealth` check and the
 * "consul" service, which the leader writes.
 */
export function buildFollowerSelfRegistration(member: Member, own: LocalNodeFields): RegisterRequest {
  return { ...buildMemberRegistration(member, own, undefined), Service: null, Check: null }
}

/** Returns the node ID in a member's tags, or "" if there is no valid ID. */
export function nodeIdFromTags(tags: Member['tags']): string {
  const id = tags.id ?? ''
  return UUID.test(id) ? id.toLowerCase() : ''
}

/** Returns the registration of a pool member, whether alive or failed. */
export function buildMemberRegistration(
  member: Member,
  own: LocalNodeFields,
  registered: Node | undefined,
): RegisterRequest {
  const alive = member.status === 'alive'
  const ours = member.name === own.name
  const id = nodeIdFromTags(member.tags)
  return RegisterRequest.of({
    Node: member.name,
    ID: id,
    Address: ours ? own.address : member.address,
    TaggedAddresses: ours ? own.taggedAddresses : null,
    NodeMeta: ours ? own.meta : null,
    Locality: (ours && own.locality) || null,
    // Do not overwrite another node's tagged addresses and metadata, which the agent on that node maintains.
    SkipNodeUpdate: !ours && registered?.ID === id && registered.Address === member.address,
    Service: alive ? consulService(member) : null,
    Check: healthOf(member.name, alive),
  })
}

/** Builds the `serfHealth` check, which reflects gossip reachability. */
function healthOf(Node: string, alive: boolean): HealthCheck {
  return HealthCheck.of({
    Node,
    CheckID: SERF_HEALTH_CHECK_ID,
    Name: 'Serf Health Status',
    Status: alive ? 'passing' : 'critical',
    Output: alive ? 'Agent alive and reachable' : 'Agent not live or unreachable',
  })
}

const MISSING_SINCE_PREFIX = 'not found in the LAN pool since '

/**
 * Returns a registration that only marks a node as unreachable. The `serfHealth` check's notes record when the node
 * went missing, so that later leaders know how long it has been gone.
 */
export function buildFailedNodeRegistration({ Node, ID, Address }: Node, sinceWallMs: number): RegisterRequest {
  const Check = { ...healthOf(Node, false), Notes: `${MISSING_SINCE_PREFIX}${new Date(sinceWallMs).toISOString()}` }
  return RegisterRequest.of({ Node, ID, Address, SkipNodeUpdate: true, Check })
}

/** Returns the wall-clock time since which a node has been marked unreachable, or undefined. */
export function nodeUnreachableSinceMs({ Notes }: HealthCheck): number | undefined {
  const sinceMs = Notes.startsWith(MISSING_SINCE_PREFIX)
    ? Date.parse(Notes.slice(MISSING_SINCE_PREFIX.length))
    : Number.NaN
  return Number.isNaN(sinceMs) ? undefined : sinceMs
}

/** Whether the catalog already matches a registration. */
export function catalogMatchesRegistration(tx: ReadTx, request: RegisterRequest): boolean {
  const { Node, Service, Check } = request
  const node = tx.nodes.get(Node)
  const check = tx.checks.get(Node, SERF_HEALTH_CHECK_ID)
  if (!node || (Check && (check?.Status !== Check.Status || check.Output !== Check.Output))) return false
  if (!request.SkipNodeUpdate) {
    const same = (key: 'ID' | 'Address' | 'TaggedAddresses' | 'Locality') => isDeepStrictEqual(node[key], request[key])
    if (!same('ID') || !same('Address') || !same('TaggedAddresses') || !same('Locality')) return false
    if (!isDeepStrictEqual(node.Meta, request.NodeMeta)) return false
  }
  if (Service === null) return true
  const held = tx.services.get(Node, Service.ID)
  const plain = (service: NodeService | undefined) => service && { ...service, CreateIndex: 0, ModifyIndex: 0 }
  return isDeepStrictEqual(plain(held), plain(Service))
}

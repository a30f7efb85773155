/**
 * Server gossip tags: builds this server's tags, and parses those of other servers.
 *
 * Other gossip members only treat a member as a server if all its tags parse, so the builder and the parser are in one
 * file.
 *
 * Source: docs/protocol/gossip.md §15.
 */
import { createHash } from 'node:crypto'
import { CONSUL_VERSION, HANSE_BUILD_SUFFIX, isHanseBuild, PROTOCOL_VERSION } from '#base'
import { certificatesFromPem } from '#codec'
import { type GossipEvent, type GossipPool, type Member, type MemberEvent, TRUSTED_CAS_TAG } from '#gossip'
import { FEATURE_TAGS, type PeerFeature, RELEASE_FEATURE_TAGS, supports } from './peer-features.ts'

/**
 * The gossip tag with the highest store schema version that a server can read. The tag is named like Consul's feature
 * flags, so that Consul servers accept and ignore it.
 */
const SCHEMA_TAG = 'ft_schema'

/** Inputs for a server's gossip tags. */
export interface ServerTagOptions {
  readonly datacenter: string
  readonly nodeId: string
  readonly rpcPort: number
  /** Whether this is the only server in its datacenter. */
  readonly bootstrap: boolean
  /** The expected number of servers, if more than one. */
  readonly expect?: number
  readonly useTls: boolean
  readonly outboundOnly?: boolean
  /** WAN tags only. */
  readonly authenticatesDatacenters?: boolean
  /** The CAs that the server port trusts; LAN tags only. */
  readonly caPem?: string | undefined
  readonly acls: boolean
  /** The highest store schema version that the server can read; LAN tags only. */
  readonly schema?: number
  /** The server's gRPC port; -1 if gRPC is disabled. */
  readonly grpcPort: number
  readonly grpcTlsPort: number
}

/**
 * Builds a server's gossip tags. They are the same in the LAN and WAN pools, except that some appear only in the LAN
 * pool, such as the trusted CAs and `wan_join_port` (used to flood-join the WAN).
 */
export function buildServerGossipTags(options: ServerTagOptions, wanJoinPort?: number): Record<string, string> {
  const tags: Record<string, string> = {
    role: 'consul',
    dc: options.datacenter,
    segment: '',
    id: options.nodeId,
    vsn: String(PROTOCOL_VERSION.current),
    vsn_min: String(PROTOCOL_VERSION.min),
    vsn_max: String(PROTOCOL_VERSION.max),
    raft_vsn: '3',
    build: `${CONSUL_VERSION}${HANSE_BUILD_SUFFIX}`,
    port: String(options.rpcPort),
    acls: options.acls ? '1' : '0',
    ...RELEASE_FEATURE_TAGS,
  }
  if (options.bootstrap) tags.bootstrap = '1'
  if (options.expect !== undefined) tags.expect = String(options.expect)
  if (options.useTls) tags.use_tls = '1'
  if (options.authenticatesDatacenters) tags[FEATURE_TAGS.authenticatesDatacenters] = '1'
  if (options.outboundOnly) tags[FEATURE_TAGS.outboundOnly] = '1'
  if (options.grpcPort > 0) tags.grpc_port = String(options.grpcPort)
  if (options.grpcTlsPort > 0) tags.grpc_tls_port = String(options.grpcTlsPort)
  if (wanJoinPort !== undefined) tags.wan_join_port = String(wanJoinPort)
  if (options.schema !== undefined) tags[SCHEMA_TAG] = String(options.schema)
  const authorities = caFingerprintsOf(options.caPem ?? '')
  if (authorities !== undefined) tags[TRUSTED_CAS_TAG] = authorities
  return tags
}

/** Updates this server's tag after its CAs have changed, so that servers with only the new CA can join. */
export async function advertiseTrustedCas(lan: GossipPool, caPem: string): Promise<void> {
  const { [TRUSTED_CAS_TAG]: before, ...tags } = lan.member(lan.localName)?.tags ?? {}
  const now = caFingerprintsOf(caPem)
  if (before !== undefined && now !== before) await lan.setTags({ ...tags, ...(now && { [TRUSTED_CAS_TAG]: now }) })
}

/** Length of the truncated hash of a CA's public key. */
const CA_FINGERPRINT_BYTES = 8
/**
 * Maximum number of trusted CAs in a server's tags. Gossip allows 512 bytes for all of a node's tags, so a server that
 * trusts more CAs than this advertises none.
 */
const MAX_ADVERTISED_CAS = 8

/**
 * Returns fingerprints of the public keys of a bundle's CAs, which do not change when a certificate is renewed. Returns
 * undefined if the bundle has no CAs or too many to advertise.
 */
function caFingerprintsOf(caPem: string): string | undefined {
  if (caPem.trim() === '') return undefined
  const names = certificatesFromPem(caPem, 'ca_file').map(({ publicKey }) => {
    const key = publicKey.export({ type: 'spki', format: 'der' })
    return createHash('sha256').update(key).digest().subarray(0, CA_FINGERPRINT_BYTES).toString('base64url')
  })
  const all = [...new Set(names)].sort()
  return all.length > MAX_ADVERTISED_CAS ? undefined : all.join()
}

/** A gossip member whose tags identify it as a server. */
export interface ServerMember {
  /** Node name without the datacenter. */
  readonly node: string
  readonly datacenter: string
  readonly address: string
  readonly rpcPort: number
  readonly nodeId: string
  readonly build: string
  /** Whether the server runs Hanse rather than Consul. */
  readonly isHanse: boolean
  /** For supports(). */
  readonly tags: Member['tags']
  /** The highest store schema version that the server can read; 1 if not advertised. */
  readonly schema: number
  /** Whether the server's datacenter has ACLs enabled; undefined if not advertised. */
  readonly acls: boolean | undefined
  readonly status: Member['status']
}

/**
 * Whether these DNS SANs identify a server certificate. If `datacenter` is given, the server must be in that
 * datacenter. Client agents and gateways may have certificates from the same CA, but their certificates have no server
 * SAN.
 */
export function isServerCertificate(dnsNames: readonly string[], domain: string, datacenter?: string): boolean {
  const end = `.${domain.toLowerCase()}`
  return dnsNames.some((given) => {
    const name = given.toLowerCase()
    if (!name.startsWith('server.') || !name.endsWith(end)) return false
    const of = name.slice('server.'.length, -end.length)
    return datacenter === undefined ? /^[^.]+$/.test(of) : of === datacenter.toLowerCase()
  })
}

/** Returns the datacenter, in lower case, of the first server name among a certificate's DNS SANs. */
export function datacenterOfCertificate(dnsNames: readonly string[], domain: string): string | undefined {
  const name = dnsNames.find((each) => isServerCertificate([each], domain))
  return name?.toLowerCase().split('.')[1]
}

/** Returns the datacenter in a DNS SAN such as `client.dc1.consul` or `cli.dc1.consul`, in lower case. */
export function datacenterOfClientCertificate(dnsNames: readonly string[], domain: string): string | undefined {
  const prefix = /^(?:client|cli)\./i
  const asServers = dnsNames.flatMap((name) => (prefix.test(name) ? [name.replace(prefix, 'server.')] : []))
  return datacenterOfCertificate(asServers, domain)
}

const INTEGER = /^-?\d+$/

/** Members are immutable, and periodic checks parse all of them many times a second. */
const parsedMembers = new WeakMap<Member, ServerMember | undefined>()

/**
 * Parses a member's server tags.
 * @returns undefined if the member is not a server
 */
export function parseServerMember(member: Member): ServerMember | undefined {
  return parsedMembers.getOrInsertComputed(member, parseTags)
}

function parseTags(member: Member): ServerMember | undefined {
  const { tags } = member
  const build = /^\d+\.\d+\.\d+/.exec(tags.build ?? '')
  const rpcPort = Number(tags.port)
  if (tags.role !== 'consul' || !build || !INTEGER.test(tags.port ?? '') || !INTEGER.test(tags.vsn ?? ''))
    return undefined
  const optional = Object.entries(tags).filter(([tag]) => /^(expect|wan_join_port|raft_vsn|ft_.*|sl_.*)$/.test(tag))
  if (optional.some(([, value]) => !INTEGER.test(value))) return undefined
  const grpcPorts = [tags.grpc_port, tags.grpc_tls_port].filter((port) => port !== undefined)
  if (grpcPorts.length > 0 && !grpcPorts.some((port) => Number(port) > 0)) return undefined
  const datacenter = tags.dc ?? ''
  const suffix = `.${datacenter}`
  return {
    node: member.name.endsWith(suffix) ? member.name.slice(0, -suffix.length) : member.name,
    datacenter,
    address: member.address,
    rpcPort,
    nodeId: tags.id ?? '',
    build: build[0],
    isHanse: isHanseBuild(tags),
    tags,
    schema: Number(tags[SCHEMA_TAG] ?? 1),
    acls: tags.acls === '1' ? true : tags.acls === '0' ? false : undefined,
    status: member.status,
  }
}

/** Returns the servers among the members. Failed servers are included, since they may recover. */
export const serversAmong = (members: readonly Member[]): readonly ServerMember[] =>
  members.flatMap((member) =>
    member.status === 'left' || member.status === 'none' ? [] : (parseServerMember(member) ?? []),
  )

/** Lists the servers that lack a feature, including failed ones. A member of both pools is listed once. */
export function serversWithout(members: readonly Member[], feature: PeerFeature): readonly ServerMember[] {
  const unaware = serversAmong(members).filter((server) => !supports(server, feature))
  return [...new Map(unaware.map((server) => [`${server.node}.${server.datacenter}`, server])).values()]
}

/** Returns the datacenters that have no server in the member list yet, as after startup. */
export function datacentersWithoutServers(
  members: readonly Member[],
  datacenters: readonly string[],
): readonly string[] {
  const heard = new Set(members.map((member) => parseServerMember(member)?.datacenter))
  return [...new Set(datacenters)].filter((name) => !heard.has(name))
}

/**
 * Whether a gossip event involves a server. Most events do not, since a datacenter may have thousands of client agents.
 */
export function isServerMemberEvent(event: GossipEvent): event is MemberEvent {
  return 'members' in event && event.members.some((member) => parseServerMember(member) !== undefined)
}

/** Lists the servers, including failed ones, whose release of Hanse cannot run beside this one. */
export const serversOfUnsupportedReleases = (members: readonly Member[]): readonly ServerMember[] =>
  serversWithout(members, 'hanseExtensions').filter(({ isHanse }) => isHanse)

/** Names what a server without Hanse's extensions runs. */
export const productOf = ({ isHanse }: Pick<ServerMember, 'isHanse'>): string =>
  isHanse ? 'an unsupported release of Hanse' : 'Consul'

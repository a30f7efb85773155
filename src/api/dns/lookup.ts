/**
 * Parses a DNS name into a lookup: a node, a service, an address, the zone itself, or a name outside our domains
 * (`foreign`). The functions are pure.
 */
import { bytesToIp } from '#base'
import { CLUSTER_SET_DOMAIN, DEFAULT_NAMESPACE, isNamespaceName, isPeerName, qualifiedName } from '#mesh'
import { type ClusterSetLookup, parseClusterSetLookup } from './cluster-set.ts'

/** The fields common to all lookups that are scoped to a datacenter. */
interface InDatacenter {
  readonly datacenter: string
  readonly domain: string
  /** The cluster peer among whose exports to look. `datacenter` is then the local one. */
  readonly peer?: string
  /**
   * The fallback for an ambiguous DNS name, used if `datacenter` does not exist. For example, `shop` in
   * `web.virtual.shop.consul` is tried as a datacenter first, then as a namespace, and then as a peer.
   */
  readonly otherwise?: DatacenterLookup
}

type DatacenterLookup = InDatacenter &
  (
    | { readonly kind: 'node'; readonly node: string }
    | {
        readonly kind: 'service'
        readonly service: string
        readonly tag: string
        /** Selects the service's own instances, its mesh-capable instances, or its ingress gateways. */
        readonly of: 'service' | 'connect' | 'ingress'
      }
    /** The virtual IP of a service, of one of its named ports or of one of its pods. */
    | {
        readonly kind: 'virtual'
        readonly service: string
        /**
         * Selects one port or pod of the service. The value is matched against port names first, then against pod host
         * names. Empty for the service as a whole.
         */
        readonly part: string
      }
    /** A prepared query, by name or ID. */
    | { readonly kind: 'query'; readonly query: string }
  )

export type DnsLookup =
  | DatacenterLookup
  | ClusterSetLookup
  | { readonly kind: 'address'; readonly address: string; readonly domain: string }
  | { readonly kind: 'reverse'; readonly address: string; readonly domain: string }
  /** A name in our zone that matches no lookup form. */
  | { readonly kind: 'nothing'; readonly domain: string }
  | { readonly kind: 'foreign' }

const CLUSTER_SET_LABELS = CLUSTER_SET_DOMAIN.split('.')
const KINDS = ['node', 'service', 'connect', 'virtual', 'ingress', 'query', 'addr'] as const
type KindName = (typeof KINDS)[number]

/** The domains that this DNS server is authoritative for, and the default datacenter. */
export interface DnsZone {
  readonly domain: string
  readonly altDomain: string
  readonly datacenter: string
}

/** Parses a DNS question name into a lookup. @param questionLabels - the labels of the name, in upper or lower case */
export function parseDnsLookup(questionLabels: readonly string[], zone: DnsZone): DnsLookup {
  const labels = questionLabels.map((label) => label.toLowerCase())
  const reverse = reverseAddress(labels)
  if (reverse !== undefined) return { kind: 'reverse', address: reverse, domain: zone.domain }
  for (const domain of [zone.domain, zone.altDomain]) {
    const suffix = domain.toLowerCase().split('.')
    if (domain !== '' && endsWith(labels, suffix)) return inZone(labels.slice(0, -suffix.length), domain, zone)
  }
  if (endsWith(labels, CLUSTER_SET_LABELS)) return parseClusterSetLookup(labels.slice(0, -CLUSTER_SET_LABELS.length))
  return { kind: 'foreign' }
}

function endsWith(labels: readonly string[], suffix: readonly string[]): boolean {
  const offset = labels.length - suffix.length
  return offset >= 0 && suffix.every((label, index) => labels[offset + index] === label)
}

/**
 * Parses a name in this server's zone. If the name is ambiguous, the interpretation without a namespace takes
 * precedence.
 */
function inZone(parts: readonly string[], domain: string, zone: DnsZone): DnsLookup {
  const labeled = parts.at(-1) === 'peer' ? ofPeer(parts.slice(0, -1), domain, zone) : undefined
  if (labeled !== undefined) return labeled
  const plain = withoutNamespace(parts, domain, zone)
  if (plain !== undefined && !('datacenter' in plain && plain.datacenter !== zone.datacenter)) return plain
  const namespaced = withLabels(parts, domain, zone) ?? withBareNamespace(parts, domain, zone)
  const mayBePeer = ![zone.datacenter, 'dc', 'ap', 'ns'].includes(parts.at(-1) ?? '')
  const bare = mayBePeer ? ofPeer(parts, domain, zone) : undefined
  const readings = [plain, namespaced, bare?.kind === 'virtual' ? bare : undefined].filter((each) => each !== undefined)
  if (readings.length === 0) return { kind: 'nothing', domain }
  return readings.reduceRight((otherwise, first) => ({ ...first, otherwise }))
}

/** Parses `….<kind>[.<namespace>.ns][.<partition>.ap].<peer>` and `<service>.virtual.<namespace>.<peer>`. */
function ofPeer(parts: readonly string[], domain: string, zone: DnsZone): DatacenterLookup | undefined {
  const [rest, peer = ''] = [parts.slice(0, -1), parts.at(-1)]
  if (!isPeerName(peer) || rest.at(-1) === 'dc') return undefined
  const kind = kindName(rest.at(-1))
  const lookup = kind
    ? ofKind(kind, rest.slice(0, -1), zone.datacenter, domain)
    : rest.at(-2) === 'virtual'
      ? withBareNamespace(rest, domain, zone)
      : withLabels(rest, domain, zone)
  // A peer exports neither named ports nor pods, and its gateways have no DNS name.
  const isExported =
    lookup?.kind === 'node' ||
    (lookup?.kind === 'service' && lookup.of === 'service') ||
    (lookup?.kind === 'virtual' && lookup.part === '')
  return isExported ? { ...lookup, peer } : undefined
}

function withoutNamespace(parts: readonly string[], domain: string, zone: DnsZone): DnsLookup | undefined {
  const { rest, datacenter } = explicitDatacenter(parts)
  const split = splitKind(rest)
  if (split === undefined || (datacenter !== undefined && split.datacenter !== undefined)) return undefined
  return ofKind(split.kind, split.name, datacenter ?? split.datacenter ?? zone.datacenter, domain)
}

/** Parses `….<kind>[.<namespace>.ns][.<partition>.ap][.<datacenter>.dc]`. The only partition is `default`. */
function withLabels(parts: readonly string[], domain: string, zone: DnsZone): DatacenterLookup | undefined {
  let rest = parts
  const take = (label: string) => {
    const value = rest.at(-1) === label ? rest.at(-2) : undefined
    if (value !== undefined) rest = rest.slice(0, -2)
    return value
  }
  const [datacenter = zone.datacenter, partition, namespace] = [take('dc'), take('ap'), take('ns')]
  if ((partition ?? namespace) === undefined || (partition ?? 'default') !== 'default') return undefined
  const split = splitKind(rest)
  if (split === undefined || split.datacenter !== undefined) return undefined
  const lookup = ofKind(split.kind, split.name, datacenter, domain)
  // Accept a node lookup only without a namespace label, because nodes belong to a partition but not to a namespace.
  return lookup?.kind === 'node' && namespace === undefined ? lookup : inNamespace(lookup, namespace)
}

/** Parses `….<kind>.<namespace>.<datacenter>` and `….virtual.<namespace>`. */
function withBareNamespace(parts: readonly string[], domain: string, zone: DnsZone): DatacenterLookup | undefined {
  const [namespace, datacenter] = parts.slice(-2)
  if (namespace === 'virtual')
    return inNamespace(ofKind('virtual', parts.slice(0, -2), zone.datacenter, domain), parts.at(-1))
  const kind = kindName(parts.at(-3))
  const isLabel = datacenter === 'dc' || datacenter === 'ap' || datacenter === 'peer'
  if (kind === undefined || datacenter === undefined || isLabel) return undefined
  return inNamespace(ofKind(kind, parts.slice(0, -3), datacenter, domain), namespace)
}

/**
 * Adds the namespace to the service name of a `service` or `virtual` lookup. Returns undefined for other kinds of
 * lookup and for an invalid namespace.
 */
function inNamespace(lookup: DnsLookup | undefined, namespace = DEFAULT_NAMESPACE): DatacenterLookup | undefined {
  if ((lookup?.kind !== 'service' && lookup?.kind !== 'virtual') || !isNamespaceName(namespace)) return undefined
  return { ...lookup, service: qualifiedName(namespace, lookup.service) }
}

/** Splits off a datacenter that is given in the form `….<dc>.dc`. */
function explicitDatacenter(parts: readonly string[]): { rest: readonly string[]; datacenter: string | undefined } {
  if (parts.length < 3 || parts.at(-1) !== 'dc') return { rest: parts, datacenter: undefined }
  return { rest: parts.slice(0, -2), datacenter: parts.at(-2) }
}

interface Split {
  readonly kind: KindName
  readonly name: readonly string[]
  readonly datacenter: string | undefined
}

function splitKind(parts: readonly string[]): Split | undefined {
  const last = kindName(parts.at(-1))
  if (last !== undefined) return { kind: last, name: parts.slice(0, -1), datacenter: undefined }
  const before = kindName(parts.at(-2))
  if (before !== undefined) return { kind: before, name: parts.slice(0, -2), datacenter: parts.at(-1) }
  // RFC 2782 names may omit the "service" label.
  const [service, tag, datacenter] = parts
  const isShort = service?.startsWith('_') && tag?.startsWith('_') && parts.length <= 3
  return isShort ? { kind: 'service', name: parts.slice(0, 2), datacenter } : undefined
}

function kindName(label: string | undefined): KindName | undefined {
  return KINDS.find((kind) => kind === label)
}

function ofKind(kind: KindName, name: readonly string[], datacenter: string, domain: string): DnsLookup | undefined {
  if (name.length === 0) return undefined
  switch (kind) {
    case 'node':
      return { kind: 'node', node: name.join('.'), datacenter, domain }
    case 'service':
      return serviceLookup(name, datacenter, domain)
    case 'connect':
    case 'ingress':
      return { kind: 'service', service: name.at(-1) ?? '', tag: '', of: kind, datacenter, domain }
    case 'virtual':
      return { kind: 'virtual', service: name.at(-1) ?? '', part: name.at(-2) ?? '', datacenter, domain }
    case 'addr':
      return addressLookup(name, domain)
    case 'query':
      return { kind: 'query', query: queryName(name), datacenter, domain }
    default:
      return undefined
  }
}

function serviceLookup(name: readonly string[], datacenter: string, domain: string): DnsLookup {
  const [first = '', second = ''] = name
  if (name.length === 2 && first.startsWith('_') && second.startsWith('_')) {
    const tag = second.slice(1)
    return {
      kind: 'service',
      service: first.slice(1),
      tag: tag === 'tcp' ? '' : tag,
      of: 'service',
      datacenter,
      domain,
    }
  }
  const service = name.at(-1) ?? ''
  return { kind: 'service', service, tag: name.slice(0, -1).join('.'), of: 'service', datacenter, domain }
}

/** Extracts a prepared query's name, in RFC 2782 form (`_name._protocol`) or plain. The name may contain dots. */
function queryName(name: readonly string[]): string {
  const isProtocolLast = name.length > 1 && name[0]?.startsWith('_') && name.at(-1)?.startsWith('_')
  return isProtocolLast ? name.slice(0, -1).join('.').slice(1) : name.join('.')
}

function addressLookup(name: readonly string[], domain: string): DnsLookup | undefined {
  const [hex = ''] = name
  if (name.length !== 1 || !/^(?:[0-9a-f]{8}|[0-9a-f]{32})$/.test(hex)) return undefined
  const address = bytesToIp(Buffer.from(hex, 'hex'))
  return address === undefined ? undefined : { kind: 'address', address, domain }
}

/** Parses the address in `….in-addr.arpa` and `….ip6.arpa` names. */
function reverseAddress(labels: readonly string[]): string | undefined {
  if (labels.at(-1) !== 'arpa') return undefined
  const digits = labels.slice(0, -2).reverse()
  if (labels.at(-2) === 'in-addr' && digits.length === 4 && digits.every((digit) => /^\d{1,3}$/.test(digit))) {
    return digits.every((digit) => Number(digit) < 256) ? digits.map(Number).join('.') : undefined
  }
  if (labels.at(-2) === 'ip6' && digits.length === 32 && digits.every((digit) => /^[0-9a-f]$/.test(digit))) {
    return bytesToIp(Buffer.from(digits.join(''), 'hex'))
  }
  return undefined
}

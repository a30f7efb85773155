/**
 * Resolves DNS lookups to records, using the same operations as the HTTP API.
 *
 * Lookups in the local datacenter are served synchronously from the query cache. Lookups in other datacenters use RPC,
 * with a timeout below that of common DNS clients. A client agent serves repeated lookups from its cache.
 */

import { aclError } from '#acl'
import {
  type Clock,
  type ErrorCode,
  errorCodeOf,
  errorMessageOf,
  ipToBytes,
  type Logger,
  NS_PER_SECOND,
  parseDuration,
  SECOND_MS,
} from '#base'
import type { CacheValidity } from '#cache'
import {
  type CheckServiceNode,
  DatacentersRequest,
  DCSpecificRequest,
  type Node,
  NodeSpecificRequest,
  PreparedQueryExecuteRequest,
  type QueryMeta,
  type QueryOptions,
  QuerySource,
  ServiceSpecificRequest,
} from '#codec'
import {
  catalog,
  type Endpoints,
  type endpointError,
  health,
  internal,
  preparedQuery,
  type ReadOperation,
} from '#endpoints'
import { virtualIpsIn } from '#mesh'
import type { netError } from '#net'
import { instanceWithWanAddress, nodeWithWanAddress, shouldTranslateWanAddresses } from '../wan-addresses.ts'
import { answerClusterSetQuery, CLUSTER_SET_TTL_SECONDS, type ClusterSetLookup } from './cluster-set.ts'
import type { DnsQueryContext } from './host-names.ts'
import type { DnsLookup } from './lookup.ts'
import {
  type DnsQuestion,
  type DnsRecord,
  type DnsWireName,
  ednsClientSubnetAddress,
  escapeDnsName,
  MAX_DNS_NAME_BYTES,
  RCODE,
  RECORD_TYPE,
  toDnsWireName,
} from './message.ts'
import { encodeTxtData } from './message-writer.ts'
import {
  createAddressRecord,
  createDnsLookupResult,
  createDnsRecord,
  DNS_CACHE_OPTIONS,
  type DnsAnswerGroup,
  type DnsLookupResult,
  matchesQueryType,
  toAnswerGroup,
} from './resolution.ts'
import { ReverseDnsIndex } from './reverse.ts'
import { type DnsSettings, serviceTtl } from './settings.ts'
import { resolveVirtualIp } from './virtual-ip.ts'

/** Timeout for a lookup in another datacenter. DNS clients give up after 5 s. */
const REMOTE_TIMEOUT_MS = 4000
/** The catalog service under which the datacenter's servers are registered. */
const SERVER_SERVICE = 'consul'
/** The maximum SRV weight (RFC 2782). */
const MAX_WEIGHT = 65_535
const RAW_META_PREFIX = 'rfc1035-'
const UNKNOWN_TOKEN_REMEDY =
  'set a valid acl.tokens.dns; if it is unset, DNS uses acl.tokens.default. A DNS query over gRPC uses the token of the gRPC client'

export interface DnsResolverOptions {
  readonly endpoints: Endpoints
  readonly clock: Clock
  readonly log: Logger
  /** The node that `_agent` refers to in prepared queries. */
  readonly agentNode?: string
  /** Whether to return WAN addresses for nodes and services in other datacenters (`translate_wan_addrs`). */
  readonly translateWanAddresses?: boolean
}

const NXDOMAIN_ERROR_CODES: ReadonlySet<string> = new Set<ErrorCode<typeof netError | typeof endpointError>>([
  'NO_PATH_TO_DATACENTER',
  'QUERY_NOT_FOUND',
  'REMOTE_NOT_FOUND',
])

const PLAIN_NAME = /^[\w-]{1,63}(\.[\w-]{1,63})*\.?$/

/** What follows `.node.` and `.addr.` in the targets of SRV records. */
type TargetZones = { readonly node: string; readonly address: string }

type Reading<R> = { readonly reply: R; readonly source: CacheValidity | undefined }

export class DnsResolver {
  readonly settings: DnsSettings
  readonly #options: DnsResolverOptions
  #servesClusterSet = false
  readonly #reverse: ReverseDnsIndex

  constructor(options: DnsResolverOptions, settings: DnsSettings) {
    this.settings = settings
    this.#options = options
    this.#reverse = new ReverseDnsIndex(options.endpoints.datacenter)
  }

  /**
   * Resolves a name in our zone. Errors are converted to an rcode.
   *
   * @param queryContext - the client's address, its token and the abort signal
   */
  resolve(
    question: DnsQuestion,
    lookup: Exclude<DnsLookup, { kind: 'foreign' }>,
    queryContext: DnsQueryContext,
  ): DnsLookupResult | Promise<DnsLookupResult> {
    if ('otherwise' in lookup) return this.#resolveAmbiguous(question, lookup, queryContext)
    try {
      const found = this.#resolve(question, lookup, queryContext)
      return found instanceof Promise ? found.catch((thrown) => this.#failure(thrown, lookup.domain)) : found
    } catch (thrown) {
      return this.#failure(thrown, lookup.domain)
    }
  }

  /**
   * Resolves a name in which a label can be a datacenter, a namespace or a peer. If a datacenter with that name exists, it
   * takes precedence even if it lacks the service, so that creating a namespace cannot hijack the datacenter's DNS
   * names. The result is not cached, because the list of datacenters can change without a state store write that would
   * invalidate the cache.
   */
  async #resolveAmbiguous(
    question: DnsQuestion,
    { otherwise, ...plain }: Extract<DnsLookup, { datacenter: string }>,
    queryContext: DnsQueryContext,
  ): Promise<DnsLookupResult> {
    let found = await this.resolve(question, plain, queryContext)
    if (found.units.length === 0 && otherwise !== undefined) {
      try {
        const known = await this.#options.endpoints.call(
          catalog.listDatacenters,
          DatacentersRequest.of({ AllowStale: true }),
          { cache: DNS_CACHE_OPTIONS },
        )
        const isLocal = plain.datacenter === this.#options.endpoints.datacenter
        // A failed lookup must not hand a local service's name to a peer.
        if (isLocal ? found.rcode !== RCODE.SERVFAIL : !known?.some((name) => name.toLowerCase() === plain.datacenter))
          found = await this.resolve(question, otherwise, queryContext)
      } catch (thrown) {
        return this.#failure(thrown, plain.domain)
      }
    }
    return { ...found, sources: undefined }
  }

  #resolve(
    question: DnsQuestion,
    lookup: Exclude<DnsLookup, { kind: 'foreign' }>,
    queryContext: DnsQueryContext,
  ): DnsLookupResult | Promise<DnsLookupResult> {
    const { domain } = lookup
    if (lookup.kind === 'clusterset') return this.#clusterSet(question.type, lookup, queryContext)
    if (question.type === RECORD_TYPE.AXFR) return createDnsLookupResult({ rcode: RCODE.NOTIMP })
    if (lookup.kind === 'reverse') return this.#pointer(lookup.address, domain, queryContext)
    if (question.type === RECORD_TYPE.SOA || question.type === RECORD_TYPE.NS)
      return this.#zone(question.type, domain, queryContext)
    if (lookup.kind === 'nothing') return this.#nameError(domain, [])
    if (lookup.kind === 'address') return this.#address(question.type, lookup.address)
    if (lookup.kind === 'node') return this.#node(question.type, lookup, queryContext)
    if (lookup.kind === 'virtual') return this.#virtual(question.type, lookup, queryContext)
    if (lookup.kind === 'query') return this.#query(question, lookup, queryContext)
    return this.#service(question, lookup, queryContext)
  }

  /** Reads synchronously from this datacenter, or from another datacenter with a timeout. */
  #read<A, R>(
    operation: ReadOperation<A & QueryOptions & { readonly Datacenter: string }, R & QueryMeta>,
    what: A & QueryOptions & { readonly Datacenter: string },
    { token: Token, signal: ended }: DnsQueryContext,
    use: (reading: Reading<R & QueryMeta>) => DnsLookupResult,
  ): DnsLookupResult | Promise<DnsLookupResult> {
    const { endpoints } = this.#options
    const args = { ...what, Token }
    const live = endpoints.cachedRead(operation, args)
    if (live !== undefined) return use({ reply: live.reply, source: live.validity })
    return this.#withTimeout(ended, (signal) =>
      endpoints
        .call(operation, args, { signal, cache: DNS_CACHE_OPTIONS })
        .then((reply) => use({ reply, source: undefined })),
    )
  }

  #withTimeout<T>(ended: AbortSignal, run: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const limit = new AbortController()
    const timer = this.#options.clock.after(REMOTE_TIMEOUT_MS, () => limit.abort())
    return run(AbortSignal.any([limit.signal, ended])).finally(() => timer.cancel())
  }

  #failure(thrown: unknown, domain: string): DnsLookupResult {
    if (NXDOMAIN_ERROR_CODES.has(errorCodeOf(thrown) ?? ''))
      return { ...this.#nameError(domain, []), sources: undefined }
    const remedy = aclError.is(thrown, 'ACL_NOT_FOUND') ? UNKNOWN_TOKEN_REMEDY : undefined
    this.#options.log.warn('DNS lookup failed', { error: errorMessageOf(thrown), remedy })
    return createDnsLookupResult({ rcode: RCODE.SERVFAIL, sources: undefined })
  }

  #soa(domain: string, minTtlSeconds = this.settings.soa.minTtlSeconds): DnsRecord {
    const { refreshSeconds, retrySeconds, expireSeconds } = this.settings.soa
    const serial = Math.floor(this.#options.clock.wallMs() / SECOND_MS)
    const numbers = [serial, refreshSeconds, retrySeconds, expireSeconds, minTtlSeconds]
    const [mname, rname] = [toDnsWireName(`ns.${domain}`), toDnsWireName(`hostmaster.${domain}`)]
    const data = { kind: 'soa', mname, rname, numbers } as const
    return createDnsRecord(toDnsWireName(domain), RECORD_TYPE.SOA, minTtlSeconds, data)
  }

  #nameError(domain: string, sources: DnsLookupResult['sources']): DnsLookupResult {
    return createDnsLookupResult({ rcode: RCODE.NXDOMAIN, authority: [this.#soa(domain)], sources })
  }

  #address(type: number, address: string): DnsLookupResult {
    const found = createAddressRecord(undefined, address, this.settings.nodeTtlSeconds)
    return matchesQueryType(type, found.type)
      ? createDnsLookupResult({ units: [toAnswerGroup(found)] })
      : createDnsLookupResult({ additional: [found] })
  }

  #pointer(address: string, domain: string, queryContext: DnsQueryContext): DnsLookupResult | Promise<DnsLookupResult> {
    const args = DCSpecificRequest.of({ Datacenter: this.#options.endpoints.datacenter, AllowStale: true })
    return this.#read(internal.nodeDump, args, queryContext, ({ reply, source }) => {
      const sources = source && [source]
      const name = this.#reverse.nameOf(address, reply)
      if (name === undefined) return this.#nameError(domain, sources)
      const data = { kind: 'name', name: toDnsWireName(`${name}.${domain}`) } as const
      return createDnsLookupResult({
        units: [toAnswerGroup(createDnsRecord(undefined, RECORD_TYPE.PTR, this.settings.nodeTtlSeconds, data))],
        sources,
      })
    })
  }

  #node(
    type: number,
    { node, datacenter, domain, peer = '' }: Extract<DnsLookup, { kind: 'node' }>,
    queryContext: DnsQueryContext,
  ): DnsLookupResult | Promise<DnsLookupResult> {
    const args = NodeSpecificRequest.of({ Datacenter: datacenter, Node: node, PeerName: peer, AllowStale: true })
    return this.#read(catalog.nodeServices, args, queryContext, ({ reply, source }) => {
      const sources = source && [source]
      const known = reply.NodeServices?.Node
      const found = known && shouldTranslateWanAddresses(this.#options, datacenter) ? nodeWithWanAddress(known) : known
      // The catalog operation also finds nodes by ID, but DNS matches only names.
      if (!found || found.Node.toLowerCase() !== node) return this.#nameError(domain, sources)
      const texts = this.#metaTexts(found, undefined)
      const address = createAddressRecord(undefined, found.Address, this.settings.nodeTtlSeconds)
      if (type === RECORD_TYPE.TXT) return createDnsLookupResult({ units: texts.map(toAnswerGroup), sources })
      if (type === RECORD_TYPE.ANY)
        return createDnsLookupResult({ units: [address, ...texts].map(toAnswerGroup), sources })
      const isAddress = type === RECORD_TYPE.A || type === RECORD_TYPE.AAAA || type === RECORD_TYPE.CNAME
      if (!isAddress || !matchesQueryType(type, address.type)) return createDnsLookupResult({ sources })
      const extra = this.settings.enableAdditionalNodeMetaTxt ? texts : []
      return createDnsLookupResult({ units: [{ answer: address, essential: [], extra }], sources })
    })
  }

  #metaTexts(node: Node, name: DnsWireName | undefined): DnsRecord[] {
    return Object.entries(node.Meta ?? {}).map(([key, value]) => {
      const text = key.toLowerCase().startsWith(RAW_META_PREFIX) ? value : `${key}=${value}`
      return createDnsRecord(name, RECORD_TYPE.TXT, this.settings.nodeTtlSeconds, encodeTxtData(text))
    })
  }

  #service(
    question: DnsQuestion,
    lookup: Extract<DnsLookup, { kind: 'service' }>,
    queryContext: DnsQueryContext,
  ): DnsLookupResult | Promise<DnsLookupResult> {
    const { datacenter, domain, service, of, tag, peer = '' } = lookup
    const args = ServiceSpecificRequest.of({
      Datacenter: datacenter,
      ServiceName: service,
      PeerName: peer,
      Connect: of === 'connect',
      Ingress: of === 'ingress',
      AllowStale: true,
    })
    return this.#read(health.serviceNodes, args, queryContext, ({ reply, source }) => {
      const sources = source && [source]
      const instances = (reply.Nodes ?? []).filter((each) => this.#isServed(each) && hasTag(each, tag))
      const ttl = serviceTtl(this.settings, service)
      return { ...this.#instances(question, instances, { datacenter, peer, domain, ttl }), sources, choice: 'any' }
    })
  }

  #instances(
    { type, labels }: DnsQuestion,
    instances: readonly CheckServiceNode[],
    { datacenter, peer, domain, ttl }: { datacenter: string; peer: string; domain: string; ttl: number },
  ): DnsLookupResult {
    if (instances.length === 0) return this.#nameError(domain, [])
    const translated = shouldTranslateWanAddresses(this.#options, datacenter)
      ? instances.map(instanceWithWanAddress)
      : instances
    const shown = translated.map((each) => withoutSelfReference(each, labels))
    const zones =
      peer === ''
        ? { node: `${datacenter}.${domain}`, address: `${datacenter}.${domain}` }
        : { node: `${peer}.peer.${domain}`, address: domain }
    const units = type === RECORD_TYPE.SRV ? this.#targets(shown, zones, ttl) : addresses(shown, type, ttl)
    return createDnsLookupResult({ units, authority: units.length === 0 ? [this.#soa(domain)] : [] })
  }

  /**
   * Answers a prepared query. The result is not cached, because its order is random and it may fail over to another
   * datacenter.
   */
  #query(
    question: DnsQuestion,
    { query, datacenter, domain }: Extract<DnsLookup, { kind: 'query' }>,
    queryContext: DnsQueryContext,
  ): Promise<DnsLookupResult> {
    const { endpoints } = this.#options
    const args = PreparedQueryExecuteRequest.of({
      Datacenter: datacenter,
      QueryIDOrName: query,
      Token: queryContext.token,
      AllowStale: true,
      Source: QuerySource.of({ Datacenter: datacenter, Ip: ednsClientSubnetAddress(question) ?? queryContext.address }),
      Agent: QuerySource.of({ Datacenter: endpoints.datacenter, Node: this.#options.agentNode ?? '' }),
    })
    return this.#withTimeout(queryContext.signal, async (signal) => {
      const { Service, Nodes, DNS, Datacenter, PeerName } = await endpoints.call(preparedQuery.execute, args, {
        signal,
        cache: DNS_CACHE_OPTIONS,
      })
      const ownTtl = DNS.TTL === '' ? undefined : parseDuration(DNS.TTL)
      const ttl = ownTtl === undefined ? serviceTtl(this.settings, Service) : Math.floor(ownTtl / NS_PER_SECOND)
      const where = { datacenter: Datacenter || datacenter, peer: PeerName, domain, ttl }
      return { ...this.#instances(question, Nodes ?? [], where), sources: undefined, choice: 'first' }
    })
  }

  /**
   * Returns a service's virtual IP in the family of the query. As in Consul, an AAAA query gets the A record unless the
   * IPv6 form is enabled, and a name without a virtual IP is not an error.
   */
  async #virtual(
    type: number,
    lookup: Extract<DnsLookup, { kind: 'virtual' }>,
    { token, signal: ended }: DnsQueryContext,
  ): Promise<DnsLookupResult> {
    if (type !== RECORD_TYPE.AAAA && !matchesQueryType(type, RECORD_TYPE.A))
      return createDnsLookupResult({ authority: [this.#soa(lookup.domain)] })
    const address = await this.#withTimeout(ended, (signal) =>
      resolveVirtualIp(this.#options.endpoints, lookup, { token, signal }),
    )
    const families = this.settings.virtualIpFamilies.Default
    const isAsked = (record: DnsRecord) => matchesQueryType(type, record.type)
    const records = virtualIpsIn(address, families)
      .map((ip) => createAddressRecord(undefined, ip, 0))
      .filter((record) => isAsked(record) || !families?.includes('IPv6'))
    // CoreDNS caches an answer of another type only with an SOA record, and would have nothing to serve in an outage.
    const authority = records.every(isAsked) ? [] : [this.#soa(lookup.domain)]
    return createDnsLookupResult({ units: records.map(toAnswerGroup), authority, sources: undefined })
  }

  /**
   * Whether Multi-Cluster Services is enabled in this datacenter, as of the last `clusterset.local` lookup that could
   * read the catalog.
   */
  get servesClusterSet(): boolean {
    return this.#servesClusterSet
  }

  /**
   * Resolves a name in `clusterset.local`. Returns REFUSED if Multi-Cluster Services is disabled in this datacenter.
   */
  #clusterSet(
    type: number,
    lookup: ClusterSetLookup,
    queryContext: DnsQueryContext,
  ): DnsLookupResult | Promise<DnsLookupResult> {
    const { datacenter } = this.#options.endpoints
    const args = ServiceSpecificRequest.of({ Datacenter: datacenter, ServiceName: lookup.service, AllowStale: true })
    return this.#read(catalog.getServiceImport, args, queryContext, ({ reply, source }) => {
      this.#servesClusterSet = reply.Enabled
      if (!reply.Enabled) return createDnsLookupResult({ rcode: RCODE.REFUSED, sources: undefined })
      const soa = this.#soa(lookup.domain, CLUSTER_SET_TTL_SECONDS)
      const result = answerClusterSetQuery(type, lookup, reply.Import, soa, this.settings.virtualIpFamilies)
      return { ...result, sources: source && [source] }
    })
  }

  #isServed({ Checks }: CheckServiceNode): boolean {
    const { onlyPassing } = this.settings
    return (Checks ?? []).every(({ Status }) => Status === 'passing' || (Status === 'warning' && !onlyPassing))
  }

  #targets(instances: readonly CheckServiceNode[], zones: TargetZones, ttl: number): DnsAnswerGroup[] {
    const units: DnsAnswerGroup[] = []
    for (const { Node, Service, Checks } of instances) {
      if (Node === null || Service === null) continue
      const own = Service.Address
      // An SRV target must not be an alias (RFC 2782), so a service or node address that is a host name is used as the
      // target itself.
      const isName = ipToBytes(own || Node.Address) === undefined
      const target = toDnsWireName(targetName(own, isName, Node, zones))
      const hasWarning = (Checks ?? []).some(({ Status }) => Status === 'warning')
      const weight = Math.min(MAX_WEIGHT, (hasWarning ? Service.Weights?.Warning : Service.Weights?.Passing) ?? 1)
      const data = { kind: 'srv', priority: 1, weight, port: Service.Port, target } as const
      const essential = isName ? [] : [createAddressRecord(target, own || Node.Address, ttl)]
      const showsMeta = own === '' && !isName && this.settings.enableAdditionalNodeMetaTxt
      const extra = showsMeta ? this.#metaTexts(Node, target) : []
      units.push({ answer: createDnsRecord(undefined, RECORD_TYPE.SRV, ttl, data), essential, extra })
    }
    return units
  }

  /** Answers SOA and NS queries for any name in the zone. */
  #zone(type: number, domain: string, queryContext: DnsQueryContext): DnsLookupResult | Promise<DnsLookupResult> {
    const { datacenter } = this.#options.endpoints
    const args = ServiceSpecificRequest.of({ Datacenter: datacenter, ServiceName: SERVER_SERVICE, AllowStale: true })
    return this.#read(health.serviceNodes, args, queryContext, ({ reply, source }) => {
      const servers = (reply.Nodes ?? []).flatMap(({ Node }) => (Node === null ? [] : [Node]))
      const ttl = this.settings.nodeTtlSeconds
      const named = servers.map((node) => ({
        node,
        name: toDnsWireName(`${escapeDnsName(node.Node)}.node.${datacenter}.${domain}`),
      }))
      const names = named.map(({ name }) =>
        createDnsRecord(toDnsWireName(domain), RECORD_TYPE.NS, ttl, { kind: 'name', name }),
      )
      const additional = named.map(({ node, name }) => createAddressRecord(name, node.Address, ttl))
      const sources = source && [source]
      if (type === RECORD_TYPE.NS)
        return createDnsLookupResult({ units: names.map(toAnswerGroup), additional, sources })
      return createDnsLookupResult({ units: [toAnswerGroup(this.#soa(domain))], authority: names, additional, sources })
    })
  }
}

/** Compares tags case-insensitively, because resolvers randomize the case of names. */
function hasTag({ Service }: CheckServiceNode, tag: string): boolean {
  return tag === '' || (Service?.Tags ?? []).some((each) => each.toLowerCase() === tag)
}

/** If an instance's address is the queried DNS name itself, replaces that address with the node's address. */
function withoutSelfReference(instance: CheckServiceNode, labels: readonly string[]): CheckServiceNode {
  const { Service } = instance
  if (
    Service === null ||
    Service.Address === '' ||
    toDnsWireName(Service.Address).key !== labels.join('.').toLowerCase()
  ) {
    return instance
  }
  return { ...instance, Service: { ...Service, Address: '' } }
}

function addresses(instances: readonly CheckServiceNode[], type: number, ttl: number): DnsAnswerGroup[] {
  const seen = new Set<string>()
  const units: DnsAnswerGroup[] = []
  for (const { Node, Service } of instances) {
    const address = Service?.Address || Node?.Address || ''
    if (address === '' || seen.has(address)) continue
    seen.add(address)
    const found = createAddressRecord(undefined, address, ttl)
    if (matchesQueryType(type, found.type)) units.push(toAnswerGroup(found))
  }
  return units
}

function targetName(own: string, isName: boolean, node: Node, zones: TargetZones): string {
  if (isName && (own || node.Address)) return own || node.Address
  const ofNode = `${escapeDnsName(node.Node)}.node.${zones.node}`
  // A peer chooses its nodes' names, and one that is no DNS name would spoil the whole response.
  if (own === '' && (node.PeerName === '' || (PLAIN_NAME.test(ofNode) && ofNode.length < MAX_DNS_NAME_BYTES - 1)))
    return ofNode
  return `${ipToBytes(own || node.Address)?.toString('hex') ?? ''}.addr.${zones.address}`
}

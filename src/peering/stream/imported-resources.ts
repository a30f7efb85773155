/**
 * Turns a peer's resource for a service into a part of its ImportedService. Pure.
 *
 * An invalid instance is left out, so that it does not take its service down. An invalid identity rejects them all.
 */
import { errorMessageOf, foldCase } from '#base'
import {
  CheckServiceNode,
  ConnectProxyConfig,
  DEFAULT_WEIGHTS,
  encode,
  HealthCheck,
  hasMoreFieldsThan,
  type ImportedService,
  Node,
  NodeService,
  PeerInstance,
  PeerService,
  ServiceConnect,
} from '#codec'
import {
  filterValues,
  GATEWAYS_SUFFIX,
  isSharedAddressTag,
  overallCheck,
  overallStatus,
  sharedMeta,
  thoseThatFit,
} from './instances.ts'
import { PEER_LIMITS } from './limits.ts'
import { isAllowedPeerHost } from './peer-addresses.ts'
import { quoted } from './protocol.ts'

export type PartName = 'Instances' | 'Gateways'

/** The fields of an ImportedService that one resource sets. */
export interface ImportedPart {
  readonly fields: Partial<ImportedService>
  readonly bytes: number
  readonly problem?: string | undefined
}

export interface ImportSite {
  readonly peer: string
  readonly allowsLoopback: boolean
}

const PROTOCOLS = ['tcp', 'http', 'http2', 'grpc']
const MAX_PORT = 65_535
const MAX_WEIGHT = 65_535
const MAX_META_PAIRS = 128
const MAX_TAGS = 256

export const isImportableName = (name: string): boolean =>
  /^(?=.{1,160}$)\w[\w-]*(\.[\w-]+)*$/.test(name) && !foldCase(name).endsWith(GATEWAYS_SUFFIX)

const isText = (text: string) => text.length <= 512 && !/\p{Cc}/u.test(text)
const isPort = (port: number) => port >= 0 && port <= MAX_PORT

/** Returns a part without instances, which replaces what the peer has sent before. */
export const emptyPart = (part: PartName, problem?: string): ImportedPart => ({
  fields: part === 'Instances' ? { Instances: null } : { Gateways: null, SNI: '', SpiffeIDs: null, Protocol: '' },
  bytes: 0,
  problem,
})

export const storedBytesOf = (instance: CheckServiceNode): number => encode(CheckServiceNode, instance).length

/** Checks everything but the trust domain, which may not be known yet. */
export function parsePart(part: PartName, service: string, value: Buffer, site: ImportSite): ImportedPart {
  const outcome = decodeInstances(value)
  if (typeof outcome === 'string') return emptyPart(part, outcome)
  const { decoded, count } = outcome
  if (count === 0) return emptyPart(part)
  if (decoded.length === 0) return emptyPart(part, 'its instances are too large')
  const identity = part === 'Gateways' ? identityOf(decoded) : undefined
  if (typeof identity === 'string') return emptyPart(part, identity)
  const problems = decoded.map((each) => findInstanceProblem(each, part, site))
  const valid = decoded.filter((_, at) => !problems[at]).map((each) => toImported(each, service, identity, site))
  const maxBytes = identity ? PEER_LIMITS.storedGatewaysBytes : PEER_LIMITS.storedInstancesBytes
  const { kept, bytes } = thoseThatFit(valid, storedBytesOf, { bytes: maxBytes, count: PEER_LIMITS.instances })
  const overflow = kept.length < count ? `only ${kept.length} of ${count} instances fit` : undefined
  return { fields: { [part]: kept, ...identity }, bytes, problem: problems.find(Boolean) ?? overflow }
}

/** Skips oversized instances. Decodes only the first part of a large resource, because the record could not hold the rest. */
function decodeInstances(
  value: Buffer,
): { readonly decoded: readonly PeerInstance[]; readonly count: number } | string {
  try {
    if (hasMoreFieldsThan(value, PEER_LIMITS.instances)) return `it has more than ${PEER_LIMITS.instances} instances`
    const encoded = PeerService.decode(value).Instances ?? []
    let bytes = 0
    const first = encoded.filter(({ length }) => {
      if (length > PEER_LIMITS.instanceBytes) return false
      bytes += length
      return bytes <= PEER_LIMITS.decodedBytes
    })
    return { decoded: first.map((each) => PeerInstance.decode(each)), count: encoded.length }
  } catch (error) {
    return errorMessageOf(error)
  }
}

interface Identity {
  readonly SNI: string
  readonly SpiffeIDs: readonly string[]
  readonly Protocol: string
}

function identityOf(gateways: readonly PeerInstance[]): Identity | string {
  const metas = gateways.map(({ Service }) => Service.Connect?.PeerMeta)
  if (new Set(metas.map((each) => JSON.stringify(each))).size > 1) return 'its gateways announce different identities'
  const [meta] = metas
  const [SNI] = meta?.SNI ?? []
  if (!meta?.SpiffeID || SNI === undefined) return 'it announces no SNI or no SPIFFE ID'
  if (meta.SpiffeID.length > PEER_LIMITS.spiffeIds) return 'it announces too many SPIFFE IDs'
  const Protocol = meta.Protocol || 'tcp'
  if (!PROTOCOLS.includes(Protocol)) return `the protocol ${quoted(Protocol)} is unknown`
  return { SNI, SpiffeIDs: meta.SpiffeID, Protocol }
}

/** Rejects gateways with names outside the peer's trust domain. The SNI's form also makes it unique to the service. */
export function confinedTo(trustDomain: string, service: string, gateways: ImportedPart): ImportedPart {
  const { SNI = '', SpiffeIDs } = gateways.fields
  if (!SpiffeIDs) return gateways
  const [, name = '', domain] =
    /^([\w.-]+?)(?:\.[\w-]+){3}\.external\.([a-z0-9-]+\.consul)$/.exec(SNI.slice(0, 256)) ?? []
  if (SNI.length > 255 || domain !== trustDomain || foldCase(name) !== foldCase(service))
    return emptyPart('Gateways', `the SNI ${quoted(SNI)} does not name the service in the peer's trust domain`)
  const foreign = SpiffeIDs.find((id) => /^spiffe:\/\/([^/]+)\/[\w./%~-]{1,400}$/.exec(id)?.[1] !== trustDomain)
  if (foreign === undefined) return gateways
  return emptyPart('Gateways', `the SPIFFE ID ${quoted(foreign)} is not in the peer's trust domain`)
}

function findInstanceProblem({ Node, Service }: PeerInstance, part: PartName, site: ImportSite): string | undefined {
  const problem = (text: string) => `the instance ${quoted(Service.ID)} ${text}`
  const tags = Service.Tags ?? []
  const texts = [Node.ID, Node.Node, Node.Datacenter, Service.ID, ...tags]
  if (Node.Node === '' || Service.ID === '' || !texts.every(isText)) return problem('has an invalid name or tag')
  if (tags.length > MAX_TAGS || [Node, Service].some(({ Meta }) => Object.keys(Meta ?? {}).length > MAX_META_PAIRS))
    return problem('has too many tags or too much metadata')
  if (Service.Kind !== (part === 'Gateways' ? 'connect-proxy' : '')) return problem('is of the wrong kind')
  if (!isPort(Service.Port) || (part === 'Gateways' && Service.Port === 0)) return problem('has an invalid port')
  const host = Service.Address || Node.Address
  return isAllowedPeerHost(host, site.allowsLoopback) ? undefined : problem(`has the forbidden address ${quoted(host)}`)
}

function toImported(
  given: PeerInstance,
  name: string,
  identity: Identity | undefined,
  { peer: PeerName, allowsLoopback }: ImportSite,
): CheckServiceNode {
  const allows = (host: string) => isAllowedPeerHost(host, allowsLoopback)
  const weight = (value: number) => Math.min(Math.max(value, 0), MAX_WEIGHT)
  const { ID, Kind, Tags, Address, Port, Meta, TaggedAddresses, Weights } = given.Service
  const service = NodeService.of({
    ID,
    Kind,
    Service: identity ? name + GATEWAYS_SUFFIX : name,
    Tags,
    Address,
    Port,
    Meta: sharedMeta(Meta),
    TaggedAddresses: filterValues(
      TaggedAddresses,
      (tag, at) => isSharedAddressTag(tag) && allows(at.Address) && isPort(at.Port),
    ),
    Weights: Weights ? { Passing: weight(Weights.Passing), Warning: weight(Weights.Warning) } : DEFAULT_WEIGHTS,
    PeerName,
    ...(identity && {
      Proxy: ConnectProxyConfig.of({
        DestinationServiceName: name,
        DestinationServiceID: ID.replace(GATEWAYS_SUFFIX, ''),
      }),
      Connect: ServiceConnect.of({
        PeerMeta: { SNI: [identity.SNI], SpiffeID: [...identity.SpiffeIDs], Protocol: identity.Protocol },
      }),
    }),
  })
  const node = Node.of({
    ...given.Node,
    Address: allows(given.Node.Address) ? given.Node.Address : Address,
    TaggedAddresses: filterValues(given.Node.TaggedAddresses, (tag, host) => isSharedAddressTag(tag) && allows(host)),
    Meta: sharedMeta(given.Node.Meta),
    PeerName,
  })
  const check = HealthCheck.of({ ...overallCheck(node.Node, service, overallStatus(given.Checks)), PeerName })
  return CheckServiceNode.of({ Node: node, Service: service, Checks: [check] })
}

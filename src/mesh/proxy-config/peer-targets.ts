/**
 * Discovery chain targets in a peer: their names, endpoints and identities. A proxy reaches them through the peer's mesh
 * gateways, with the SNI and the SPIFFE IDs that the peer has announced. Pure.
 */
import type { CheckServiceNode, CompiledDiscoveryChain, DiscoveryTarget, ImportedService, Peering } from '#codec'
import { findSniProblem } from '../entries/envoy/values.ts'
import { isL7Protocol } from '../names.ts'
import { isPeeringTrusted, relaysToPeer } from '../peering.ts'
import { instancesToEndpoints } from './endpoints.ts'
import type { ResolvedEndpoint, ResolvedTarget, ResolvedUpstream } from './types.ts'
import { upstreamCodec } from './upstream-chain.ts'

/** What proxies need of an imported service. Most changes of its instances leave it equal. */
export interface CallableImport {
  readonly trustDomain: string
  readonly roots: readonly string[]
  readonly sni: string
  readonly spiffeIds: readonly string[]
  readonly protocol: string
  readonly gateways: readonly ResolvedEndpoint[]
  /** Whether the mode `local` applies. If not, a proxy dials the peer's gateways in every mode. */
  readonly hasRelay: boolean
  /** Consul reports only the health of its gateways for the mesh, so the real instances count too. */
  readonly isHealthy: boolean
}

const isPassing = ({ Checks }: CheckServiceNode) => !Checks?.some(({ Status }) => Status === 'critical')

/** Whether another service answers the calls, so that the instances with the exported name say nothing. */
export const isRedirectedImport = ({ Name, SpiffeIDs }: ImportedService): boolean =>
  (SpiffeIDs ?? []).some((id) => id.includes('/svc/') && !id.endsWith(`/svc/${Name}`))

/** Returns undefined unless the peer exports a service of its mesh, under names in its own trust domain. */
export function callableImportOf(
  peering: Peering | undefined,
  service: ImportedService | undefined,
): CallableImport | undefined {
  if (!peering || !service || !isPeeringTrusted(peering)) return undefined
  const { PeerTrustDomain: trustDomain, PeerCAPems } = peering
  const spiffeIds = (service.SpiffeIDs ?? []).filter((id) => id.startsWith(`spiffe://${trustDomain}/`))
  // With no ID, Envoy would accept any.
  if (spiffeIds.length === 0 || !service.SNI.toLowerCase().endsWith(`.external.${trustDomain}`)) return undefined
  if (findSniProblem(service.SNI)) return undefined
  const gateways = instancesToEndpoints(service.Gateways ?? [], 'wan', false)
  const hasInstance = isRedirectedImport(service) || (service.Instances ?? []).some(isPassing)
  return {
    ...{ trustDomain, roots: PeerCAPems ?? [], sni: service.SNI, spiffeIds, gateways },
    hasRelay: relaysToPeer(peering),
    protocol: isL7Protocol(service.Protocol) ? service.Protocol : 'tcp',
    isHealthy: gateways.some(({ Healthy }) => Healthy) && hasInstance,
  }
}

/** Stands for the trust domain of a service that is not imported. */
const UNKNOWN_DOMAIN = 'unknown'

/** Returns the targets of a chain that are in peers. */
export const peerTargetsOf = ({ Targets }: CompiledDiscoveryChain): DiscoveryTarget[] =>
  Object.values(Targets ?? {}).flatMap((target) => (target?.Peer ? target : []))

/** Returns the peer that an upstream names itself, as opposed to through a resolver; empty if there is none. */
export const peerOfUpstream = ({ Datacenter, Chain }: Pick<ResolvedUpstream, 'Datacenter' | 'Chain'>): string =>
  Datacenter === '' ? (peerTargetsOf(Chain)[0]?.Peer ?? '') : ''

/** Gives a chain's targets in peers their cluster names, which config entries alone do not determine. */
export function withPeerTargetNames(
  chain: CompiledDiscoveryChain,
  importOf: (peer: string, service: string) => CallableImport | undefined,
): CompiledDiscoveryChain {
  const named = peerTargetsOf(chain).map((target) => {
    const { trustDomain = UNKNOWN_DOMAIN, protocol = 'tcp' } = importOf(target.Peer, target.Service) ?? {}
    const SNI = `${target.Service}.default.${target.Peer}.external.${trustDomain}`
    // Clusters are shared by name, and a direct call to the import speaks the import's protocol.
    const codec = upstreamCodec(chain.Protocol)
    return [target.ID, { ...target, SNI, Name: codec === upstreamCodec(protocol) ? SNI : `${codec}~${SNI}` }] as const
  })
  return named.length === 0 ? chain : { ...chain, Targets: { ...chain.Targets, ...Object.fromEntries(named) } }
}

/**
 * Resolves a target in a peer. Without an import it has no endpoints, and expects an identity that nobody has, because
 * Envoy may get new endpoints before their cluster.
 */
export function resolvePeerTarget(
  Name: string,
  target: DiscoveryTarget,
  imported: CallableImport | undefined,
  localGateways: () => readonly CheckServiceNode[],
): Omit<ResolvedTarget, 'ConnectTimeoutMs'> {
  const Gateway = target.MeshGateway.Mode === 'local' && imported?.hasRelay ? 'local' : 'remote'
  const common = { Name, TargetID: target.ID, Datacenter: '', Gateway, Pending: false } as const
  if (!imported) {
    const Peer = { Name: target.Peer, TrustDomain: '', Roots: [] }
    return { ...common, Peer, SNI: UNKNOWN_DOMAIN, SpiffeIDs: [`spiffe://${UNKNOWN_DOMAIN}`], Endpoints: [] }
  }
  const { trustDomain: TrustDomain, roots: Roots, gateways, isHealthy } = imported
  const isRelayed = Gateway === 'local' && gateways.some(({ Healthy }) => Healthy)
  const relays = isRelayed ? instancesToEndpoints(localGateways(), 'lan', false) : []
  const Endpoints = Gateway === 'local' ? relays : gateways
  return {
    ...{ ...common, SNI: imported.sni, SpiffeIDs: imported.spiffeIds, Endpoints },
    Peer: { Name: target.Peer, TrustDomain, Roots },
    Remote: {
      PathID: '',
      IsPooled: false,
      IsRoutable: false,
      Gateways: Endpoints,
      ...(!isHealthy && { Instances: [] }),
    },
  }
}

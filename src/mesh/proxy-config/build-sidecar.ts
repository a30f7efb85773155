/**
 * Builds a sidecar's proxy config from its registration, defaults, upstreams, intentions and certificates.
 *
 * Pure: equal inputs produce an equal config. The watcher rebuilds it when an input changes.
 */

import { isDeepStrictEqual } from 'node:util'
import type {
  AccessLogs,
  EnvoyExtension,
  HealthCheck,
  MeshConfigEntry,
  NodeService,
  ServiceConfigResponse,
} from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { meshError } from '../errors.ts'
import { appliesToProxyKind } from '../extensions/parse-extension.ts'
import { registeredExtensions, toProxyExtension } from '../extensions/required.ts'
import { isAuditIntention } from '../namespace-policy.ts'
import { msgpackToJsonObject } from '../opaque-config.ts'
import { podFactsIn } from '../pod-facts.ts'
import type { UpstreamWithClusters } from './build-upstream.ts'
import { telemetryCollectorUpstream } from './collector.ts'
import { exposedChecks, exposedPaths } from './exposed.ts'
import { buildIntentionRules, describeOversizedRules } from './intention-rules.ts'
import {
  applicationPortsOf,
  type EnforcingPod,
  enforcedIntentions,
  hasFixedIdentity,
  type PodService,
  servicesDecidingPort,
} from './port-intentions.ts'
import {
  buildPublicListener,
  isPermissiveMtls,
  mergeOpaqueProxyConfig,
  type PublicListenerInputs,
} from './public-listener.ts'
import { withoutOwnAddresses } from './shared-rules.ts'
import {
  buildTransparentProxyRules,
  implicitMeshUpstreams,
  NO_TRANSPARENT_PROXY,
  type TransparentProxyInputs,
  transparentCallerOf,
} from './transparent.ts'
import type {
  InboundService,
  MeshTlsParams,
  ProxyExtension,
  ProxyLeafCertificate,
  ResolvedCluster,
  SidecarConfig,
} from './types.ts'
import { withUpstreamAliases } from './upstream-aliases.ts'

/** Inputs to a sidecar's proxy config. */
export interface SidecarInputs extends PublicListenerInputs {
  /** The result of buildUpstream() for each of buildUpstreamQueries(), in the same order. */
  readonly upstreams: readonly UpstreamWithClusters[]
  /** The additional registrations that the sidecar serves. */
  readonly additional?: readonly InboundServiceInputs[]
  readonly leaf: ProxyLeafCertificate
  readonly roots: readonly string[]
  /** The application's health checks, if the sidecar exposes them. */
  readonly checks?: readonly HealthCheck[]
  /** The telemetry collector upstream: the result of buildUpstream() for telemetryCollectorQuery(). */
  readonly collector?: UpstreamWithClusters | undefined
  /** Set in transparent proxy mode. */
  readonly transparent?: TransparentProxyInputs | undefined
}

type SidecarParts = Omit<SidecarInputs, 'transparent'> & { readonly isTransparent: boolean }

/** A sidecar's proxy config without the fields that it shares with its upstream set. */
export type OwnSidecarConfig = Omit<SidecarConfig, 'Clusters' | 'Transparent'>

/** Inputs to the inbound config of one of a sidecar's services. */
export type InboundServiceInputs = Pick<
  SidecarInputs,
  'proxy' | 'defaults' | 'intentions' | 'jwtProviders' | 'serviceProtocol' | 'leaf'
>

/**
 * Builds a sidecar's frozen proxy config.
 *
 * @throws HanseError RULESET_INCOMPLETE if the registration is not a sidecar
 */
export function buildSidecarConfig(inputs: SidecarInputs): SidecarConfig {
  const caller = transparentCallerOf(inputs, inputs.mesh?.TransparentProxy.MeshDestinationsOnly ? 'enforce' : '')
  const own = buildOwnSidecarConfig({ ...inputs, isTransparent: inputs.transparent !== undefined })
  const rules = inputs.transparent && buildTransparentProxyRules(caller, inputs.transparent)
  const routes = podFactsIn(own.Config).isMigrating ? inputs.transparent?.routes : undefined
  const shared = rules && routes ? withUpstreamAliases(rules, routes, inputs.datacenter) : rules
  const Transparent = shared ? withoutOwnAddresses(shared, inputs.node, inputs.proxy) : NO_TRANSPARENT_PROXY
  return deepFreeze({ ...own, Transparent, Clusters: distinctClusters(inputs) })
}

/** Returns the deduplicated clusters of a proxy's upstreams. */
export function distinctClusters({
  transparent,
  upstreams,
  collector,
}: Pick<SidecarInputs, 'transparent' | 'upstreams' | 'collector'>): readonly ResolvedCluster[] {
  const built = [...implicitMeshUpstreams(transparent), ...upstreams, ...(collector ? [collector] : [])]
  return mergeClusters(built.flatMap((each) => each.clusters))
}

/** Whether requests to a cluster share connections through mesh gateways. */
export const isPooledCluster = ({ Targets }: ResolvedCluster): boolean => Targets.some(({ Remote }) => Remote?.IsPooled)

/** Sorts clusters by name. Of several with one name, the last wins. */
export function mergeClusters(all: readonly ResolvedCluster[]): readonly ResolvedCluster[] {
  // A TCP upstream and an HTTP route can share a cluster. The version for pooled connections works for both.
  const pooled = all.filter(isPooledCluster)
  const clusters = new Map([...all, ...pooled].map((cluster) => [cluster.Name, cluster]))
  return deepFreeze([...clusters.values()].sort((a, b) => (a.Name < b.Name ? -1 : 1)))
}

/**
 * Builds the frozen proxy config except for its clusters and transparent proxy rules, which change with other services.
 *
 * @throws HanseError RULESET_INCOMPLETE if the registration is not a sidecar
 */
export function buildOwnSidecarConfig(inputs: SidecarParts): OwnSidecarConfig {
  const { proxy, node, datacenter, trustDomain } = inputs
  if (proxy.Kind !== 'connect-proxy') incomplete(proxy, `kind ${JSON.stringify(proxy.Kind)} is not connect-proxy`)
  const service = proxy.Proxy.DestinationServiceName
  if (service === '') incomplete(proxy, 'the registration has no destination service')
  const [identity, additional] = [podService(inputs), (inputs.additional ?? []).map(podService)]
  const pod = { primary: proxy, services: [identity, ...additional], defaultAllow: inputs.defaultAllow }
  const primary = inboundService(identity, pod, inputs)
  const { Name, Address, Port } = primary.Public
  const others = additional
    .map((own) => inboundService(own, pod, inputs))
    .map((each) => ({ ...each, Public: { ...each.Public, Name, Address, Port, Shared: true } }))
    .sort((a, b) => (a.Service < b.Service ? -1 : 1))
  return deepFreeze({
    Kind: 'connect-proxy',
    ProxyID: proxy.ID,
    Node: node.Node,
    Service: service,
    Datacenter: datacenter,
    TrustDomain: trustDomain,
    ...meshTlsSettings(inputs),
    AccessLogs: resolveAccessLogSettings(inputs),
    Services: [primary, ...others],
    ExposedPaths: exposedPaths(inputs),
    ExposedChecks: exposedChecks(inputs),
    Config: primary.Config,
    Collector: inputs.collector ? telemetryCollectorUpstream(inputs.collector) : null,
    Unsupported: [
      ...unsupported(inputs),
      ...[primary, ...others].flatMap(({ Service, Public, PortPolicies = [] }) =>
        describeOversizedRules(
          Service,
          [Public, ...PortPolicies].map(({ Rules }) => Rules),
        ),
      ),
    ],
    Upstreams: inputs.upstreams.map(({ upstream }) => upstream),
  })
}

function incomplete(proxy: NodeService, what: string): never {
  throw meshError('RULESET_INCOMPLETE', { proxy: proxy.ID, what })
}

/** Returns the access log settings from the registration, or else from the config entries. */
export const resolveAccessLogSettings = ({
  proxy: { Proxy: own },
  defaults,
}: {
  readonly proxy: NodeService
  readonly defaults: Pick<ServiceConfigResponse, 'AccessLogs'>
}): AccessLogs => (own.AccessLogs.Enabled ? own.AccessLogs : defaults.AccessLogs)

/** Returns the roots and TLS parameters of a proxy config. withIssuerPolicy() adds the policy later. */
export const meshTlsSettings = ({ roots, mesh }: Pick<SidecarInputs, 'roots' | 'mesh'>) => ({
  Roots: roots,
  IssuerPolicy: null,
  TLS: { Incoming: meshTlsParams(mesh, 'Incoming'), Outgoing: meshTlsParams(mesh, 'Outgoing') },
})

function meshTlsParams(mesh: MeshConfigEntry | undefined, direction: 'Incoming' | 'Outgoing'): MeshTlsParams {
  const { TLSMinVersion = '', TLSMaxVersion = '', CipherSuites = null } = mesh?.TLS?.[direction] ?? {}
  return { MinVersion: TLSMinVersion, MaxVersion: TLSMaxVersion, CipherSuites: CipherSuites ?? [] }
}

/** For a gateway kind that does not support extensions, lists the configured extensions that target that kind. */
export const unsupportedExtensions = (kind: string, { EnvoyExtensions }: ServiceConfigResponse): readonly string[] =>
  (EnvoyExtensions ?? []).filter((each) => appliesToProxyKind(each, kind)).map(({ Name }) => `extension "${Name}"`)

/**
 * Returns a proxy's extensions: those of proxy-defaults, of service-defaults, and of the registration, in that order. A
 * registration with extensions keeps only the required ones of the config entries.
 *
 * @param applies - whether an extension applies to this kind of proxy
 */
export function resolveEnvoyExtensions(
  { proxy, defaults }: Pick<SidecarInputs, 'proxy' | 'defaults'>,
  applies: (extension: EnvoyExtension) => boolean = (each) => appliesToProxyKind(each, 'connect-proxy'),
): ProxyExtension[] {
  const resolve = (extensions: readonly EnvoyExtension[]) => extensions.filter(applies).map(toProxyExtension)
  const [central, registered] = [resolve(defaults.EnvoyExtensions ?? []), registeredExtensions(proxy)]
  if (registered.length === 0) return central
  const own = resolve(registered)
  return [...central.filter((each) => each.Required && !own.some((same) => isDeepStrictEqual(same, each))), ...own]
}

type ServedService = InboundServiceInputs & PodService

interface SidecarPod extends EnforcingPod {
  readonly services: readonly ServedService[]
}

const podService = (inputs: InboundServiceInputs): ServedService => ({
  ...inputs,
  extensions: resolveEnvoyExtensions(inputs),
})

/** Gives each port of a service the rules that it shares with the pod's identity and the other services on the port. */
function withPortPolicies(
  service: InboundService,
  own: ServedService,
  pod: SidecarPod,
  trustDomain: string,
): InboundService {
  const others = pod.services.filter((each) => each !== own)
  const PortPolicies = applicationPortsOf(own).map((Port) => {
    const providers = [own, ...servicesDecidingPort(others, Port)].flatMap(({ jwtProviders = [] }) => jwtProviders)
    return {
      Port,
      Rules: buildIntentionRules(trustDomain, enforcedIntentions(pod, own, Port)),
      JwtProviders: [...new Map(providers.map((each) => [each.Name, each])).values()],
    }
  })
  const { Rules, JwtProviders } = PortPolicies[0] ?? service.Public
  return { ...service, Public: { ...service.Public, Rules, JwtProviders }, PortPolicies }
}

/** Builds the inbound config of one service. The proxy mode is the same for all services of a sidecar. */
function inboundService(own: ServedService, pod: SidecarPod, sidecar: SidecarParts): InboundService {
  const { datacenter, trustDomain, node, mesh, defaultAllow } = sidecar
  const isPerPort = hasFixedIdentity(pod.primary)
  const intentions = isPerPort ? own.intentions : enforcedIntentions(pod, own, own.proxy.Proxy.LocalServicePort)
  const all = { datacenter, trustDomain, node, mesh, defaultAllow, ...own, intentions }
  const service = {
    ProxyID: own.proxy.ID,
    Service: own.proxy.Proxy.DestinationServiceName,
    Leaf: own.leaf,
    Extensions: own.extensions,
    Public: {
      ...buildPublicListener(all, sidecar.isTransparent),
      ...(own.intentions.some(isAuditIntention) && { IsAudited: true }),
    },
    Config: msgpackToJsonObject(mergeOpaqueProxyConfig(all)),
  }
  return isPerPort ? withPortPolicies(service, own, pod, trustDomain) : service
}

/** Lists the configured settings that a proxy config cannot express. */
function unsupported(inputs: SidecarParts): string[] {
  return !inputs.isTransparent && isPermissiveMtls(inputs) ? ['MutualTLSMode permissive without Mode transparent'] : []
}

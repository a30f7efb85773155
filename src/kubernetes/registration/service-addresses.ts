/**
 * Decides which addresses of a Service, besides its ClusterIPs, sidecars route through the mesh. No I/O.
 */
import { isIP } from 'node:net'
import { canonicalHost, createCidrMatcher, isCidr, isLoopback, isUnspecifiedIp } from '#base'
import type { KubernetesService } from '#codec'
import { KUBERNETES_SERVICE_LIMITS } from '#mesh'
import { kubernetesError } from '../errors.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { resolvePodMeshOptions } from '../injection/pod-options.ts'
import { type PortMapping, tcpPortsOf } from './service-ports.ts'
import type { MeshPod, TrimmedKubeService } from './trimmed-objects.ts'

interface Member {
  readonly pod: MeshPod
  readonly routes: readonly PortMapping[]
}

/** Any tenant can list any address in `externalIPs`, so the operator must allow it. */
const externalIpFilter = ({ externalIPRanges }: InjectionSettings) =>
  createCidrMatcher((externalIPRanges ?? []).filter(isCidr)) ?? (() => false)

function externalIpsOf({ spec, status }: TrimmedKubeService, settings: InjectionSettings): readonly string[] {
  const ingress = spec?.type === 'LoadBalancer' ? (status?.loadBalancer?.ingress ?? []) : []
  // Like kube-proxy, do not bypass a load balancer in the mode `Proxy`: it may terminate TLS or add a PROXY header.
  const assigned = ingress.flatMap(({ ip, ipMode }) => (ip && ipMode !== 'Proxy' ? ip : []))
  const usable = [...assigned, ...(spec?.externalIPs?.filter(externalIpFilter(settings)) ?? [])].filter(
    (ip) => isIP(ip) && !ip.includes('%') && !isUnspecifiedIp(ip) && !isLoopback(ip),
  )
  return [...new Set(usable.map(canonicalHost))].sort().slice(0, KUBERNETES_SERVICE_LIMITS.externalIps)
}

function excludedPortsOf(members: readonly Member[], settings: InjectionSettings): readonly number[] {
  let ports = members[0]?.routes.map(({ port }) => port) ?? []
  for (const { pod, routes } of members) {
    if (ports.length === 0) break
    const { transparentProxy, excluded } = resolvePodMeshOptions(pod, {}, settings)
    const redirected = routes.filter(({ target }) => transparentProxy && !excluded.inboundPorts.includes(target))
    ports = ports.filter((port) => !redirected.some((route) => route.port === port))
  }
  return [...new Set(ports)].sort((a, b) => a - b)
}

/** Returns the further fields of the record that has a Service's ClusterIPs. */
export function addressFields(
  service: TrimmedKubeService,
  members: readonly Member[],
  settings: InjectionSettings,
): Partial<KubernetesService> {
  const NodeLocal = service.spec?.internalTrafficPolicy === 'Local'
  const NodePorts = tcpPortsOf(service)
    .flatMap(({ port, nodePort }) => (nodePort ? { Port: port, NodePort: nodePort } : []))
    .slice(0, KUBERNETES_SERVICE_LIMITS.ports)
  return {
    NodeLocal,
    NodePorts,
    ExternalIPs: externalIpsOf(service, settings),
    ExcludedPorts: excludedPortsOf(members, settings),
  }
}

/** Returns the error for a Service with an external IP or a traffic policy that sidecars ignore. */
export function findAddressProblem({ spec }: TrimmedKubeService, settings: InjectionSettings): Error | undefined {
  if (!spec?.externalIPs?.length) return undefined
  const isAllowed = externalIpFilter(settings)
  const address = spec.externalIPs.find((each) => !isAllowed(each))
  return address === undefined ? undefined : kubernetesError('SERVICE_EXTERNAL_IP', { address })
}

/**
 * Finds the called port on the other targets of a discovery chain, by name and then by number. A failover target or a
 * canary may list the same ports in another order, and so have another main port.
 */
import { hash } from 'node:crypto'
import type { CompiledDiscoveryChain, DiscoveryTarget, KubernetesService, KubernetesServicePort } from '#codec'
import { sniForEndpointSelector } from '../names.ts'
import { portNameForTarget } from './upstream-chain.ts'
import type { UpstreamQuery } from './upstreams.ts'

type Query = Pick<UpstreamQuery, 'chain' | 'port' | 'servicePort' | 'clusterSet'>

const counterpartOf = (own: KubernetesServicePort, ports: readonly KubernetesServicePort[]) =>
  ports.find(({ PortName, Name }) => (PortName || Name) === own.PortName) ?? ports.find(({ Port }) => Port === own.Port)

/** Whether calls that follow one cluster's record of a Service reach the same ports, in their protocols, in another. */
export const haveCompatiblePorts = (own: KubernetesService, other: KubernetesService): boolean =>
  (own.Ports ?? []).every((port) => {
    const same = counterpartOf(port, other.Ports ?? [])
    // A call to a named port goes only to the pods that have it.
    return (port.Name !== '' || same?.Default) && (!same || (same.Protocol || 'tcp') === (port.Protocol || 'tcp'))
  })

/** Returns the chain itself if every target already leads to the right port, or has no matching port. */
export function withMatchedTargetPorts(
  chain: CompiledDiscoveryChain,
  query: Query,
  recordOf: (service: string, datacenter: string) => KubernetesService | undefined,
): CompiledDiscoveryChain {
  const { service, datacenter, trustDomain } = query.chain
  const { servicePort, clusterSet } = query
  const others = Object.values(chain.Targets ?? {}).flatMap((target) =>
    target?.Peer === '' && !target.External && (target.Service !== service || target.Datacenter !== datacenter)
      ? target
      : [],
  )
  if (!servicePort || clusterSet || others.length === 0) return chain
  const own = recordOf(service, datacenter)?.Ports ?? []
  const called = own.find(({ Name }) => Name === query.port)
  // A stored record may lack port names.
  if (!called?.PortName) return chain
  const moved = others.flatMap((target): DiscoveryTarget[] => {
    const ports = recordOf(target.Service, target.Datacenter)?.Ports ?? []
    // If the target's main port is another of this Service's ports, the call must fail instead of reaching that port.
    const isMainTaken = target.Service === service && own.some((each) => counterpartOf(each, ports)?.Default)
    const found = counterpartOf(called, ports) ?? (isMainTaken && { Name: called.PortName, Default: false })
    const assumed = portNameForTarget(query, target)
    if (!found || found.Name === assumed || (assumed === '' && found.Default)) return []
    const name = { service: target.Service, subset: target.ServiceSubset, datacenter: target.Datacenter }
    return [{ ...target, SNI: sniForEndpointSelector(trustDomain, { ...name, host: '', port: found.Name }) }]
  })
  if (moved.length === 0) return chain
  // Clusters are shared by name, and these differ from the clusters of a direct call to the target.
  const label = `matched_${hash('sha256', moved.map(({ SNI }) => SNI).join()).slice(0, 16)}`
  return {
    ...chain,
    CustomizationHash: [label, chain.CustomizationHash].filter((part) => part !== '').join('_'),
    Targets: { ...chain.Targets, ...Object.fromEntries(moved.map((target) => [target.ID, target])) },
  }
}

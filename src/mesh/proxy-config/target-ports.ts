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

const nameOf = ({ PortName, Name }: KubernetesServicePort): string => PortName || Name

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
  const called = recordOf(service, datacenter)?.Ports?.find(({ Name }) => Name === query.port)
  if (called === undefined) return chain
  const moved = others.flatMap((target): DiscoveryTarget[] => {
    // Before defaults 0.3, a route to another service leads to that service's main port.
    if (called.PortName === '' && target.Service !== service) return []
    const ports = recordOf(target.Service, target.Datacenter)?.Ports ?? []
    const found =
      ports.find((each) => nameOf(called) !== '' && nameOf(each) === nameOf(called)) ??
      ports.find(({ Port }) => Port === called.Port)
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

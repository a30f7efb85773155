/**
 * DiscoveryChain.Get: compiles a service's routes, splits, redirects and failover into targets. It uses the local
 * config entries, evaluated for the requested datacenter.
 */
import { DiscoveryChainRequest, DiscoveryChainResponse } from '#codec'
import { compileServiceChain, withLocalGatewayDefault } from '#mesh'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import { defineReadOperation } from '../operation.ts'
import { compileWithFallback } from './chain-fallback.ts'

export const get = defineReadOperation({
  name: 'DiscoveryChain.Get',
  args: DiscoveryChainRequest,
  reply: DiscoveryChainResponse,
  scope: 'datacenter',
  check({ Name }) {
    if (Name === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide service name' })
  },
  authorize: ({ Name }, permissions) => permissions.needServiceConfig(Name),
  query(tx, args, context) {
    const address = tx.virtualAddresses.get(args.Name)
    const request = {
      service: args.Name,
      datacenter: args.EvaluateInDatacenter === '' ? context.datacenter : args.EvaluateInDatacenter,
      trustDomain: trustDomainOf(tx),
      autoVirtualIps: address === undefined ? null : [address.Address],
      manualVirtualIps: address === undefined ? null : (address.Manual ?? []),
      overrideMeshGatewayMode: args.OverrideMeshGateway.Mode,
      overrideProtocol: args.OverrideProtocol,
      overrideConnectTimeoutNs: args.OverrideConnectTimeout,
    }
    const chain = compileWithFallback(tx, args.Name, (source) => compileServiceChain(source, request))
    return DiscoveryChainResponse.of({
      Chain: context.federatesThroughGateways ? withLocalGatewayDefault(chain, context.datacenter) : chain,
    })
  },
})

/**
 * Returns the trust domain used in certificates and SNI names, or an empty string until the federation's CA is known
 * locally.
 */
function trustDomainOf(tx: ReadTx): string {
  const cluster = tx.caRoots()?.ClusterID ?? ''
  return cluster === '' ? '' : `${cluster}.consul`
}

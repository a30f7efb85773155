/**
 * Finds the upstream of a sidecar that a call uses, and the discovery chain request that the sidecar makes for that
 * upstream.
 */
import { foldCase } from '#base'
import { ConnectProxyConfig, NodeService, type ServiceConfigResponse, Upstream } from '#codec'
import { buildUpstreamQueries, type UpstreamQuery } from '#mesh'
import type { CallDiagnosisQuery } from './facts.ts'

type UpstreamSelector = Pick<CallDiagnosisQuery, 'destination' | 'datacenter' | 'target' | 'peer'>

/**
 * Returns the sidecar's upstream for the destination service in the expected datacenter. If there is no such upstream,
 * returns any other upstream for the same service, because that upstream's discovery chain may still resolve to the
 * expected datacenter.
 */
export function findUpstream({ Proxy: { Upstreams } }: NodeService, call: UpstreamSelector): Upstream | undefined {
  const named = (Upstreams ?? []).filter(
    ({ DestinationName, DestinationPort, DestinationType, DestinationPeer }) =>
      foldCase(DestinationName) === foldCase(call.destination) &&
      DestinationPort === '' &&
      DestinationType !== 'prepared_query' &&
      DestinationPeer === (call.peer ?? ''),
  )
  const isIn = (datacenter: string) => (upstream: Upstream) => (upstream.Datacenter || call.datacenter) === datacenter
  const own = named.find(isIn(call.datacenter))
  return call.target === '' ? (own ?? named[0]) : (named.find(isIn(call.target)) ?? own)
}

/**
 * Returns the sidecar's upstream query for the destination service. A sidecar without an explicit upstream for that
 * service is assumed to call the service by name (transparent proxy).
 */
export function sidecarUpstreamQuery(
  sidecar: NodeService | undefined,
  call: UpstreamSelector & Pick<CallDiagnosisQuery, 'source'>,
  { trustDomain, defaults }: { readonly trustDomain: string; readonly defaults: ServiceConfigResponse },
): UpstreamQuery {
  const { source, destination, datacenter, target } = call
  const registered =
    sidecar ??
    NodeService.of({ Kind: 'connect-proxy', Proxy: ConnectProxyConfig.of({ DestinationServiceName: source }) })
  const implied = Upstream.of({ DestinationName: destination, Datacenter: target === datacenter ? '' : target })
  const upstream = (sidecar && findUpstream(sidecar, call)) ?? implied
  const proxy = { ...registered, Proxy: { ...registered.Proxy, Upstreams: [upstream] } }
  const [question] = buildUpstreamQueries({ datacenter, trustDomain, proxy, defaults })
  if (!question) throw new TypeError('a service upstream must have a discovery chain')
  return question
}

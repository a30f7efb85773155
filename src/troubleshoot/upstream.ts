/**
 * Finds the upstream of a sidecar that a call uses, and the discovery chain request that the sidecar makes for it.
 */
import { foldCase } from '#base'
import { ConnectProxyConfig, NodeService, type ServiceConfigResponse, Upstream } from '#codec'
import { type UpstreamQuestion, upstreamQuestions } from '#mesh'
import type { CallQuestion } from './facts.ts'

type Asked = Pick<CallQuestion, 'destination' | 'datacenter' | 'target'>

/** Returns the upstream for the service in the expected datacenter, or else one whose chain may resolve there. */
export function upstreamOf({ Proxy: { Upstreams } }: NodeService, asked: Asked): Upstream | undefined {
  const named = (Upstreams ?? []).filter(
    ({ DestinationName, DestinationPort, DestinationType, DestinationPeer }) =>
      foldCase(DestinationName) === foldCase(asked.destination) &&
      DestinationPort === '' &&
      DestinationType !== 'prepared_query' &&
      DestinationPeer === '',
  )
  const isIn = (datacenter: string) => (upstream: Upstream) => (upstream.Datacenter || asked.datacenter) === datacenter
  const own = named.find(isIn(asked.datacenter))
  return asked.target === '' ? (own ?? named[0]) : (named.find(isIn(asked.target)) ?? own)
}

/**
 * Returns the sidecar's upstream query. A sidecar without such an upstream is assumed to call the service by name
 * (transparent proxy).
 */
export function chainQuestionOf(
  sidecar: NodeService | undefined,
  asked: Asked & Pick<CallQuestion, 'source'>,
  { trustDomain, defaults }: { readonly trustDomain: string; readonly defaults: ServiceConfigResponse },
): UpstreamQuestion {
  const { source, destination, datacenter, target } = asked
  const registered =
    sidecar ??
    NodeService.of({ Kind: 'connect-proxy', Proxy: ConnectProxyConfig.of({ DestinationServiceName: source }) })
  const implied = Upstream.of({ DestinationName: destination, Datacenter: target === datacenter ? '' : target })
  const upstream = (sidecar && upstreamOf(sidecar, asked)) ?? implied
  const proxy = { ...registered, Proxy: { ...registered.Proxy, Upstreams: [upstream] } }
  const [question] = upstreamQuestions({ datacenter, trustDomain, proxy, defaults })
  if (!question) throw new TypeError('a service upstream must have a discovery chain')
  return question
}

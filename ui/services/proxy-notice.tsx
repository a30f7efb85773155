/**
 * Shows the xDS updates that an instance's Envoy has rejected (NACKs), which explain why a change has no effect.
 */

import { useLiveQuery } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'
import type { ConnectedProxies, ServiceInstance } from '../server/responses.ts'

interface RejectedConfigurationProps {
  readonly datacenter: string
  readonly instance: ServiceInstance
}

/** Shows each rejection with Envoy's error. Renders nothing if there is none or the instance has no Envoy. */
export function EnvoyNackNotice({ datacenter, instance: { Node, Service } }: RejectedConfigurationProps) {
  const service = Service.Proxy?.DestinationServiceName || Service.Service
  const { value } = useLiveQuery<ConnectedProxies>(
    withQueryParams(apiPath(datacenter, '/v1/internal/proxies'), { service }),
  )
  const isOwn = ({ ID, ServiceID, Node: node }: ConnectedProxies['Proxies'][number]) =>
    node === Node.Node && (ID === Service.ID || ServiceID === Service.ID)
  const refusing = (value?.Proxies ?? []).filter((proxy) => isOwn(proxy) && proxy.Refusals.length > 0)
  return (
    <>
      {refusing.map(({ ID, Refusals }) => (
        <div key={ID} class="banner critical">
          <p role="alert">
            <strong>
              Envoy <bdi>{ID}</bdi> rejected part of its configuration (NACK).
            </strong>{' '}
            It continues to run without that part.
          </p>
          {Refusals.map(({ Kind, Names, Reason }) => (
            <p key={`${Kind} ${Names.join(' ')} ${Reason}`}>
              {Kind} <bdi>{Names.join(', ')}</bdi>: <bdi>{Reason}</bdi>
            </p>
          ))}
        </div>
      ))}
    </>
  )
}

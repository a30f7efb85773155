/**
 * Shows the xDS updates that an instance's Envoy has rejected (NACKs), which explain why a change has no effect.
 */
import type { FollowingProxies, Instance } from '../server/answers.ts'
import { useLive } from '../server/live.ts'
import { apiPath, withQuery } from '../server/request.ts'

interface RefusedProps {
  readonly datacenter: string
  readonly instance: Instance
}

/** Shows each rejection with Envoy's error. Renders nothing if there is none or the instance has no Envoy. */
export function RefusedConfiguration({ datacenter, instance: { Node, Service } }: RefusedProps) {
  const service = Service.Proxy?.DestinationServiceName || Service.Service
  const { value } = useLive<FollowingProxies>(withQuery(apiPath(datacenter, '/v1/internal/proxies'), { service }))
  const isOwn = ({ ID, ServiceID, Node: node }: FollowingProxies['Proxies'][number]) =>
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

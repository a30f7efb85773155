/**
 * Warns when an instance's proxy does not have its configuration, which explains why a change has no effect.
 */
import { RelativeTime } from '../parts/parts.tsx'
import { useLiveQuery } from '../server/live.ts'
import type { ProxyList, ProxyStatus, ServiceInstance } from '../server/responses.ts'
import { allProxies, proxiesPath } from './proxy-state.tsx'

interface ProxyNoticeProps {
  readonly datacenter: string
  readonly instance: ServiceInstance
}

/** Shows each of the instance's proxies that rejects an update or needs attention. */
export function ProxyNotice({ datacenter, instance: { Node, Service } }: ProxyNoticeProps) {
  const { value } = useLiveQuery<ProxyList>(
    proxiesPath(datacenter, Service.Proxy?.DestinationServiceName || Service.Service),
  )
  const isOwn = ({ ID, ServiceID, Node: node }: ProxyStatus) =>
    node === Node.Node && (ID === Service.ID || ServiceID === Service.ID)
  const own = value === undefined ? [] : allProxies(value).filter(isOwn)
  return (
    <>
      {own
        .filter(({ NeedsAttention, Refusals }) => NeedsAttention || Refusals?.length)
        .map((proxy) => (
          <div key={`${proxy.ID} ${proxy.Server}`} class="banner critical">
            {proxy.Refusals?.length ? <Rejections proxy={proxy} /> : <State proxy={proxy} />}
          </div>
        ))}
    </>
  )
}

function Rejections({ proxy: { ID, Refusals } }: { readonly proxy: ProxyStatus }) {
  // A record without resource names is a setting that the server left out, which Envoy never saw.
  const isNack = Refusals?.some(({ Names }) => Names?.length)
  return (
    <>
      <p role="alert">
        <strong>
          Envoy <bdi>{ID}</bdi>{' '}
          {isNack ? 'rejected part of its configuration (NACK).' : 'lacks part of its configuration.'}
        </strong>{' '}
        It continues to run without that part.
      </p>
      {Refusals?.map(({ Kind, Names, Reason }) => (
        <p key={`${Kind} ${Names?.join(' ')} ${Reason}`}>
          {Names?.length ? (
            <>
              {Kind} <bdi>{Names.join(', ')}</bdi>:{' '}
            </>
          ) : null}
          <bdi>{Reason}</bdi>
        </p>
      ))}
    </>
  )
}

function State({ proxy: { ID, State: state, StateSince, Reason } }: { readonly proxy: ProxyStatus }) {
  return (
    <>
      <p role="alert">
        <strong>
          The state of proxy <bdi>{ID}</bdi> is “{state}”
        </strong>
        {Reason && ': '}
        <bdi>{Reason}</bdi>.
      </p>
      <p>
        Changes to its intentions and routes may not be in effect.
        {StateSince && (
          <>
            {' '}
            This began <RelativeTime at={StateSince} />.
          </>
        )}
      </p>
    </>
  )
}

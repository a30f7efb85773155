/**
 * The details table of a link between two datacenters, with a column per direction.
 */
import type { ComponentChildren } from 'preact'
import type { DatacenterStatus } from '#client'
import { HealthIcon } from '../parts/health.tsx'
import { pluralize, RelativeTime } from '../parts/parts.tsx'
import { TrafficText } from '../parts/traffic-cells.tsx'
import { ElapsedTime, formatByteRate, formatMilliseconds } from '../parts/units.tsx'
import { certificateName } from './certificate-names.ts'
import type { DatacenterLink, LinkDirection } from './directions.ts'
import { type DatacenterStatusReport, isUnknown } from './federation.ts'
import { MeshGatewayList, ReplicationState, serverCountsText } from './status-parts.tsx'
import { TunnelState, tunnelLabel } from './tunnels.tsx'

/** Number of certificates shown per datacenter, earliest expiry first. */
const MAX_CERTIFICATES = 2

export function DatacenterLinkDetails({
  link,
  views,
}: {
  readonly link: DatacenterLink
  readonly views: readonly DatacenterStatusReport[]
}) {
  const { directions, rttMs: tookMs } = link
  const withStatus = (render: (status: DatacenterStatus) => ComponentChildren) => (direction: LinkDirection) =>
    direction.status === undefined ? <span class="soft">unknown</span> : render(direction.status)
  const tunnel = ['Tunnel', (direction: LinkDirection) => <TunnelState direction={direction} />] as const
  const rows: readonly (readonly [string, (direction: LinkDirection) => ComponentChildren])[] = [
    ['State', (direction) => <State direction={direction} />],
    ...(directions.some(tunnelLabel) ? [tunnel] : []),
    ['Round trip', () => (tookMs === undefined ? <span class="soft">unknown</span> : formatMilliseconds(tookMs))],
    [
      'Service calls',
      ({ calls }) => (calls === undefined ? <span class="soft">unknown</span> : <TrafficText figures={calls} />),
    ],
    ['Gateway traffic', (direction) => <Traffic direction={direction} />],
    ['Servers (gossip)', withStatus(serverCountsText)],
    ['Remote mesh gateways', withStatus((status) => <MeshGatewayList status={status} />)],
    ['Replication', withStatus((status) => <ReplicationState status={status} isDetailed />)],
    ['Next certificates to expire', ({ from }) => <Certificates view={views.find((view) => view.from === from)} />],
  ]
  return (
    <table class="aligned" aria-label={`Between ${directions[0].from} and ${directions[0].to}`}>
      <thead>
        <tr>
          <td />
          {directions.map(({ from, to }) => (
            <th scope="col" key={from}>
              <bdi>{from}</bdi> → <bdi>{to}</bdi>
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map(([name, render]) => (
          <tr key={name}>
            <th scope="row">{name}</th>
            {directions.map((direction) => (
              <td key={direction.from}>{render(direction)}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function State({ direction: { health, words, status } }: { readonly direction: LinkDirection }) {
  if (status === undefined) return <HealthIcon health={health} words={words} />
  const { OK, Since, LastSuccessSeconds, LastError } = status.RPC
  return (
    <>
      <HealthIcon health={health} words={words} />
      <p class="soft said">
        {Since !== '' && LastSuccessSeconds !== null && (
          <>
            for <ElapsedTime since={Since} />,{' '}
          </>
        )}
        {OK ? `last response ${ageOf(LastSuccessSeconds)}` : LastError}
      </p>
    </>
  )
}

function Traffic({ direction: { traffic } }: { readonly direction: LinkDirection }) {
  if (traffic === undefined) return <span class="soft">not reported by any gateway</span>
  const { Connections, SentPerSecond, ReceivedPerSecond } = traffic
  return (
    <>
      {isUnknown(traffic, 'SentPerSecond')
        ? 'rate unknown'
        : `${formatByteRate(SentPerSecond)} sent, ${formatByteRate(ReceivedPerSecond)} received`}
      <div class="soft">{pluralize(Connections, 'open connection')}</div>
    </>
  )
}

function ageOf(seconds: number | null): string {
  if (seconds === null) return 'never'
  return seconds < 1 ? 'just now' : `${Math.round(seconds)} s ago`
}

function Certificates({ view }: { readonly view: DatacenterStatusReport | undefined }) {
  const all = view?.live.value?.Certificates.filter(({ Active }) => Active) ?? []
  if (all.length === 0) return <span class="soft">unknown</span>
  return (
    <ul>
      {all.slice(0, MAX_CERTIFICATES).map((certificate) => (
        <li key={`${certificate.Kind} ${certificate.KeyID}`}>
          {certificate.Kind} <bdi>{certificateName(certificate)}</bdi>{' '}
          <span class="soft">
            <RelativeTime at={certificate.NotAfter} />
          </span>
        </li>
      ))}
    </ul>
  )
}

/**
 * The details table of one link, with a column per direction.
 */
import type { ComponentChildren } from 'preact'
import type { DatacenterStatus } from '#client'
import { Mark } from '../parts/health.tsx'
import { amount, When } from '../parts/parts.tsx'
import { Lasting, msText, rateText } from '../parts/units.tsx'
import { certificateName } from './certificate-names.ts'
import type { Direction, Link } from './directions.ts'
import type { View } from './federation.ts'
import { Copies, Gateways, serversOf } from './status-parts.tsx'

/** Number of certificates shown per datacenter, earliest expiry first. */
const MAX_CERTIFICATES = 2

export function LinkFacts({ link, views }: { readonly link: Link; readonly views: readonly View[] }) {
  const { directions, tookMs } = link
  const told = (tell: (status: DatacenterStatus) => ComponentChildren) => (direction: Direction) =>
    direction.status === undefined ? <span class="soft">unknown</span> : tell(direction.status)
  const rows: readonly (readonly [string, (direction: Direction) => ComponentChildren])[] = [
    ['State', (direction) => <State direction={direction} />],
    ['Round trip', () => (tookMs === undefined ? <span class="soft">unknown</span> : msText(tookMs))],
    ['Gateway traffic', (direction) => <Traffic direction={direction} />],
    ['Servers (gossip)', told(serversOf)],
    ['Remote mesh gateways', told((status) => <Gateways status={status} />)],
    ['Replication', told((status) => <Copies status={status} isDetailed />)],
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
        {rows.map(([name, tell]) => (
          <tr key={name}>
            <th scope="row">{name}</th>
            {directions.map((direction) => (
              <td key={direction.from}>{tell(direction)}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function State({ direction: { health, words, status } }: { readonly direction: Direction }) {
  if (status === undefined) return <Mark health={health} words={words} />
  const { OK, Since, LastSuccessSeconds, LastError } = status.RPC
  return (
    <>
      <Mark health={health} words={words} />
      <p class="soft said">
        {Since !== '' && (
          <>
            for <Lasting since={Since} />,{' '}
          </>
        )}
        {OK ? `last response ${ageOf(LastSuccessSeconds)}` : LastError}
      </p>
    </>
  )
}

function Traffic({ direction: { traffic } }: { readonly direction: Direction }) {
  if (traffic === undefined) return <span class="soft">not reported by any gateway</span>
  const { Connections, SentPerSecond, ReceivedPerSecond } = traffic
  return (
    <>
      {rateText(SentPerSecond)} sent, {rateText(ReceivedPerSecond)} received
      <div class="soft">{amount(Connections, 'open connection')}</div>
    </>
  )
}

function ageOf(seconds: number | null): string {
  if (seconds === null) return 'never'
  return seconds < 1 ? 'just now' : `${Math.round(seconds)} s ago`
}

function Certificates({ view }: { readonly view: View | undefined }) {
  const all = view?.live.value?.Certificates.filter(({ Active }) => Active) ?? []
  if (all.length === 0) return <span class="soft">unknown</span>
  return (
    <ul>
      {all.slice(0, MAX_CERTIFICATES).map((certificate) => (
        <li key={`${certificate.Kind} ${certificate.KeyID}`}>
          {certificate.Kind} <bdi>{certificateName(certificate)}</bdi>{' '}
          <span class="soft">
            <When at={certificate.NotAfter} />
          </span>
        </li>
      ))}
    </ul>
  )
}

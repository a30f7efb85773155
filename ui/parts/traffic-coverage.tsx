/**
 * The notice that names the datacenters and services whose calls are missing from traffic figures.
 */
import type { TrafficCoverage } from '../server/traffic.ts'
import { pluralize } from './parts.tsx'

/** What each status means for the figures. The text follows the datacenter's name. */
const GAPS: Readonly<Record<string, string>> = {
  partial: 'responded only in part, so some calls from there are missing',
  unreachable: 'is unreachable, so calls from there are missing',
  unsupported: 'does not collect traffic, so calls from there are missing',
  disabled: 'has traffic collection turned off, so calls from there are missing',
  forbidden: 'does not accept your token, so calls from there are missing',
}
const MAX_NAMED_SERVICES = 5

interface CoverageProps {
  readonly datacenters: readonly TrafficCoverage[] | null
}

/** Warns about marked datacenters and dropped edges. Renders nothing if there are none. */
export function CoverageBanner({ datacenters }: CoverageProps) {
  const marked = (datacenters ?? []).filter(({ Status, IsTruncated }) => Status !== 'ok' || IsTruncated)
  if (marked.length === 0) return null
  return (
    <div class="banner warning" role="status">
      {marked.map(({ Datacenter, Status, Detail }) => (
        <p key={Datacenter}>
          <strong>
            <bdi>{Datacenter}</bdi>
          </strong>{' '}
          {Status === 'ok' ? 'has reached a limit, so some calls are missing' : (GAPS[Status] ?? `is ${Status}`)}.{' '}
          {Detail !== '' && <bdi class="soft">Cause: {Detail}</bdi>}
        </p>
      ))}
    </div>
  )
}

/** Names the services that have a proxy that does not report. */
export function SilentServices({ datacenters }: CoverageProps) {
  const silent = (datacenters ?? []).flatMap(({ Datacenter, SilentServices: names }) =>
    (names ?? []).map((name) => `${name} in ${Datacenter}`),
  )
  if (silent.length === 0) return null
  const more = silent.length - MAX_NAMED_SERVICES
  return (
    <p class="soft said">
      Calls from {pluralize(silent.length, 'service')} may be missing, because a proxy does not report:{' '}
      <bdi>{silent.slice(0, MAX_NAMED_SERVICES).join(', ')}</bdi>
      {more > 0 && ` and ${more} more`}. A proxy that was started by an earlier release reports after a restart.
    </p>
  )
}

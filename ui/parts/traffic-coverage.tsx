/**
 * Notices that list the datacenters and services that are missing from the traffic metrics.
 */
import type { TrafficCoverage } from '../server/traffic.ts'
import { pluralize } from './parts.tsx'

/** The warning for each traffic collection status of a datacenter. The text is shown after the datacenter's name. */
const GAPS: Readonly<Record<string, string>> = {
  partial: 'responded only in part, so some calls from there are missing',
  unreachable: 'is unreachable, so calls from there are missing',
  unsupported: 'does not collect traffic data, so calls from there are missing',
  disabled: 'has traffic collection turned off, so calls from there are missing',
  forbidden: 'does not accept your token, so calls from there are missing',
}
const MAX_NAMED_SERVICES = 5

interface CoverageProps {
  readonly datacenters: readonly TrafficCoverage[] | null
}

/** Warns about datacenters whose traffic data is missing, partial or truncated. Renders nothing if there are none. */
export function MissingTrafficBanner({ datacenters }: CoverageProps) {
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

/** Lists the services for which at least one proxy sends no traffic reports. */
export function NonReportingServicesNotice({ datacenters }: CoverageProps) {
  const silent = (datacenters ?? []).flatMap(({ Datacenter, SilentServices: names }) =>
    (names ?? []).map((name) => `${name} in ${Datacenter}`),
  )
  if (silent.length === 0) return null
  const more = silent.length - MAX_NAMED_SERVICES
  return (
    <p class="soft said">
      Calls from {pluralize(silent.length, 'service')} may be missing, because a proxy is not reporting traffic.
      Affected: <bdi>{silent.slice(0, MAX_NAMED_SERVICES).join(', ')}</bdi>
      {more > 0 && ` and ${more} more`}. If Consul started a proxy, restart it with Hanse to enable reporting.
    </p>
  )
}

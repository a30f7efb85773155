/**
 * Certificate expiry calendar for all datacenters, with one column per time range, from "Expired" to "Later". Each
 * column groups its certificates by kind.
 */
import { useState } from 'preact/hooks'
import type { CertificateStatus } from '#client'
import { type Health, HealthIcon } from '../parts/health.tsx'
import { RelativeTime } from '../parts/parts.tsx'
import { certificateName } from './certificate-names.ts'
import type { DatacenterStatusReport } from './federation.ts'

const DAY_MS = 86_400_000
/** The columns and their upper bounds in days. */
const COLUMNS = [
  { title: 'Expired', days: 0 },
  { title: 'Within a day', days: 1 },
  { title: 'Within a week', days: 7 },
  { title: 'Within a month', days: 30 },
  { title: 'Within a year', days: 365 },
  { title: 'Later', days: Number.POSITIVE_INFINITY },
] as const

/** Maximum number of certificates listed per group, earliest expiry first. */
const MAX_LISTED = 100

const HEALTH: Readonly<Record<string, Health>> = { ok: 'passing', soon: 'warning', expired: 'critical' }
const date = new Intl.DateTimeFormat('en', { day: 'numeric', month: 'short', year: 'numeric' })

interface Listed extends CertificateStatus {
  readonly datacenter: string
}

/** Shows the certificates that are in use. */
export function CertificateExpiryCalendar({ views }: { readonly views: readonly DatacenterStatusReport[] }) {
  const all = views
    .flatMap(({ from, live: { value } }) =>
      (value?.Certificates ?? []).map((certificate): Listed => ({ ...certificate, datacenter: from })),
    )
    .filter(({ Active, Kind, datacenter }) => Active && (!Kind.endsWith('root') || datacenter === firstWithRoot(views)))
    .sort((left, right) => left.RemainingSeconds - right.RemainingSeconds)
  if (all.length === 0) return null
  const columns = Map.groupBy(all, ({ RemainingSeconds }) =>
    COLUMNS.find(({ days }) => RemainingSeconds * 1_000 <= days * DAY_MS),
  )
  return (
    <section aria-labelledby="certificates-heading">
      <h2 id="certificates-heading">Certificates</h2>
      <ol class="card calendar">
        {COLUMNS.filter((column) => column.days > 0 || columns.has(column)).map((column) => (
          <li key={column.title} class={columns.has(column) ? undefined : 'free'}>
            <h3>{column.title}</h3>
            <p class="soft">{dateOf(column.days)}</p>
            <Groups certificates={columns.get(column) ?? []} />
          </li>
        ))}
      </ol>
    </section>
  )
}

/**
 * Picks the one datacenter whose CA roots are shown. All datacenters share the primary's roots, so the roots are shown
 * only once.
 */
function firstWithRoot(views: readonly DatacenterStatusReport[]): string | undefined {
  return views.find(({ live }) => live.value?.Certificates.some(({ Kind }) => Kind === 'root'))?.from
}

function dateOf(days: number): string {
  if (days === 0) return 'no longer accepted'
  return Number.isFinite(days) ? `until ${date.format(Date.now() + days * DAY_MS)}` : 'after that'
}

/** Lists certificates grouped by kind. `certificates` must be sorted by expiry, earliest first */
function Groups({ certificates }: { readonly certificates: readonly Listed[] }) {
  const groups = Map.groupBy(certificates, ({ Kind, State }) => `${Kind} ${State}`)
  return (
    <ul>
      {[...groups].map(([key, group]) => (
        <li key={key}>
          <Group group={group} />
        </li>
      ))}
    </ul>
  )
}

function Group({ group }: { readonly group: readonly Listed[] }) {
  const [isOpen, setOpen] = useState(false)
  const [first] = group
  if (first === undefined) return null
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        <HealthIcon health={HEALTH[first.State] ?? 'unknown'} words={first.Kind} />
        {group.length > 1 && <span class="badge">{group.length}</span>}
        <p class="soft">
          {group.length > 1 && 'earliest '}
          <RelativeTime at={first.NotAfter} />
        </p>
      </summary>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a long list must be scrollable by keyboard */}
      <ul tabIndex={0}>
        {(isOpen ? group.slice(0, MAX_LISTED) : []).map((certificate) => (
          <li key={`${certificate.datacenter} ${certificate.KeyID} ${certificate.Name}`}>
            <bdi>{certificateName(certificate) || certificate.Kind}</bdi>{' '}
            <span class="soft">
              <bdi>{certificate.datacenter}</bdi>, <RelativeTime at={certificate.NotAfter} />
            </span>
          </li>
        ))}
        {group.length > MAX_LISTED && <li class="soft">and {group.length - MAX_LISTED} that expire later</li>}
      </ul>
    </details>
  )
}

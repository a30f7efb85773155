/**
 * Health indicators, which convey a status by shape, colour and text, and the list of health checks.
 */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { CheckCounts, HealthCheck } from '../server/responses.ts'
import { pluralize } from './parts.tsx'

/** A health status. `unknown` means that the health cannot be determined. */
export type Health = 'passing' | 'warning' | 'critical' | 'unknown'

export const HEALTH_LABELS: Readonly<Record<Health, string>> = {
  passing: 'Healthy',
  warning: 'Warning',
  critical: 'Critical',
  unknown: 'Unknown',
}

const SHAPES: Readonly<Record<Health, string>> = {
  passing: 'M4 8.5 7 11.5 12.5 5',
  warning: 'M8 4v5M8 11.8v.4',
  critical: 'M5 5l6 6M11 5l-6 6',
  unknown: 'M5 8h6',
}

/**
 * Shows a health icon.
 * @param props.words - the label next to the icon; without a label, the status is still announced to screen readers
 */
export function HealthIcon({ health, words }: { readonly health: Health; readonly words?: ComponentChildren }) {
  return (
    <span class={`mark ${health}${words === undefined ? ' alone' : ''}`}>
      <svg viewBox="0 0 16 16" aria-hidden="true">
        <circle cx="8" cy="8" r="8" />
        <path d={SHAPES[health]} />
      </svg>
      {words === undefined ? <span class="unseen">{HEALTH_LABELS[health]}</span> : <span>{words}</span>}
    </span>
  )
}

/** Aggregates check counts to the worst status. */
export function healthOfCheckCounts({ ChecksWarning, ChecksCritical }: CheckCounts): Health {
  if (ChecksCritical > 0) return 'critical'
  return ChecksWarning > 0 ? 'warning' : 'passing'
}

/** Shows the number of critical checks or, if there are none, of warnings. */
export function FailingCheckCount({ of: { ChecksWarning, ChecksCritical } }: { readonly of: CheckCounts }) {
  if (ChecksCritical > 0) return <span class="wrong count">{pluralize(ChecksCritical, 'failing check')}</span>
  return ChecksWarning > 0 ? <span class="doubtful count">{pluralize(ChecksWarning, 'warning')}</span> : null
}

/** Maps a check's status to a health value. */
export function checkStatusToHealth(status: string): Health {
  return status === 'passing' || status === 'warning' ? status : 'critical'
}

const RANKS: Readonly<Record<Health, number>> = { critical: 0, warning: 1, unknown: 2, passing: 3 }

/** Comparator that sorts by health, worst first. */
export function compareHealthWorstFirst(left: Health, right: Health): number {
  return RANKS[left] - RANKS[right]
}

/** The worst health among the checks; passing if there are none. */
export function healthOfChecks(checks: readonly HealthCheck[]): Health {
  return checks.map(({ Status }) => checkStatusToHealth(Status)).sort(compareHealthWorstFirst)[0] ?? 'passing'
}

/** Number of checks shown, worst first, until the user expands the list. */
const INITIAL_CHECK_COUNT = 50

interface ChecksProps {
  readonly checks: readonly HealthCheck[]
  /** Returns a service's URL, for lists that mix the checks of several services. */
  readonly hrefOf?: (service: string) => string
}

/** Lists the health checks of an instance or node with their latest output. */
export function HealthCheckList({ checks, hrefOf }: ChecksProps) {
  const [isAll, setAll] = useState(false)
  if (checks.length === 0) return <p class="soft">No health checks are defined, so the status is healthy by default.</p>
  const sorted = checks.toSorted(
    (left, right) =>
      compareHealthWorstFirst(checkStatusToHealth(left.Status), checkStatusToHealth(right.Status)) ||
      left.Name.localeCompare(right.Name),
  )
  return (
    <>
      <ul class="cards">
        {sorted
          .slice(0, isAll ? undefined : INITIAL_CHECK_COUNT)
          .map(({ CheckID, Name, Status, Output, Notes, ServiceName }) => (
            <li class="card" key={CheckID}>
              <h3>
                <HealthIcon health={checkStatusToHealth(Status)} /> <bdi>{Name || CheckID}</bdi>
              </h3>
              <p class="soft">
                <bdi>{CheckID}</bdi>
                {ServiceName !== '' && hrefOf !== undefined && (
                  <>
                    {' '}
                    of{' '}
                    <a href={hrefOf(ServiceName)}>
                      <bdi>{ServiceName}</bdi>
                    </a>
                  </>
                )}
              </p>
              {Notes !== '' && <p>{Notes}</p>}
              {/* biome-ignore lint/a11y/noNoninteractiveTabindex: long output must be scrollable by keyboard */}
              {Output !== '' && <pre tabIndex={0}>{Output}</pre>}
            </li>
          ))}
      </ul>
      {!isAll && sorted.length > INITIAL_CHECK_COUNT && (
        <button type="button" onClick={() => setAll(true)}>
          Show {sorted.length - INITIAL_CHECK_COUNT} more
        </button>
      )}
    </>
  )
}

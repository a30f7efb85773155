/**
 * Traffic figures as text that is coloured by severity, so that all tables show them alike.
 */
import type { TrafficStats } from '../server/traffic.ts'
import { formatCompactNumber, formatTrafficStats, NO_VALUE_PLACEHOLDER, trafficHealth } from './traffic-figures.ts'

const ERROR_CLASSES: Readonly<Record<string, string>> = { critical: 'wrong', warning: 'doubtful' }
/** The statuses that count as errors (src/traffic/grpc-errors.ts). */
const SERVER_ERROR = /^(?:5\d\d|UNKNOWN|DEADLINE_EXCEEDED|UNIMPLEMENTED|INTERNAL|UNAVAILABLE|DATA_LOSS)$/

/** The CSS class for an error rate; undefined if it is unremarkable. */
export const errorClass = (figures: TrafficStats): string | undefined => ERROR_CLASSES[trafficHealth(figures)]

/** The CSS class for a number of denied calls. */
export const deniedClass = ({ Denied }: TrafficStats): string | undefined => (Denied > 0 ? 'wrong' : undefined)

/** The volume, errors and denials in one line. */
export function TrafficText({ figures }: { readonly figures: TrafficStats }) {
  return <span class={deniedClass(figures) ?? errorClass(figures)}>{formatTrafficStats(figures)}</span>
}

function statusClass(status: string): string | undefined {
  if (SERVER_ERROR.test(status)) return 'wrong'
  return Number(status) < 400 ? undefined : 'doubtful'
}

/** The number of responses with each HTTP status and each gRPC failure. */
export function StatusCodes({ figures: { Statuses } }: { readonly figures: TrafficStats }) {
  if (Statuses === undefined) return <>{NO_VALUE_PLACEHOLDER}</>
  return (
    <ul class="statuses">
      {Object.entries(Statuses).map(([status, count]) => (
        <li key={status}>
          <b class={statusClass(status)}>{status}</b> <span class="soft">×{formatCompactNumber(count)}</span>
        </li>
      ))}
    </ul>
  )
}

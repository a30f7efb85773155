/**
 * The tables of the traffic tab, which show their first rows until the user asks for more.
 */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { deniedClass, errorClass, StatusCodes } from '../parts/traffic-cells.tsx'
import {
  errorRate,
  formatCompactNumber,
  formatTrafficVolume,
  latencyText,
  NO_VALUE_PLACEHOLDER,
  percentText,
} from '../parts/traffic-figures.ts'
import type { TrafficStats } from '../server/traffic.ts'

const INITIAL_ROW_COUNT = 10

interface ShortTableProps {
  readonly label: string
  readonly look: 'peers' | 'outside'
  readonly titles: readonly string[]
  readonly rows: readonly ComponentChildren[]
}

/** A table that scrolls sideways instead of breaking names. */
export function ShortTable({ label, look, titles, rows }: ShortTableProps) {
  const [isAll, setAll] = useState(false)
  const shown = isAll ? rows : rows.slice(0, INITIAL_ROW_COUNT)
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a wide table must be scrollable by keyboard */}
      <div class="scrolled" tabIndex={0}>
        <table class={look} aria-label={label}>
          <thead>
            <tr>
              {titles.map((name) => (
                <th scope="col" key={name}>
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>{shown}</tbody>
        </table>
      </div>
      {rows.length > shown.length && (
        <button type="button" onClick={() => setAll(true)}>
          Show {rows.length - shown.length} more
        </button>
      )}
    </>
  )
}

const COLUMNS: Readonly<Record<string, (figures: TrafficStats) => ComponentChildren>> = {
  Volume: (figures) => formatTrafficVolume(figures) || NO_VALUE_PLACEHOLDER,
  Errors: (figures) => <span class={errorClass(figures)}>{percentText(errorRate(figures))}</span>,
  Denied: (figures) => <span class={deniedClass(figures)}>{formatCompactNumber(figures.Denied)}</span>,
  p50: ({ P50Ms }) => latencyText(P50Ms),
  p95: ({ P95Ms }) => latencyText(P95Ms),
  p99: ({ P99Ms }) => latencyText(P99Ms),
  'Status codes': (figures) => <StatusCodes figures={figures} />,
}

interface FiguresTableProps {
  readonly heading: string
  readonly rows: readonly { readonly key: string; readonly name: ComponentChildren; readonly figures: TrafficStats }[]
  /** The title of a column that does not apply. */
  readonly without?: string
}

/** Shows one row of figures for each caller, callee or pod, the busiest first. */
export function FiguresTable({ heading, rows, without }: FiguresTableProps) {
  const hasStatuses = rows.some(({ figures }) => figures.Statuses)
  const columns = Object.entries(COLUMNS).filter(
    ([title]) => title !== without && (hasStatuses || title !== 'Status codes'),
  )
  const weightOf = (figures: TrafficStats) => figures.Requests || figures.Connections + figures.Denied
  const sorted = rows.toSorted(
    (left, right) => weightOf(right.figures) - weightOf(left.figures) || left.key.localeCompare(right.key),
  )
  return (
    <ShortTable
      label={`${heading}s`}
      look="peers"
      titles={[heading, ...columns.map(([title]) => title)]}
      rows={sorted.map(({ key, name, figures }) => (
        <tr key={key}>
          <th scope="row">{name}</th>
          {columns.map(([title, cell]) => (
            <td key={title}>{cell(figures)}</td>
          ))}
        </tr>
      ))}
    />
  )
}

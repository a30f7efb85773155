/**
 * Connector lines between two columns of a diagram.
 */

/** A line from the left column to the right one, with y positions in pixels. */
export interface ConnectorLine {
  readonly from: number
  readonly to: number
  /** The line's CSS class. */
  readonly look?: string | undefined
}

/** The geometry of the lines, in pixels. */
export interface ConnectorLinesProps {
  readonly width: number
  readonly height: number
  /** The x range in which lines curve; they are horizontal outside it. */
  readonly bend: readonly [number, number]
  readonly lines: readonly ConnectorLine[]
}

/**
 * Draws the lines. They are hidden from screen readers, since the connected items carry the same information as text.
 */
export function ConnectorLines({ width, height, bend: [start, end], lines }: ConnectorLinesProps) {
  const middle = (start + end) / 2
  return (
    <svg class="curves" width={width} height={height} viewBox={`0 0 ${width} ${height}`} aria-hidden="true">
      {lines.map(({ from, to, look = '' }) => (
        <path
          key={`${from} ${to}`}
          class={look}
          d={`M0 ${from}H${start}C${middle} ${from} ${middle} ${to} ${end} ${to}H${width}`}
        />
      ))}
    </svg>
  )
}

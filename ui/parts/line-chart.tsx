/**
 * A small chart of values over time, with a legend that shows the values under the pointer.
 */
import { useState } from 'preact/hooks'

/** One line of a chart. */
export interface ChartLine {
  readonly name: string
  /** The line's CSS class. Lines of one chart differ in dash pattern as well as in colour. */
  readonly look: 'main' | 'second' | 'third' | 'bad' | 'refused'
  /** One value for each time interval in the chart's `steps`. Null leaves a gap in the line. */
  readonly values: readonly (number | null)[]
  /** The aggregate over the whole period. The legend shows this value when the pointer is not over the chart. */
  readonly overall: number | null
}

/** The title, data and value formatting of a line chart. */
export interface LineChartProps {
  readonly title: string
  /** Consecutive periods, oldest first. They may differ in length. */
  readonly steps: readonly { readonly StartMs: number; readonly EndMs: number }[]
  readonly lines: readonly ChartLine[]
  readonly format: (value: number | null) => string
  /** The maximum of the y-axis if all values are 0. */
  readonly emptyTop: number
}

/** Width and height of the SVG view box. The SVG is stretched to fill its container, so coordinates are percentages. */
const SIZE = 100

/** Formats a time of day in the user's time zone. */
export function formatTimeOfDay(ms: number): string {
  return new Date(ms).toLocaleTimeString(undefined, { timeStyle: 'medium' })
}

/** Rounds up to 1, 2 or 5 times a power of ten, so that the axis stays still while values vary a little. */
function axisTop(peak: number): number {
  const power = 10 ** Math.floor(Math.log10(peak))
  return power * ([1, 2, 5].find((factor) => factor * power >= peak) ?? 10)
}

/** Draws the lines over an axis that starts at 0. */
export function LineChart({ title, steps, lines, format, emptyTop }: LineChartProps) {
  // Store the pointer's x position, not the hovered data point, because new data shifts the chart while the pointer
  // stays still.
  const [pointer, setPointer] = useState<number>()
  const [startMs, endMs] = [steps[0]?.StartMs ?? 0, steps.at(-1)?.EndMs ?? 0]
  const across = (ms: number) => (SIZE * (ms - startMs)) / Math.max(1, endMs - startMs)
  const xs = steps.map(({ StartMs, EndMs }) => across((StartMs + EndMs) / 2))
  const peak = Math.max(0, ...lines.flatMap(({ values }) => values.map((value) => value ?? 0)))
  const top = peak === 0 ? emptyTop : axisTop(peak)
  const at = pointer === undefined ? -1 : steps.findIndex(({ EndMs }) => across(EndMs) >= pointer)
  const step = steps[at]
  const pathOf = ({ values }: ChartLine) =>
    values
      .map((value, index) => {
        if (value === null) return ''
        const point = `${xs[index]?.toFixed(2)} ${(SIZE - (SIZE * value) / top).toFixed(2)}`
        if ((values[index - 1] ?? null) !== null) return `L${point}`
        // A value between two gaps has nothing to connect to, so it gets a short line of its own.
        return (values[index + 1] ?? null) === null ? `M${point}m-1.5 0h3` : `M${point}`
      })
      .join('')
  return (
    <figure class="card chart">
      <figcaption>
        <h3>{title}</h3>
        {step !== undefined && <span class="soft">{formatTimeOfDay(step.EndMs)}</span>}
      </figcaption>
      <dl>
        {lines.map(({ name, look, values, overall }) => (
          <div key={name}>
            <dt>
              <svg viewBox="0 0 16 8" aria-hidden="true">
                <path class={look} d="M1 4h14" />
              </svg>
              {name}
            </dt>
            <dd>{format(step === undefined ? overall : (values[at] ?? null))}</dd>
          </div>
        ))}
      </dl>
      <div class="plot">
        <span class="soft" aria-hidden="true">
          {format(top)}
        </span>
        <svg
          viewBox={`0 0 ${SIZE} ${SIZE}`}
          preserveAspectRatio="none"
          role="img"
          aria-label={`${title} from ${formatTimeOfDay(startMs)} to ${formatTimeOfDay(endMs)}, at most ${format(peak)}`}
          onPointerMove={({ clientX, currentTarget }) => {
            const { left, width } = currentTarget.getBoundingClientRect()
            setPointer((SIZE * (clientX - left)) / width)
          }}
          onPointerLeave={() => setPointer(undefined)}
        >
          <path class="grid" d={`M0 0H${SIZE}M0 ${SIZE / 2}H${SIZE}M0 ${SIZE}H${SIZE}`} />
          {step !== undefined && <path class="cursor" d={`M${xs[at]} 0V${SIZE}`} />}
          {lines.toReversed().map((line) => (
            <path key={line.name} class={line.look} d={pathOf(line)} />
          ))}
        </svg>
        <p class="soft" aria-hidden="true">
          <span>{formatTimeOfDay(startMs)}</span>
          <span>{formatTimeOfDay(endMs)}</span>
        </p>
      </div>
    </figure>
  )
}

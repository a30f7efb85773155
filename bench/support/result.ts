/**
 * Benchmark results: one number per measurement, with a baseline measured in the same run on the same machine.
 *
 * Machines differ and are shared, but a ratio to a simple, well-known baseline stays comparable between runs.
 */

/** Target of a measurement: a ratio to the baseline, or a value in the measurement's unit. */
export type Goal =
  | { readonly ratioAtMost: number }
  | { readonly ratioAtLeast: number }
  | { readonly valueAtMost: number }
  | { readonly valueAtLeast: number }

export interface BenchResult {
  /** Label of the measurement, understandable without the code. Also identifies it in the recorded results. */
  readonly question: string
  readonly unit: string
  readonly value: number
  /** Value of the baseline that the label names; undefined if no baseline can do the same work. */
  readonly baseline?: number
  /** Value divided by baseline. The unit determines whether higher is better. */
  readonly ratio?: number
  readonly goal?: Goal
}

export function benchResult(
  question: string,
  unit: string,
  value: number,
  baseline: number | undefined,
  goal?: Goal,
): BenchResult {
  const rounded = (number: number) => Number(number.toPrecision(4))
  return {
    question,
    unit,
    value: rounded(value),
    ...(baseline !== undefined && { baseline: rounded(baseline), ratio: rounded(value / baseline) }),
    ...(goal && { goal }),
  }
}

/** Whether the result meets its goal; undefined if it has none. */
export function isReached({ value, ratio, goal }: BenchResult): boolean | undefined {
  if (goal === undefined) return undefined
  if ('ratioAtMost' in goal) return ratio !== undefined && ratio <= goal.ratioAtMost
  if ('ratioAtLeast' in goal) return ratio !== undefined && ratio >= goal.ratioAtLeast
  return 'valueAtMost' in goal ? value <= goal.valueAtMost : value >= goal.valueAtLeast
}

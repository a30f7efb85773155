/**
 * Parses and summarizes the client's journal of writes.
 */

/** One attempt to write. */
export interface Write {
  /** The start of the attempt, in milliseconds since the epoch. */
  readonly id: string
  /** Undefined if the program acknowledged the write. */
  readonly failure: string | undefined
}

/** Ignores a last line that the client is still writing. */
export function parseJournal(text: string): Write[] {
  return [...text.matchAll(/^(ok|failed) (\d+) ?(.*)\n/gm)].map(([, outcome, id = '', reason]) => ({
    id,
    failure: outcome === 'ok' ? undefined : reason,
  }))
}

/** Whether the program promised that the write is durable. */
export const isAcknowledged = ({ failure }: Write): boolean => failure === undefined

/** Returns the counts, the longest time between two acknowledged writes, and a line for each kind of failure. */
export function summaryOf(writes: readonly Write[]): string {
  const times = writes.filter((write, at) => at === 0 || isAcknowledged(write)).map(({ id }) => Number(id))
  const gapMs = Math.max(0, ...times.map((time, at) => time - (times[at - 1] ?? time)))
  const failures = writes.flatMap(({ failure }) => failure?.replace(/\d[\d.]{3,}/g, 'N').slice(0, 240) ?? [])
  return [
    `${failures.length} of ${writes.length} writes failed, longest gap ${(gapMs / 1000).toFixed(1)} s`,
    ...[...new Set(failures)].map((kind) => `    ${failures.filter((each) => each === kind).length} × ${kind}`),
  ].join('\n')
}

/**
 * Table output in Consul's format: left-aligned columns, separated by two spaces, without trailing spaces.
 */
import { escapeLine } from '#base'

/** Formats rows as aligned columns. No text leaves its cell. @param gutter - number of spaces between columns */
export function formatColumns(texts: readonly (readonly string[])[], gutter = 2): string {
  const rows = texts.map((row) => row.map((text) => escapeLine(text).replaceAll('\t', '\\t')))
  const widths: number[] = []
  for (const row of rows)
    for (const [index, cell] of row.entries()) widths[index] = Math.max(widths[index] ?? 0, cell.length)
  return rows
    .map((row) =>
      row.map((cell, index) => (index === row.length - 1 ? cell : cell.padEnd((widths[index] ?? 0) + gutter))).join(''),
    )
    .join('\n')
}

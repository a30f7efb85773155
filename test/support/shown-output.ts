/**
 * Compares a command's output with the output that the manual shows.
 *
 * `…` stands for any text in its line, or, on a line of its own, for any lines. A value that differs between runs, such as
 * a pod's suffix or a duration, stands for any value of its kind. The widths of columns and blank lines do not count.
 */

const ELLIPSIS = '…'
/** Kubernetes generates names from these characters. */
const GENERATED = '[bcdfghjklmnpqrstvwxz2456789]'
/** The first that matches applies. */
const VARYING_VALUES = [
  '[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}',
  String.raw`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?Z?`,
  String.raw`(?<=\w)-${GENERATED}{6,10}-${GENERATED}{5}\b`,
  String.raw`\b(?!127\.)\d{1,3}(?:\.\d{1,3}){3}\b`,
  String.raw`(?<![\w.])(?:\d+(?:\.\d+)? ?(?:µs|ms|s|m|h|d))+\b`,
  String.raw`(?<![\w.])\d+\.\d+(?![\w.])`,
]
const PLACEHOLDER = new RegExp([ELLIPSIS, ...VARYING_VALUES].map((each) => `(${each})`).join('|'), 'g')
const PATTERNS = ['.*', ...VARYING_VALUES]

const normalize = (lines: readonly string[]) => lines.map((line) => line.trim().replaceAll(/\s+/g, ' ')).filter(Boolean)
const escaped = (text: string) => text.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&')

function patternOf(line: string): RegExp {
  let source = ''
  let from = 0
  for (const match of line.matchAll(PLACEHOLDER)) {
    const kind = match.slice(1).findIndex((group) => group !== undefined)
    source += `${escaped(line.slice(from, match.index))}(?:${PATTERNS[kind]})`
    from = match.index + match[0].length
  }
  return new RegExp(`^${source}${escaped(line.slice(from))}$`)
}

/** Whether each pattern can have a line of its own. Lines that differ only in an address have the same pattern. */
function hasLineForEach(patterns: readonly RegExp[], lines: readonly string[]): boolean {
  const owners = new Map<number, RegExp>()
  const assign = (pattern: RegExp, tried: Set<number>): boolean =>
    lines.some((line, at) => {
      if (tried.has(at) || !pattern.test(line)) return false
      const owner = owners.get(at)
      tried.add(at)
      if (owner && !assign(owner, tried)) return false
      owners.set(at, pattern)
      return true
    })
  return patterns.every((pattern) => assign(pattern, new Set()))
}

/** @param options.isUnordered - the command prints its lines in random order, as DNS does */
export function matchesShown(shown: readonly string[], output: string, { isUnordered = false } = {}): boolean {
  const wanted = normalize(shown)
  const lines = normalize(output.split('\n'))
  if (isUnordered) {
    const patterns = wanted.filter((line) => line !== ELLIPSIS).map(patternOf)
    return hasLineForEach(patterns, lines) && (wanted.includes(ELLIPSIS) || lines.length === wanted.length)
  }
  /** The numbers of output lines that the shown lines so far can cover, in ascending order. */
  let covered = [0]
  for (const line of wanted) {
    const pattern = patternOf(line)
    const [first = Number.POSITIVE_INFINITY] = covered
    covered =
      line === ELLIPSIS
        ? [...lines.keys(), lines.length].filter((count) => count >= first)
        : covered.filter((count) => count < lines.length && pattern.test(lines[count] ?? '')).map((count) => count + 1)
  }
  return covered.includes(lines.length)
}

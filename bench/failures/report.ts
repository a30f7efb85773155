/**
 * Presents the counts of an event: as a table of every kind and path, and as results with goals.
 */
import { type BenchResult, benchResult, type Goal } from '../support/result.ts'
import { EJECTION_THRESHOLD, type FailureEvent } from './events.ts'
import type { Count, Path } from './play.ts'

const PATHS: Readonly<Record<Path, string>> = {
  local: 'sidecar',
  remote: 'sidecar, across gateways',
  failover: 'sidecar',
  gateway: 'API gateway',
  plain: 'without the mesh',
}
const FAILING_INSTANCES = 2

const sum = (counts: readonly Count[], field: 'failed' | 'repeated') =>
  counts.reduce((total, count) => total + count[field], 0)

function cellOf({ calls, failed, inFlight, slow, repeated }: Count): string {
  const others = Object.entries({ 'in flight': inFlight, slow, repeated }).filter(([, count]) => count > 0)
  return [`${failed} of ${calls}`, ...others.map(([what, count]) => `${count} ${what}`)].join(', ')
}

/** Returns a Markdown table of the failed calls. */
export function tableOf({ title }: FailureEvent, counts: readonly Count[]): string {
  const head = ['failed calls', ...[...new Set(counts.map(({ path }) => path))].map((path) => PATHS[path])]
  const rows = [...Map.groupBy(counts, ({ kind }) => kind.name)].map(([name, row]) => [name, ...row.map(cellOf)])
  return `\n${title}\n\n${[head, head.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |\n`).join('')}`
}

interface Group {
  readonly what: string
  has(kind: Count['kind']): boolean
  readonly goal?: Goal
}

function groupsOf({ goal }: FailureEvent, counts: readonly Count[]): readonly Group[] {
  if (goal === 'baseline' || goal === undefined) {
    return [
      { what: 'calls on new connections', has: (kind) => !kind.isPooled, goal: goal && { ratioAtMost: 0.25 } },
      { what: 'calls on pooled connections', has: (kind) => kind.isPooled, goal: goal && { ratioAtMost: 1 } },
    ]
  }
  const kinds = new Set(counts.map(({ kind }) => kind.name)).size
  const valueAtMost = goal === 'none' ? 0 : EJECTION_THRESHOLD * FAILING_INSTANCES * kinds
  return [
    { what: 'HTTP and gRPC calls', has: ({ protocol }) => protocol !== 'tcp', goal: { valueAtMost } },
    { what: 'TCP calls', has: ({ protocol }) => protocol === 'tcp' },
  ]
}

/** Sums the failed calls of each path through the mesh. The baseline is the same calls without the mesh. */
export function resultsOf(event: FailureEvent, counts: readonly Count[]): BenchResult[] {
  const byPath = Map.groupBy(counts, ({ path }) => path)
  const failures = groupsOf(event, counts).flatMap(({ what, has, goal }) => {
    const of = (path: Path) => byPath.get(path)?.filter(({ kind }) => has(kind)) ?? []
    const baseline = sum(of('plain'), 'failed') || undefined
    return [...byPath.keys()]
      .filter((path) => path !== 'plain' && of(path).length > 0)
      .map((path) =>
        benchResult(
          `${event.title}: failed ${what} (${PATHS[path]})`,
          'calls',
          sum(of(path), 'failed'),
          baseline,
          goal,
        ),
      )
  })
  const unsafe = counts.filter(({ kind }) => kind.protocol !== 'get')
  const question = `${event.title}: calls other than GET that arrived twice`
  return [...failures, benchResult(question, 'calls', sum(unsafe, 'repeated'), undefined, { valueAtMost: 0 })]
}

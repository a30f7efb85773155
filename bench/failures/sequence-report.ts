/**
 * Presents the sequences of the benchmark `failures`: each with its verdicts, and all together as results with goals.
 */
import { loadavg } from 'node:os'
import { type BenchResult, benchResult } from '../support/result.ts'
import { EXCUSES, type Verdict, VIOLATIONS } from './oracle.ts'
import type { History, JudgedCall } from './play-sequences.ts'
import type { Step } from './sequence.ts'

/** Of each flow's calls with the same verdict and error. */
const MAX_LISTED_CALLS = 4
const ZERO = { valueAtMost: 0 }

const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`

/** Whether a call has broken an invariant. */
export const isViolation = ({ verdict }: JudgedCall): boolean => VIOLATIONS.some((each) => each === verdict)

const describeStep = (step: Step) =>
  `${step.action} #${step.instance}${'forMs' in step ? ` for ${seconds(step.forMs)}` : ''}`

function describeCall(call: JudgedCall, { addresses }: History): string {
  const facts = [
    call.uploadBytes && `upload of ${call.uploadBytes} bytes`,
    call.downloadBytes && `download of ${call.downloadBytes} bytes`,
    call.hasMarks && 'with marks',
    `took ${seconds(call.endMs - call.startMs)}`,
    `arrived at ${call.receivers.map((ip) => `#${addresses.indexOf(ip)}`).join(' ') || 'none'}`,
    call.error,
  ]
  return `${isViolation(call) ? 'VIOLATION' : 'call'} ${call.id}: ${[call.verdict, ...facts].filter(Boolean).join(', ')}`
}

/** Lists the planned steps, the outages as they happened, the large calls and the given ones, by time. */
function timelineOf(history: History, shown: readonly JudgedCall[]): string[] {
  const { sequence, startMs, addresses, outages, calls } = history
  const groups = Map.groupBy(shown, ({ flow, verdict, error }) => `${flow} ${verdict} ${error}`)
  const listed = [...groups.values()].flatMap((group) => [...group.slice(0, MAX_LISTED_CALLS - 1), group.at(-1)!])
  const large = calls.filter((call) => call.uploadBytes ?? call.downloadBytes)
  const lines = [
    ...sequence.steps.map((step) => ({ ms: startMs + step.atMs, text: describeStep(step) })),
    ...outages.flatMap(({ instance, effect, appliedMs, untilMs }) => [
      { ms: appliedMs, text: `  #${addresses.indexOf(instance)}: ${effect} has begun` },
      { ms: untilMs, text: `  #${addresses.indexOf(instance)}: ${effect} has ended` },
    ]),
    ...[...new Set([...listed, ...large])].map((call) => ({ ms: call.startMs, text: describeCall(call, history) })),
  ]
  return lines
    .filter(({ ms, text }) => Number.isFinite(ms) && (ms >= startMs || text.startsWith('VIOLATION')))
    .toSorted((a, b) => a.ms - b.ms)
    .map(({ ms, text }) => `${seconds(ms - startMs).padStart(9)}  ${text}`)
}

/** Returns a sequence's counts, and after a violation its timeline. @param showsExcused - also lists excused failures */
export function reportOf(history: History, showsExcused = false): string {
  const { name, target, instances, megabits, kinds, steps } = history.sequence
  const link = megabits ? `${megabits} Mbit/s` : 'fast link'
  const setUp = [target, `${instances} instances`, link, ...kinds.map((kind) => kind.name), `${steps.length} steps`]
  const counts = [...Map.groupBy(history.calls, ({ verdict }) => verdict)].map(
    ([verdict, all]) => `${all.length} ${verdict}`,
  )
  const shown = history.calls.filter((call) => (showsExcused ? call.verdict !== 'ok' : isViolation(call)))
  const timeline = shown.length > 0 ? timelineOf(history, shown) : []
  return `${[`${name} (${setUp.join(', ')}): ${counts.join(', ')}`, ...timeline].join('\n')}\n`
}

/** Sums the verdicts of all sequences. */
export function sequenceResults(histories: readonly History[]): BenchResult[] {
  const calls = histories.flatMap((history) => history.calls)
  const callsTo = (target: string) =>
    histories.flatMap((history) => (history.sequence.target === target ? history.calls : []))
  const paths = {
    sidecar: callsTo('local').filter(({ entry }) => entry === 'sidecar'),
    'sidecar, across gateways': callsTo('remote').filter(({ entry }) => entry === 'sidecar'),
    'API gateway': calls.filter(({ entry }) => entry === 'gateway'),
  }
  const count = (verdict: Verdict, among = calls) => among.filter((call) => call.verdict === verdict).length
  const result = (what: string, value: number, goal?: typeof ZERO, unit = 'calls') =>
    benchResult(`Seeded sequences: ${what}`, unit, value, undefined, goal)
  return [
    result('sequences', histories.length, undefined, 'sequences'),
    result('faults and scale changes', histories.flatMap(({ sequence }) => sequence.steps).length, undefined, 'steps'),
    result('all calls', calls.length),
    result('load average of the last five minutes', loadavg()[1]!, undefined, 'processes'),
    ...EXCUSES.map((excuse) => result(`excused failures (${excuse})`, count(excuse))),
    ...Object.entries(paths).map(([path, among]) =>
      result(`other failed calls (${path})`, count('failed', among), ZERO),
    ),
    result('calls other than GET that arrived twice', count('repeated'), ZERO),
    result('calls to unready instances', count('sent to an unready instance'), ZERO),
  ]
}

/**
 * Compares the recordings of two trees, and prints where they differ.
 */
import { isDeepStrictEqual } from 'node:util'
import { loadXdsHandlers } from '#xds'
import type { Recording, Scenario, SentResource } from './scenario.ts'

/** How many differing outputs of each type are explained. */
const MAX_EXPLAINED = 4
const MAX_PATHS = 3
const MAX_VALUE_LENGTH = 300

type Output = SentResource | string | undefined

const { ResourceEncoder } = await loadXdsHandlers()
const { messages } = await ResourceEncoder.load()

/** @returns whether all outputs are equal */
export function report(
  scenarios: readonly Scenario[],
  before: readonly Recording[],
  after: readonly Recording[],
): boolean {
  const totals: Record<string, { compared: number; different: number }> = {}
  for (const [at, { name }] of scenarios.entries()) {
    const [old, current] = [before[at]!, after[at]!]
    for (const label of new Set([...old.keys(), ...current.keys()])) {
      const type = /: (\S+)/.exec(label)?.[1] ?? ''
      totals[type] ??= { compared: 0, different: 0 }
      totals[type].compared++
      if (isDeepStrictEqual(old.get(label), current.get(label)) || ++totals[type].different > MAX_EXPLAINED) continue
      console.log([`${name}, ${label}`, ...explain(old.get(label), current.get(label))].join('\n  '))
    }
  }
  console.table(totals)
  return Object.values(totals).every(({ different }) => different === 0)
}

function explain(before: Output, after: Output): string[] {
  const paths = [...differingPaths(decode(before), decode(after), '')].slice(0, MAX_PATHS)
  if (paths.length > 0 || typeof before !== 'object' || typeof after !== 'object') return paths
  const what = Buffer.compare(before.bytes, after.bytes) === 0 ? 'only the version differs' : 'the bytes differ'
  return [`the messages are equal, but ${what}: check the key order and the default values in the rendered object`]
}

/** Returns an output in JSON form. */
export function decode(output: Output): unknown {
  if (typeof output !== 'object') return output && JSON.parse(output)
  return messages.decoded(output.typeUrl.split('/')[1] as Parameters<typeof messages.decoded>[0], output.bytes)
}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null
const shown = (value: unknown): string => JSON.stringify(value)?.slice(0, MAX_VALUE_LENGTH) ?? 'absent'

function* differingPaths(before: unknown, after: unknown, path: string): Generator<string> {
  if (!isObject(before) || !isObject(after)) {
    if (before !== after) yield `${path || '.'}: ${shown(before)} -> ${shown(after)}`
    return
  }
  const [oldKeys, newKeys] = [Object.keys(before), Object.keys(after)]
  const keys = new Set([...oldKeys, ...newKeys])
  for (const key of keys) yield* differingPaths(before[key], after[key], `${path}.${key}`)
  if (oldKeys.length === keys.size && newKeys.length === keys.size && !isDeepStrictEqual(oldKeys, newKeys)) {
    yield `${path || '.'}: key order ${shown(oldKeys)} -> ${shown(newKeys)}`
  }
}

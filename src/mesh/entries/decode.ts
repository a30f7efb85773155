/**
 * Decodes a request body into a typed config entry. Keys may be CamelCase or snake_case. Unknown keys are rejected and
 * reported together.
 */
import { HanseError } from '#base'
import { type ConfigEntry, configEntryFromJson, type DecodeProblems, isConfigEntryKind, parseGoJson } from '#codec'
import { meshError } from '../errors.ts'
import { formatMultiError } from './multierror.ts'

export const MAX_LISTED_PROBLEMS = 50
/** A problem quotes its path, whose map keys are users' text. */
const MAX_PROBLEM_CHARACTERS = 1_024

const listed = (problems: readonly string[]): string[] =>
  problems.slice(0, MAX_LISTED_PROBLEMS).map((problem) => problem.slice(0, MAX_PROBLEM_CHARACTERS))

/**
 * Decodes the JSON body of PUT /v1/config.
 *
 * @throws HanseError ENTRY_DECODE; `facts.problem` holds the error message without its prefix
 */
export function decodeEntryJson(text: string): ConfigEntry {
  return decodeEntryValue(parsed(() => parseGoJson(text)))
}

function parsed(parse: () => unknown): unknown {
  try {
    return parse()
  } catch (thrown) {
    if (thrown instanceof HanseError && typeof thrown.facts['problem'] === 'string') fail(thrown.facts['problem'])
    throw thrown
  }
}

/**
 * Decodes an entry from a parsed value.
 *
 * @param isIgnorable - whether an unknown key, such as `Sources[0].Namespace`, can be ignored
 * @param onConflict - if set, a field with different values in two spellings is reported to it, and the last value applies
 * @throws HanseError ENTRY_DECODE
 */
export function decodeEntryValue(
  value: unknown,
  isIgnorable: (key: string) => boolean = () => false,
  onConflict?: (problem: string) => void,
): ConfigEntry {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    fail('Payload does not contain a kind/Kind key at the top level')
  }
  const kind: unknown = 'Kind' in value ? value.Kind : 'kind' in value ? value.kind : undefined
  if (kind === undefined || kind === null) fail('Payload does not contain a kind/Kind key at the top level')
  if (typeof kind !== 'string') fail('Kind value in payload is not a string')
  if (!isConfigEntryKind(kind)) fail(`invalid config entry kind: ${kind}`)
  const { entry, problems } = configEntryFromJson(kind, value)
  if (onConflict) for (const conflict of problems.conflicts.splice(0)) onConflict(conflict)
  throwIfInvalid({ ...problems, unknown: problems.unknown.filter((key) => !isIgnorable(key)) })
  return entry
}

function throwIfInvalid({ unknown, conflicts, ...problems }: DecodeProblems): void {
  const errors = [...problems.errors, ...problems.fractions]
  if (conflicts.length > 0) fail(formatMultiError(listed(conflicts)))
  if (errors.length > 0) {
    const shown = listed(errors).sort()
    fail(`${errors.length} error(s) decoding:\n\n${shown.map((error) => `* ${error}`).join('\n')}`)
  }
  if (unknown.length > 0) fail(formatMultiError(listed(unknown).sort().map(unknownKey)))
}

const ENTERPRISE_KEYS: Readonly<Record<string, string>> = { namespace: 'namespaces', partition: 'partitions' }

function unknownKey(key: string): string {
  const enterprise = ENTERPRISE_KEYS[key.toLowerCase()]
  const why = enterprise === undefined ? '' : `, ${enterprise} are a consul enterprise feature`
  return `invalid config key ${JSON.stringify(key)}${why}`
}

function fail(problem: string): never {
  throw meshError('ENTRY_DECODE', { problem })
}

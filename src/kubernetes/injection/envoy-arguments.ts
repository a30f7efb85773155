/**
 * Combines Envoy's command line with the annotation `envoy-extra-args`. Envoy exits if a flag is repeated or unknown,
 * and the application would then never start. No I/O.
 *
 * Source: https://www.envoyproxy.io/docs/envoy/latest/operations/cli
 */
import { type AnnotationReader, invalidAnnotationError } from './annotations.ts'

const NAME = 'envoy-extra-args'
const ALIASES: Readonly<Record<string, string>> = { '-l': '--log-level', '-c': '--config-path' }
/** Flags that are rejected, because Envoy would exit immediately or load the wrong bootstrap file. */
const FORBIDDEN = ['--config-path', '--help', '-h', '--version', '--hot-restart-version']
const REPEATABLE = '--stats-tag'
const LOG_LEVELS = ['trace', 'debug', 'info', 'warning', 'warn', 'error', 'critical', 'off']
const SWITCHES = `allow-unknown-fields allow-unknown-static-fields cpuset-threads disable-hot-restart enable-core-dump
  enable-fine-grain-logging enable-mutex-tracing ignore-unknown-dynamic-fields log-format-escaped
  reject-unknown-dynamic-fields skip-deprecated-logs skip-hot-restart-on-no-parent skip-hot-restart-parent-stats
  use-dynamic-base-id`.split(/\s+/)
const WITH_VALUE =
  `admin-address-path base-id base-id-path component-log-level concurrency config-yaml disable-extensions
  drain-strategy drain-time-s file-flush-interval-msec file-flush-min-size-kb local-address-ip-version log-format
  log-level log-path mode parent-shutdown-time-s restart-epoch service-cluster service-node service-zone socket-mode
  socket-path stats-tag`.split(/\s+/)

/**
 * Matches one shell word. For backward compatibility, a JSON object without spaces is taken verbatim, with its quotes.
 */
const WORD = /\s*(?:(\{\S*\})(?=\s|$)|((?:[^\s'"\\]|\\.|'[^']*'|"(?:[^"\\]|\\.)*")+)(?=\s|$))/sy
const QUOTED = /\\(.)|'([^']*)'|"((?:[^"\\]|\\.)*)"/gs

/** Splits text into words as a POSIX shell does, without expansions. Returns undefined if a quote is not closed. */
export function splitShellWords(text: string): readonly string[] | undefined {
  const words: string[] = []
  const end = text.trimEnd().length
  for (let at = 0; at < end; at = WORD.lastIndex) {
    WORD.lastIndex = at
    const [match, json, word = ''] = WORD.exec(text) ?? []
    if (match === undefined) return undefined
    const unquote = (_: string, escaped?: string, single?: string, double?: string) =>
      escaped ?? single ?? double?.replace(/\\(["\\$`])/g, '$1') ?? ''
    words.push(json ?? word.replace(QUOTED, unquote))
  }
  return words
}

/** Returns the annotation's flags, each followed by its value if it has one. @throws ANNOTATION_INVALID */
function extraFlags(annotations: AnnotationReader): readonly (readonly string[])[] {
  const text = annotations.text(NAME)
  const bad = (form: string) => invalidAnnotationError(NAME, text, form)
  const words = splitShellWords(text)?.slice()
  if (words === undefined) throw bad('a closing quote for every opening quote')
  const flags: string[][] = []
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [, written, attached] = /^(--?[a-z][\w-]*)(?:[= ](.*))?$/s.exec(word) ?? []
    if (written === undefined) throw bad(`a flag instead of "${word}"`)
    const flag = ALIASES[written] ?? written
    if (FORBIDDEN.includes(flag)) throw bad(`arguments without ${flag}`)
    const isSwitch = SWITCHES.includes(flag.slice(2))
    const needsValue = WITH_VALUE.includes(flag.slice(2))
    const takesNext = needsValue || (!isSwitch && words[0]?.startsWith('-') === false)
    const value = attached ?? (takesNext ? words.shift() : undefined)
    const form = expectedValue(flag, value, isSwitch, needsValue)
    if (form !== undefined) throw bad(`${form} after ${flag}`)
    flags.push(value === undefined ? [flag] : [flag, value])
  }
  return flags
}

/** Validates a flag's value. Returns a description of the expected value, or undefined if the value is valid. */
function expectedValue(flag: string, value: string | undefined, isSwitch: boolean, needsValue: boolean) {
  if (value === undefined) return needsValue ? 'a value' : undefined
  if (isSwitch) return 'no value'
  // `$(VAR)` cannot be validated here, because Kubernetes expands it only when it starts the container.
  if (value.includes('$(')) return undefined
  if (flag === '--log-level' && !LOG_LEVELS.includes(value)) return `one of ${LOG_LEVELS.join(', ')}`
  if (flag === '--drain-strategy' && value !== 'gradual' && value !== 'immediate') return 'gradual or immediate'
  if (flag === '--mode' && value !== 'serve') return 'serve'
  return /^--(?:concurrency|base-id|.*-s|.*-msec)$/.test(flag) && !/^\d+$/.test(value) ? 'a number' : undefined
}

/**
 * Returns Envoy's arguments. If a flag is repeated, the last occurrence wins, so the annotation overrides `own`.
 *
 * @param own - the injector's flags, each followed by its value if it has one
 * @throws ANNOTATION_INVALID
 */
export function buildEnvoyArguments(
  own: readonly (readonly string[])[],
  annotations: AnnotationReader,
): readonly string[] {
  const all = [...own, ...extraFlags(annotations)]
  return [...new Map(all.map((words, at) => [words[0] === REPEATABLE ? at : words[0], words])).values()].flat()
}

/** Returns the flags in `envoy-extra-args` that are not on the list of known Envoy flags. @throws ANNOTATION_INVALID */
export const unknownEnvoyFlags = (annotations: AnnotationReader): readonly string[] =>
  extraFlags(annotations).flatMap(([flag = '']) => ([...SWITCHES, ...WITH_VALUE].includes(flag.slice(2)) ? [] : [flag]))

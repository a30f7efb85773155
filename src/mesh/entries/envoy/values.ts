/**
 * Value checks shared by several config entry kinds and by proxy registrations. Each yields `<field> <reason>`.
 */
import { formatDuration, HOUR_MS, ipToBytes, type Nanoseconds, NS_PER_MS } from '#base'
import { FilterEvaluationBudget, type HeaderModifiers } from '#codec'
import { CIPHER_SUITES } from '#net'
import { serviceSni } from '../../names.ts'
import {
  findEnvoyHeaderValueProblem,
  findHostNameProblem,
  findIntegerRangeProblem,
  findModifiedHeaderNameProblem,
  findNoControlCharactersProblem,
  findRegexProblem,
} from '../field-checks.ts'
import { findEnvoyFormatStringProblem, findHeaderSecretLeak } from '../format-string.ts'

/** Validation messages, each starting with the field name. */
export type ValidationProblems = Generator<string>

export const MAX_UINT32 = 2 ** 32 - 1
/** Envoy rejects durations of about 292 years and more. */
export const MAX_ENVOY_DURATION_MS = 9e12
/** Envoy's limit on the number of headers that one route, virtual host or weighted cluster adds. */
const MAX_ADDED_HEADERS = 1000
const MAX_SNI_BYTES = 255
/** Budget for checking all regexes of one entry: enough for about ten thousand typical patterns. */
const MAX_PATTERN_STEPS = 20_000_000
const MAX_SHOWN_CHARACTERS = 100
/** A placeholder trust domain for length checks. All real trust domains have the same length as this placeholder. */
export const PLACEHOLDER_TRUST_DOMAIN = '00000000-0000-0000-0000-000000000000.consul'

/** State for the validation of one entry. */
export class EntryValidationContext {
  readonly datacenter: string
  readonly #work = new FilterEvaluationBudget(MAX_PATTERN_STEPS)
  readonly #patterns = new Map<string, string | undefined>()

  constructor(datacenter: string) {
    this.datacenter = datacenter
  }

  /** Checks a regex. An empty pattern means that the field is not set. */
  *regex(name: string, pattern: string): ValidationProblems {
    if (pattern === '') return
    if (!this.#patterns.has(pattern)) this.#patterns.set(pattern, findRegexProblem(pattern, this.#work))
    yield* yieldFirstFieldProblem(
      `${name} ${JSON.stringify(pattern.slice(0, MAX_SHOWN_CHARACTERS))}`,
      this.#patterns.get(pattern),
    )
  }

  /** Checks a reference to a service. */
  *service(name: string, service: string, { subset = '', datacenter = '' } = {}): ValidationProblems {
    yield* yieldFirstFieldProblem(name, findServiceNameForSniProblem(service, datacenter || this.datacenter, subset))
  }
}

/** Yields the field's first problem, if there is one. */
export function* yieldFirstFieldProblem(
  name: string,
  ...problems: readonly (string | undefined)[]
): ValidationProblems {
  const problem = problems.find((each) => each !== undefined)
  if (problem !== undefined) yield `${name} ${problem}`
}

/** Pairs each non-null item of a list with its field name. */
export function itemsWithFieldPaths<T>(
  name: string,
  list: readonly (T | null)[] | null | undefined,
): (readonly [string, T])[] {
  return (list ?? []).flatMap((item, index) => (item === null ? [] : [[`${name}[${index}]`, item] as const]))
}

export const findRequiredProblem = (text: string): string | undefined => (text === '' ? 'is required' : undefined)
export const findUint32Problem = (value: number): string | undefined => findIntegerRangeProblem(value, 0, MAX_UINT32)

/** Checks a duration; 0 means not set. Envoy uses whole milliseconds. */
export function findDurationProblem(duration: Nanoseconds): string | undefined {
  const ms = Number(duration) / NS_PER_MS
  if (ms === 0 || (ms >= 1 && ms <= MAX_ENVOY_DURATION_MS)) return undefined
  return `must be from 1ms to ${MAX_ENVOY_DURATION_MS / HOUR_MS}h, not ${formatDuration(duration)}`
}

/** Checks a TLS server name (SNI) that Envoy sends or uses in a filter chain match. */
export function findSniProblem(name: string): string | undefined {
  if (name.includes('*')) return 'must not contain "*"'
  const bytes = Buffer.byteLength(name)
  if (bytes > MAX_SNI_BYTES) return `results in a TLS server name of ${bytes} bytes; the limit is ${MAX_SNI_BYTES}`
  return findNoControlCharactersProblem(name)
}

/** Checks that a service name is usable in the mesh, where it becomes part of an SNI. */
export const findServiceNameForSniProblem = (service: string, datacenter: string, subset = ''): string | undefined =>
  findSniProblem(serviceSni(PLACEHOLDER_TRUST_DOMAIN, { service, subset, datacenter }))

/** Checks an IP address or a host name. */
export function findIpOrHostNameProblem(address: string): string | undefined {
  if (ipToBytes(address) !== undefined) return address.includes('%') ? 'must not have an IPv6 zone' : undefined
  return findHostNameProblem(address) && `is neither an IP address nor a host name: ${JSON.stringify(address)}`
}

/** Checks the headers that are added, set and removed. */
export function* validateHeaderModifiers(name: string, changes: HeaderModifiers | null): ValidationProblems {
  if (changes === null) return
  for (const action of ['Add', 'Set'] as const) {
    for (const [header, value] of Object.entries(changes[action] ?? {})) {
      yield* yieldFirstFieldProblem(`${name}.${action} key`, findModifiedHeaderNameProblem(header))
      const at = `${name}.${action}[${JSON.stringify(header)}]`
      yield* yieldFirstFieldProblem(
        at,
        findEnvoyHeaderValueProblem(value),
        findHeaderSecretLeak(value),
        findEnvoyFormatStringProblem(value),
      )
    }
  }
  for (const [at, header] of itemsWithFieldPaths(`${name}.Remove`, changes.Remove))
    yield* yieldFirstFieldProblem(at, findModifiedHeaderNameProblem(header))
  yield* findAddedHeaderCountProblems(name, [changes])
}

/** Checks the total number of headers that the modifiers add. */
export function* findAddedHeaderCountProblems(name: string, all: readonly HeaderModifiers[]): ValidationProblems {
  const count = all.flatMap((each) => [...Object.keys(each.Add ?? {}), ...Object.keys(each.Set ?? {})]).length
  if (count > MAX_ADDED_HEADERS) yield `${name} must have at most ${MAX_ADDED_HEADERS} headers in Add and Set combined`
}

/** Checks `RequestHeaders` and `ResponseHeaders`. */
export function* validateRequestAndResponseHeaders(
  name: string,
  changes: { readonly RequestHeaders: HeaderModifiers | null; readonly ResponseHeaders: HeaderModifiers | null },
): ValidationProblems {
  yield* validateHeaderModifiers(`${name}.RequestHeaders`, changes.RequestHeaders)
  yield* validateHeaderModifiers(`${name}.ResponseHeaders`, changes.ResponseHeaders)
}

/** TLS 1.2 cipher suites that OpenSSL supports and Envoy does not. */
const UNKNOWN_TO_ENVOY = /^ECDHE-.*-AES(128-SHA256|256-SHA384)$/

/**
 * Checks a list of cipher suites. If the list uses Consul's cipher suite names, Envoy must support at least one suite,
 * and the rest are ignored. With OpenSSL names, the list is passed on unchanged, so Envoy must support every suite.
 */
export function findCipherSuitesProblem(suites: readonly string[] | null): string | undefined {
  const supported = new Set(Object.values(CIPHER_SUITES).filter((name) => !UNKNOWN_TO_ENVOY.test(name)))
  const names = suites ?? []
  if (names.some((name) => supported.has(CIPHER_SUITES[name] ?? ''))) return undefined
  if (names.flatMap((name) => name.replace(/^\[(.*)\]$/, '$1').split('|')).every((name) => supported.has(name))) {
    return undefined
  }
  return `has no cipher suite that Envoy supports: ${JSON.stringify(names)}`
}

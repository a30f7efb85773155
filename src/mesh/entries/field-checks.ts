/**
 * Validation of individual values that end up in Envoy's configuration. Each check returns undefined if the value is
 * valid, or else a reason to append to the field name.
 */
import { checkProxyRegex, type FilterEvaluationBudget, RegexCompileError } from '#codec'

/** Envoy's size limit for the name and for the value of an added header. */
const MAX_HEADER_BYTES = 16_384
const MAX_HOST_CHARACTERS = 253
const MAX_PORT = 65_535
/** An HTTP token, such as a header name (RFC 9110 §5.6.2). */
const TOKEN = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/
/**
 * One label of a host name. Unlike RFC 1123, this allows underscores, because service names and real hosts contain
 * them.
 */
const HOST_LABEL = /^[0-9A-Za-z_](?:[0-9A-Za-z_-]{0,61}[0-9A-Za-z_])?$/

/**
 * Checks the syntax and program size of an RE2 pattern.
 *
 * @param work - limits the total cost of checking several patterns
 */
export function findRegexProblem(pattern: string, work?: FilterEvaluationBudget): string | undefined {
  try {
    checkProxyRegex(pattern, work)
    return undefined
  } catch (thrown) {
    if (!(thrown instanceof RegexCompileError)) throw thrown
    return `is not a valid RE2 regular expression: ${thrown.message}`
  }
}

/** Checks the name of a header that is matched or hashed. Pseudo-headers such as `:authority` are valid. */
export function findMatchedHeaderNameProblem(name: string): string | undefined {
  if (name.length > MAX_HEADER_BYTES) return `must be ${MAX_HEADER_BYTES} bytes or fewer`
  return TOKEN.test(name.replace(/^:/, '')) ? undefined : `is not a valid header name: ${JSON.stringify(name)}`
}

/** Checks the name of a header that is added, set or removed. */
export function findModifiedHeaderNameProblem(name: string): string | undefined {
  if (!name.startsWith(':') && name.toLowerCase() !== 'host') return findMatchedHeaderNameProblem(name)
  return `must not be ${JSON.stringify(name)}: Envoy does not modify the Host header or pseudo-headers`
}

/**
 * Checks a header value as Envoy receives it, that is, after `%` is escaped. The format variables in the value are
 * checked in format-string.ts.
 */
export function findEnvoyHeaderValueProblem(value: string): string | undefined {
  if (Buffer.byteLength(value) > MAX_HEADER_BYTES) return `must be ${MAX_HEADER_BYTES} bytes or fewer`
  return findNoControlCharactersProblem(value.replaceAll('\t', ' '))
}

/** Checks text that becomes part of a request line, a header or a name. */
export function findNoControlCharactersProblem(text: string): string | undefined {
  return /[^ -~\u0080-\uffff]/.test(text) ? 'must not contain control characters' : undefined
}

/** Checks an HTTP method. Token characters that are regex operators are rejected, so `*` cannot act as a wildcard. */
export function findHttpMethodProblem(method: string): string | undefined {
  return /^[0-9A-Za-z_-]{1,64}$/.test(method) ? undefined : `is not a valid HTTP method: ${JSON.stringify(method)}`
}

/**
 * Checks a DNS name without a port.
 *
 * @param options.wildcard - whether the leftmost label may be `*`
 */
export function findHostNameProblem(host: string, { wildcard = false } = {}): string | undefined {
  const labels = (wildcard ? host.replace(/^\*\./, '') : host).replace(/\.$/, '').split('.')
  if (host.length <= MAX_HOST_CHARACTERS && labels.every((label) => HOST_LABEL.test(label))) return undefined
  return `is not a valid host name: ${JSON.stringify(host)}`
}

/** Checks a whole number against inclusive bounds. */
export function findIntegerRangeProblem(value: number | bigint, min: number, max: number): string | undefined {
  return value >= min && value <= max ? undefined : `must be from ${min} to ${max}, not ${value}`
}

/**
 * Checks a TCP port.
 *
 * @param options.optional - whether 0 (not set) is valid
 */
export function findPortNumberProblem(port: number, { optional = false } = {}): string | undefined {
  return findIntegerRangeProblem(port, optional ? 0 : 1, MAX_PORT)
}

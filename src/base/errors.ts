/**
 * Structured errors with a code, an HTTP status, a message and a hint.
 *
 * Each module declares its errors in one table. docs/reference/errors.md lists every code with its message; `npm run check` keeps
 * the two in sync and rejects a code that two tables declare. A message has the form
 * `<failed action> "<value>": <reason>`, with no final period. The hint tells the user what to do next. It is never
 * part of the text that clients match on.
 */

/** The values that an error's message is built from. They are shown to clients, so they must not include secrets. */
export type ErrorMessageParams = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>

/** One row of an error table. */
export interface ErrorDefinition<F extends ErrorMessageParams = ErrorMessageParams> {
  /** The HTTP status. For compatibility, it is 500 for every error for which Consul's clients expect 500. */
  readonly status: number
  readonly message: (facts: F) => string
  readonly hint?: (facts: F) => string
  /** Set if the failed call had no effect, so it is safe to retry on the same server or another server. */
  readonly mayRepeat?: true
}

/**
 * The class of all Hanse errors: a code from an error table, the message parameters (`facts`), and the resulting
 * message.
 */
export class HanseError extends Error {
  readonly code: string
  readonly status: number
  readonly facts: ErrorMessageParams
  readonly hint: string | undefined
  /** Whether the failed call is safe to retry. */
  readonly mayRepeat: boolean

  constructor(code: string, row: ErrorDefinition, facts: ErrorMessageParams, cause?: unknown) {
    super(row.message(facts), cause === undefined ? undefined : { cause })
    this.name = 'HanseError'
    this.code = code
    this.status = row.status
    this.facts = facts
    this.hint = row.hint?.(facts)
    this.mayRepeat = row.mayRepeat === true
  }
}

/**
 * Declares a table of errors and returns their factory function. The factory's `is()` method tests an error's code. The
 * type checker rejects a code that is not in the table.
 *
 * @example
 * export const netError = errorTable({
 *   NO_PATH_TO_DATACENTER: { status: 500, message: () => 'No path to datacenter' },
 * })
 * throw netError('NO_PATH_TO_DATACENTER', {})
 * if (netError.is(error, 'NO_PATH_TO_DATACENTER')) …
 */
export function errorTable<T extends Record<string, ErrorDefinition<never>>>(table: T) {
  type Facts<K extends keyof T> = T[K] extends ErrorDefinition<infer F> ? F : never
  const make = <K extends keyof T & string>(code: K, facts: Facts<K>, cause?: unknown): HanseError =>
    new HanseError(code, table[code] as unknown as ErrorDefinition, facts as ErrorMessageParams, cause)
  const isCode = (code: string): code is keyof T & string => Object.hasOwn(table, code)
  return Object.assign(make, {
    codes: Object.keys(table).filter(isCode),
    /** Returns whether an error has one of these codes, or any code of this table if none is given. */
    is: (thrown: unknown, ...codes: readonly (keyof T & string)[]): thrown is HanseError =>
      thrown instanceof HanseError && isCode(thrown.code) && (codes.length === 0 || codes.includes(thrown.code)),
  })
}

/** The union of the codes of an error table, or of several: `ErrorCode<typeof netError | typeof storeError>`. */
export type ErrorCode<Table extends { readonly codes: readonly string[] }> = Table['codes'][number]

/** Returns the message of any thrown value. */
export function errorMessageOf(thrown: unknown): string {
  // Use the inner errors' messages if an AggregateError has no message. Node.js throws such an error when it cannot
  // connect to a host name with several addresses.
  if (thrown instanceof AggregateError && thrown.message === '') return thrown.errors.map(errorMessageOf).join(', ')
  return thrown instanceof Error ? thrown.message : String(thrown)
}

/**
 * Returns the `code` of a HanseError or of a system error such as ECONNREFUSED, or undefined if there is none. To test
 * for a specific HanseError, use the `is()` function of its error table instead.
 */
export function errorCodeOf(thrown: unknown): string | undefined {
  if (typeof thrown !== 'object' || thrown === null || !('code' in thrown)) return undefined
  return typeof thrown.code === 'string' ? thrown.code : undefined
}

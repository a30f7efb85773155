/**
 * Errors in an agent's configuration. Messages never contain secret values.
 */
import { errorTable, type HanseError } from '#base'

export const configError = errorTable({
  CONFIG_FILE_UNREADABLE: {
    status: 500,
    message: (facts: { file: string; reason: string }) => `Cannot read configuration "${facts.file}": ${facts.reason}`,
  },
  CONFIG_FILE_FORMAT: {
    status: 400,
    message: (facts: { file: string }) =>
      `Cannot read configuration "${facts.file}": the file name must end in .hcl or .json, unless the format is specified`,
    hint: () => 'rename the file, or pass -config-format=hcl to `hanse agent` or `hanse validate`',
  },
  CONFIG_UNKNOWN_KEY: {
    status: 400,
    message: (facts: { key: string; place: string; nearest?: string }) =>
      `Unknown key "${facts.key}" at ${facts.place}${facts.nearest === undefined ? '' : `: did you mean "${facts.nearest}"?`}`,
    hint: () => 'docs/reference/configuration.md lists every key',
  },
  CONFIG_WRONG_TYPE: {
    status: 400,
    message: (facts: { key: string; place: string; expected: string; got: string }) =>
      `Invalid type for "${facts.key}" at ${facts.place}: expected ${facts.expected}, got ${facts.got}`,
  },
  CONFIG_INVALID_VALUE: {
    status: 400,
    message: (facts: { key: string; place: string; problem: string }) =>
      `Invalid value for "${facts.key}" at ${facts.place}: ${facts.problem}`,
  },
  CONFIG_CONFLICT: {
    status: 400,
    message: (facts: { keys: string; problem: string }) => `Cannot start with ${facts.keys}: ${facts.problem}`,
  },
  CONFIG_FLAG: {
    status: 400,
    message: (facts: { flag: string; problem: string }) => `Invalid flag "-${facts.flag}": ${facts.problem}`,
    hint: () => 'run `hanse agent -h` to list the flags',
  },
  CONFIG_SERVER_ONLY: {
    status: 400,
    message: (facts: { key: string; place: string }) =>
      `Cannot start a client agent with "${facts.key}" at ${facts.place}: the setting requires "server" to be true`,
    hint: () => 'set server = true (or -server) to run a server, or remove the setting to run a client agent',
  },
  CONFIG_SEVERAL: {
    status: 400,
    message: (facts: { count: number; problems: readonly string[] }) =>
      `The configuration has ${facts.count} problems${facts.problems.length < facts.count ? `, of which the first ${facts.problems.length} are` : ''}:${facts.problems.map((problem) => `\n  * ${problem}`).join('')}`,
  },
})

/** Further problems are only counted, because describing one can mean comparing a key with every known key. */
const MAX_DESCRIBED_PROBLEMS = 100

/** Collects configuration errors, so that startup can report all of them at once. */
export class ConfigProblems {
  readonly #problems: HanseError[] = []
  /** The keys that lose a value to a repetition. Whether that is an error is known only once all files are read. */
  readonly repeatedKeys: { readonly key: string; readonly place: string; readonly problem?: string }[] = []

  #count = 0
  #room = MAX_DESCRIBED_PROBLEMS

  /** @param problem - a function if describing the problem is costly */
  add(problem: HanseError | (() => HanseError)): void {
    if (this.#count++ < this.#room) this.#problems.push(typeof problem === 'function' ? problem() : problem)
  }

  /** Returns a collector for a section that a repetition overwrites, whose problems become `repeatedKeys`. */
  ofOverwrittenSection(): ConfigProblems {
    const problems = new ConfigProblems()
    problems.#room = this.#room - this.repeatedKeys.length
    return problems
  }

  get messages(): string[] {
    return this.#problems.map((problem) => problem.message)
  }

  /**
   * Throws the collected errors, if there are any.
   * @throws HanseError: a single error is thrown unchanged, and several errors are thrown as CONFIG_SEVERAL
   */
  throwIfAny(): void {
    const [first] = this.#problems
    if (!first) return
    if (this.#count === 1) throw first
    throw configError('CONFIG_SEVERAL', { count: this.#count, problems: this.messages })
  }
}

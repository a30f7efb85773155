/**
 * The `Command` interface and the flag parser, which accepts Go's flag syntax as Consul's CLI does.
 *
 * Flags are written `-flag value` or `-flag=value`, with one or two dashes. A boolean flag takes no separate value.
 * Parsing stops at `--` or at the first argument that is not a flag.
 */
import type { Readable, Writable } from 'node:stream'
import { closestMatch, NS_PER_MS, parseDuration } from '#base'
import type { ClusterConnection } from '#k8s-commands'
import { cliError } from './errors.ts'

/** Type and help text of a flag. */
export interface FlagSpec {
  readonly kind: 'string' | 'bool' | 'number' | 'list'
  readonly help: string
  /** Placeholder for the value in the help text: `-name=<value>`. */
  readonly value?: string
}

export type FlagSpecs = Readonly<Record<string, FlagSpec>>

/** The parsed flag values of one invocation. */
export class Flags {
  readonly #values: ReadonlyMap<string, readonly string[]>

  constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values
  }

  has(name: string): boolean {
    return this.#values.has(name)
  }

  /** Returns the flag's value. If the flag was repeated, the last value wins. */
  string(name: string): string | undefined {
    return this.#values.get(name)?.at(-1)
  }

  bool(name: string): boolean {
    const text = this.string(name)
    return text !== undefined && text !== 'false' && text !== '0'
  }

  /** Returns an integer flag's value. @throws FLAG_VALUE if the value is not an integer */
  number(name: string): number | undefined {
    const text = this.string(name)
    if (text === undefined) return undefined
    if (!/^-?\d+$/.test(text) || !Number.isSafeInteger(Number(text)))
      throw cliError('FLAG_VALUE', { flag: name, value: text, wanted: 'an integer' })
    return Number(text)
  }

  /** Returns a duration flag in milliseconds. @throws FLAG_VALUE if the value is not a duration */
  durationMs(name: string): number | undefined {
    const text = this.string(name)
    if (text === undefined) return undefined
    const ns = parseDuration(text)
    if (ns !== undefined && ns >= 0) return ns / NS_PER_MS
    throw cliError('FLAG_VALUE', { flag: name, value: text, wanted: 'a duration such as 30s or 12h' })
  }

  list(name: string): readonly string[] {
    return this.#values.get(name) ?? []
  }

  /**
   * Returns the `key=value` pairs of a repeatable flag, in order. @throws FLAG_VALUE if a value has no "=" or no key
   */
  pairs(name: string): readonly (readonly [key: string, value: string])[] {
    return this.list(name).map((text) => {
      const equals = text.indexOf('=')
      if (equals < 1) throw cliError('FLAG_VALUE', { flag: name, value: text, wanted: 'key=value' })
      return [text.slice(0, equals), text.slice(equals + 1)]
    })
  }

  /** Returns the value of an enum flag. The default is the first of `words`. @throws FLAG_VALUE */
  choice<const T extends string>(name: string, words: readonly [T, ...T[]]): T {
    const text = this.string(name)
    if (text === undefined) return words[0]
    const word = words.find((each) => each === text)
    if (word === undefined) throw cliError('FLAG_VALUE', { flag: name, value: text, wanted: words.join(' or ') })
    return word
  }
}

/** A command's environment variables, standard streams and abort signal. */
export interface CommandIo {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly stdin: Readable
  readonly stdout: Writable
  readonly stderr: Writable
  /** Aborted by Ctrl-C or SIGTERM. A second signal terminates the process immediately. */
  readonly signal: AbortSignal
}

/** The parsed command line and the output helpers that a command receives. */
export interface CommandContext extends CommandIo {
  readonly flags: Flags
  /** Positional arguments. */
  readonly args: readonly string[]
  /** With `-context`, the connection that the command's HTTP clients use. */
  readonly cluster?: ClusterConnection
  /** Loads all commands, each with its one-line summary. */
  commands(): Promise<readonly (Command & { readonly summary: string })[]>
  /** Writes a line to standard output. */
  print(line: string): void
  /** Writes a line to standard error. */
  warn(line: string): void
}

/** A CLI command: its help text, flags and implementation. */
export interface Command {
  /** The words after `hanse`, such as "catalog services". */
  readonly name: string
  /** How the positional arguments are shown in the usage line. */
  readonly usage?: string
  /** Description below the usage line, if the summary in commands.ts is not enough. */
  readonly help?: string
  readonly flags: FlagSpecs
  /** Allows flags after positional arguments. Only for commands whose arguments never start with a dash. */
  readonly flagsAnywhere?: boolean
  /** Skips flag parsing: the command receives the whole command line in `args`. */
  readonly rawArgs?: boolean
  /** Minimum and maximum number of positional arguments. Default: none are accepted. */
  readonly args?: readonly [least: number, most: number]
  /** Meaning of the exit statuses other than 0 (success) and 1 (failure). */
  readonly exits?: Readonly<Record<number, string>>
  /**
   * How `-context` differs for this command. `needs-pod`: it changes one agent, so any server will not do.
   * `needs-token`: it acts on the token itself. `no-login`: it works without a token.
   */
  readonly withContext?: 'needs-pod' | 'needs-token' | 'no-login'
  /** @returns the exit status */
  run(context: CommandContext): Promise<number>
}

/**
 * Splits a command line into flags and positional arguments.
 *
 * @param options - `flagsAnywhere`: continue to parse flags after a positional argument
 * @throws FLAG_UNKNOWN with the closest known flag; FLAG_VALUE if a value is missing; CONTEXT_UNSUPPORTED
 */
export function parseFlags(
  words: readonly string[],
  specs: FlagSpecs,
  { flagsAnywhere = false }: Pick<Command, 'flagsAnywhere'> = {},
): { flags: Flags; args: readonly string[] } {
  const values = new Map<string, string[]>()
  const between: string[] = []
  let at = 0
  for (; at < words.length; at++) {
    const word = words[at] ?? ''
    if (word === '--') {
      at++
      break
    }
    if (!word.startsWith('-') || word === '-') {
      if (!flagsAnywhere) break
      between.push(word)
      continue
    }
    const body = word.replace(/^--?/, '')
    const equals = body.indexOf('=')
    const name = equals < 0 ? body : body.slice(0, equals)
    const spec = Object.hasOwn(specs, name) ? specs[name] : undefined
    if (!spec && name === 'context' && 'http-addr' in specs)
      throw cliError('CONTEXT_UNSUPPORTED', { what: 'This command' })
    if (!spec) throw cliError('FLAG_UNKNOWN', { flag: name, nearest: closestMatch(name, Object.keys(specs)) })
    let value = equals < 0 ? undefined : body.slice(equals + 1)
    if (value === undefined) {
      if (spec.kind === 'bool') value = 'true'
      else {
        at++
        value = words[at]
      }
    }
    if (value === undefined) throw cliError('FLAG_VALUE', { flag: name, value: '', wanted: 'a value' })
    if (spec.kind === 'bool' && !/^(true|false|1|0|t|f)$/i.test(value)) {
      throw cliError('FLAG_VALUE', { flag: name, value, wanted: 'true or false' })
    }
    values.set(name, [...(values.get(name) ?? []), spec.kind === 'bool' ? boolText(value) : value])
  }
  return { flags: new Flags(values), args: [...between, ...words.slice(at)] }
}

const boolText = (value: string): string => (/^(true|1|t)$/i.test(value) ? 'true' : 'false')

/**
 * Checks the number of positional arguments.
 *
 * @throws ARGUMENT_COUNT if there are too few or too many
 */
export function checkArgumentCount(command: Command, args: readonly string[]): void {
  const [least, most] = command.args ?? [0, 0]
  if (args.length >= least && args.length <= most) return
  const wanted = most === Number.POSITIVE_INFINITY ? `${least} or more` : least === most ? least : `${least} to ${most}`
  const usage = `hanse ${command.name} [options]${command.usage ? ` ${command.usage}` : ''}`
  throw cliError('ARGUMENT_COUNT', { name: command.name, wanted: String(wanted), given: args.length, usage })
}

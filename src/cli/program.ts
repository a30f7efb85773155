/**
 * CLI dispatcher: finds the command, parses its flags, runs it, and converts errors into a message and an exit status.
 *
 * Commands are imported lazily, so that `hanse members` does not load the server code.
 */
import type { Writable } from 'node:stream'
import { closestMatch, errorCodeOf, errorMessageOf, escapeControlCharacters, HanseError } from '#base'
import { type Command, type CommandContext, type CommandIo, checkArgumentCount, parseFlags } from './command.ts'
import { COMMANDS } from './commands.ts'
import { cliError } from './errors.ts'
import { commandHelp, formatCommandList, OVERVIEW } from './help.ts'
import { OutputClosedError } from './output.ts'
import { installSignalHandlers, isCausedByAbort } from './signals.ts'

/** Exit statuses for an unknown command and for an interrupt, following shell conventions. */
const STATUS_UNKNOWN = 127
const STATUS_INTERRUPTED = 130
const LONGEST_TIMER_MS = 2 ** 31 - 1

/** Finds the command with the longest name that is a prefix of the command line. */
function find(words: readonly string[]): { name: string; rest: readonly string[] } | undefined {
  for (let length = Math.min(3, words.length); length > 0; length--) {
    const name = words.slice(0, length).join(' ')
    if (Object.hasOwn(COMMANDS, name)) return { name, rest: words.slice(length) }
  }
  return undefined
}

const isService = (words: readonly string[]): boolean => COMMANDS[find(words)?.name ?? '']?.isService === true

/** Returns a line writer. Control characters are escaped if the stream is a terminal. */
function linesTo(stream: Writable): (line: string) => void {
  const isTerminal = 'isTTY' in stream && stream.isTTY === true
  return (line) => stream.write(`${isTerminal ? escapeControlCharacters(line) : line}\n`)
}

async function dispatch(words: readonly string[], io: CommandIo): Promise<number> {
  const print = linesTo(io.stdout)
  const first = words[0] ?? ''
  if (words.length === 0) {
    print(OVERVIEW)
    return STATUS_UNKNOWN
  }
  if (first === 'help' || isHelp(first)) return help(words.slice(1), print)
  if (['-v', '-version', '--version'].includes(first)) return dispatch(['version', ...words.slice(1)], io)
  const found = find(words)
  if (!found) return withoutCommand(words, print)
  const command = await load(found.name)
  const end = found.rest.indexOf('--')
  if (found.rest.slice(0, end === -1 ? undefined : end).some(isHelp)) {
    print(commandHelp(command))
    return 0
  }
  if (COMMANDS[found.name]?.needsLinux && process.platform !== 'linux') {
    throw cliError('LINUX_REQUIRED', { name: found.name, platform: process.platform })
  }
  const { flags, args } = command.rawArgs
    ? { ...parseFlags([], {}), args: found.rest }
    : parseFlags(found.rest, command.flags, command)
  if (!command.rawArgs) checkArgumentCount(command, args)
  const context: CommandContext = {
    ...io,
    flags,
    args,
    commands: () =>
      Promise.all(Object.entries(COMMANDS).map(async ([name, { summary }]) => ({ ...(await load(name)), summary }))),
    print,
    warn: linesTo(io.stderr),
  }
  // The `hanse k8s` commands have a `-context` of their own.
  if (!('release-namespace' in command.flags) || command.name.startsWith('k8s ')) return command.run(context)
  return (await import('./cluster-context.ts')).runWithClusterFlags(command, context)
}

const isHelp = (word: string): boolean => /^--?h(elp)?$/.test(word)

/** Prints the help for a command, a command group or all commands, or a part of the manual. @throws COMMAND_UNKNOWN, ARGUMENTS */
async function help(words: readonly string[], print: (line: string) => void): Promise<number> {
  const asked = words.filter((word) => !word.startsWith('-'))
  const [topic = ''] = asked
  const found = find(asked)
  // A reader may search for a flag.
  const query = words.slice(words.indexOf(topic) + 1).filter((word) => !isHelp(word))
  if (found) print(commandHelp(await load(found.name)))
  else if (topic === '') print(words.some((word) => /^--?all$/.test(word)) ? formatCommandList('') : OVERVIEW)
  else if (topic === 'diagnose') print((await import('./manual.ts')).formatDiagnosticCommands())
  else if (topic === 'docs' && query.length > 0) print((await import('./manual.ts')).searchManual(query.join(' ')))
  else if (/^docs(?:\/|$)/.test(topic)) print((await import('./manual.ts')).readManual(topic))
  else return withoutCommand([...asked, '-h'], print)
  return 0
}

/**
 * Handles a command line that matches no command. For a group such as `acl token`, lists its commands. @throws
 * COMMAND_UNKNOWN
 */
function withoutCommand(words: readonly string[], print: (line: string) => void): number {
  const names = Object.keys(COMMANDS)
  const below = (length: number) => [...words.slice(0, length), ''].join(' ')
  let length = 0
  while (length < words.length && names.some((name) => name.startsWith(below(length + 1)))) length++
  const group = below(length)
  const word = words[length] ?? '-'
  if (length > 0 && word.startsWith('-')) {
    print(formatCommandList(group.trimEnd()))
    return words.some(isHelp) ? 0 : 1
  }
  const known = names
    .filter((name) => name.startsWith(group))
    .map((name) => name.slice(group.length).split(' ')[0] ?? '')
  const slip = closestMatch(word, known)
  throw cliError('COMMAND_UNKNOWN', { name: `${group}${word}`, nearest: slip === '' ? '' : `${group}${slip}` })
}

async function load(name: string): Promise<Command> {
  const entry = COMMANDS[name]
  if (!entry) throw cliError('COMMAND_UNKNOWN', { name, nearest: '' })
  return (await entry.load()).command
}

/** Runs one command line. @returns the exit status */
export async function runCommandLine(words: readonly string[], io: CommandIo): Promise<number> {
  try {
    return await dispatch(words, io)
  } catch (error) {
    // A reader that closes the pipe early (`hanse monitor | head -1`) is not a failure.
    if (error instanceof OutputClosedError) return 0
    // A long-running daemon still reports real errors that occur during shutdown. Other commands treat any error after
    // an interrupt as a result of the interrupt.
    if (io.signal.aborted && (!isService(words) || isCausedByAbort(error, io.signal))) return STATUS_INTERRUPTED
    const warn = linesTo(io.stderr)
    warn(errorMessageOf(error))
    if (!(error instanceof HanseError)) return 1
    if (error.hint !== undefined && error.hint !== '') warn(`hint: ${error.hint}`)
    return cliError.is(error, 'COMMAND_UNKNOWN') ? STATUS_UNKNOWN : 1
  }
}

/**
 * Runs this process's command line and exits with its status.
 *
 * @param options.isHungUp - whether SIGHUP arrived before the signal handlers were installed
 */
export async function runCliAndExit({ isHungUp }: { readonly isHungUp: boolean }): Promise<void> {
  const { env, stdin, stdout, stderr } = process
  const words = process.argv.slice(2)
  const signal = installSignalHandlers({ isService: isService(words), isHungUp })
  /**
   * The first write error on standard output, other than EPIPE. The command continues after such an error, so that the
   * command's changes are not left half done.
   */
  let lost = ''
  stdout.on('error', (error) => {
    if (errorCodeOf(error) !== 'EPIPE') lost ||= errorMessageOf(error)
  })
  stderr.on('error', () => {
    // Ignore the error: standard error itself has failed, so there is nowhere to report it.
  })
  // The clock's timers are unref'd, so they do not keep the process alive. Without this timer, a command that only
  // waits (for example for an agent) would exit early.
  const running = setInterval(() => {}, LONGEST_TIMER_MS)
  const status = await runCommandLine(words, { env, stdin, stdout, stderr, signal })
  clearInterval(running)
  // Flush the output before exiting explicitly. Keep-alive sockets and signal handlers would prevent a normal exit.
  await new Promise((resolve) => stdout.write('', resolve))
  // Wait one tick, because an error from the last write is not emitted until then.
  await new Promise((resolve) => setImmediate(resolve))
  const isLost = lost !== '' && !isService(words)
  if (isLost) linesTo(stderr)(cliError('FILE_UNWRITABLE', { path: 'standard output', reason: lost }).message)
  process.exit(status === 0 && isLost ? 1 : status)
}

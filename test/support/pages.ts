/**
 * Reads the manual's pages for tests, which find a code block by its name and compare the outputs that it shows.
 *
 * `test/project/manual.test.ts` reads the calls of `Page`'s methods from the source, so their paths and names must be literals.
 * With HANSE_RECORD_OUTPUTS=1, a test prints each output that differs and goes on, and its file fails at the end.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { anchorOf, errorMessageOf } from '#base'
import { type Block, blocksOf, commandsOf, type ShownCommand } from '../../scripts/docs/code-blocks.ts'
import { withoutBlocks } from '../project/links.ts'
import { eventually } from './eventually.ts'
import { matchesShown } from './shown-output.ts'

const IS_RECORDING = process.env.HANSE_RECORD_OUTPUTS === '1'
const RETRIES = { timeoutMs: IS_RECORDING ? 40_000 : 240_000, pollMs: 500 }

/** A command's exit status, and its stdout and stderr together. */
export interface CommandResult {
  readonly status: number | null
  readonly output: string
}

/** Runs the reader's commands, such as on a machine or against clusters. */
export interface Shell {
  try(command: string): CommandResult | Promise<CommandResult>
}

/** How a test departs from the page. */
export interface RunOptions {
  /** Adapts each command to the test, such as with an address or fewer replicas. */
  readonly change?: (command: string) => string
  /** The commands print their lines in random order. */
  readonly isUnordered?: boolean
  /** The page shows a failure or a warning, and omits the output's end. */
  readonly mayFail?: boolean
}

/** A command of the manual, for a test that runs it in its own way. */
export interface Example {
  readonly command: string
  /** @throws if the page shows another output */
  assertPrinted(output: string): void
}

/**
 * Reads a page, given by its path in the repository. With an anchor, as in `README.md#limits`, it returns that section,
 * preceded by empty lines so that line numbers are those of the file.
 */
export function readPage(reference: string): string {
  const [path, anchor] = reference.split('#')
  const text = readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
  if (anchor === undefined) return text
  const headings = [...withoutBlocks(text).matchAll(/^(#+) (.+)$/gm)].map(
    ({ index, 1: marks = '', 2: title = '' }) => ({
      index,
      level: marks.length,
      anchor: anchorOf(title),
    }),
  )
  const start = headings.find((heading) => heading.anchor === anchor)
  assert.ok(start, `${path} has no section #${anchor}`)
  const end = headings.find(({ index, level }) => index > start.index && level <= start.level)
  return text.slice(0, start.index).replaceAll(/[^\n]/g, '') + text.slice(start.index, end?.index)
}

/** Turns a page's command for Kubernetes into the one for machines. */
export const withoutContext = (command: string): string => command.replace(/ -context \S+/, '')

/** A page whose code blocks a test runs. */
export class Page {
  readonly #path: string
  readonly #blocks: readonly Block[]

  constructor(path: string) {
    this.#path = path
    this.#blocks = blocksOf(readPage(path))
  }

  /** Returns the text of a file, or of another block that shows no output. */
  text(name: string): string {
    const block = this.#block(name)
    assert.notEqual(block.language, 'console', `${this.#path}: compare the output of "${name}"`)
    return block.text
  }

  /** Returns the commands of an `sh` block. */
  commands(name: string): readonly string[] {
    this.text(name)
    return this.#commands(name).map(({ command }) => command)
  }

  /** Returns the only command of an `sh` block. */
  command(name: string): string {
    const [command, ...others] = this.commands(name)
    assert.ok(command !== undefined && others.length === 0, `${this.#path}: "${name}" has several commands`)
    return command
  }

  /** Returns a block's commands. The caller must pass each one's output to `assertPrinted`. */
  examples(name: string): readonly Example[] {
    return this.#commands(name).map((each) => ({
      command: each.command,
      assertPrinted: (output) => orRecord(() => this.#compare(name, each, output)),
    }))
  }

  /** Returns a block's only command. The caller must pass its output to `assertPrinted`. */
  example(name: string): Example {
    const [example, ...others] = this.examples(name)
    assert.ok(example !== undefined && others.length === 0, `${this.#path}: "${name}" has several commands`)
    return example
  }

  /**
   * Runs each command of a block once. It must print what the page shows and, unless that includes its last line, succeed.
   * @returns the combined output
   */
  run(name: string, shell: Shell, options: RunOptions = {}): Promise<string> {
    return this.#run(name, shell, options, (attempt) => attempt())
  }

  /** Like `run()`, but repeats each command until it passes, as a reader would where a step takes a moment. */
  until(name: string, shell: Shell, options: RunOptions = {}): Promise<string> {
    return this.#run(name, shell, options, (attempt) => eventually(`"${name}" passes`, attempt, RETRIES))
  }

  async #run(
    name: string,
    shell: Shell,
    { change = (command) => command, isUnordered = false, mayFail = false }: RunOptions,
    repeat: (attempt: () => Promise<void>) => Promise<unknown>,
  ): Promise<string> {
    let combined = ''
    for (const each of this.#commands(name)) {
      const command = change(each.command)
      let last = ''
      const attempt = async () => {
        const { status, output } = await shell.try(command)
        last = output
        this.#compare(name, each, output, isUnordered)
        // An error could hide in the omitted lines.
        const showsEnd = (each.shown.findLast(Boolean) ?? '…').trim() !== '…'
        if (!showsEnd && !mayFail) assert.equal(status, 0, `${this.#path}, "${name}": $ ${command}\n${output}`)
      }
      await repeat(attempt).catch((error: unknown) => {
        if (each.shown.length === 0) throw error
        orRecord(() => assert.ifError(error))
      })
      combined += last
    }
    return combined
  }

  #compare(name: string, { command, shown }: ShownCommand, output: string, isUnordered = false): void {
    if (shown.length === 0 || matchesShown(shown, output, { isUnordered })) return
    throw new Error(`${this.#path}, "${name}", shows another output than:\n$ ${command}\n${output}`)
  }

  #commands(name: string): readonly ShownCommand[] {
    const commands = commandsOf(this.#block(name))
    assert.notEqual(commands.length, 0, `${this.#path}: "${name}" has no command`)
    return commands
  }

  #block(name: string): Block {
    const block = this.#blocks.find((each) => each.name === name)
    assert.ok(block, `${this.#path} has no block "${name}"`)
    return block
  }
}

function orRecord(compare: () => void): void {
  try {
    compare()
  } catch (error) {
    if (!IS_RECORDING) throw error
    process.stderr.write(`${errorMessageOf(error)}\n\n`)
    process.exitCode = 1
  }
}

/**
 * Asserts that the numbers on a page of the operator manual match constants in the code.
 *
 * @param lines - the start of a sentence or table row, followed by the texts that must appear after it
 */
export function assertSays(page: string, lines: readonly (readonly [string, ...string[]])[]): void {
  // Join wrapped lines, so that each paragraph is one line.
  const text = readPage(page).replaceAll(/(?<!\n)\n(?![\n|])/g, ' ')
  for (const [beginning, ...numbers] of lines) {
    assert.ok(text.includes(beginning), `${page} does not contain "${beginning}"`)
    const [rest = ''] = text.slice(text.indexOf(beginning)).split('\n')
    for (const number of numbers) assert.ok(rest.includes(number), `${page} does not contain ${number}: ${rest}`)
  }
}

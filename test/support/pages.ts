/**
 * Reads a documentation page as the ordered list of its code blocks.
 *
 * A test consumes the blocks in order and states how each begins, so that an untested block is noticed.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { anchorOf } from '#base'
import { withoutBlocks } from '../project/links.ts'

export interface Block {
  readonly line: number
  /** "sh", "json", "hcl". */
  readonly language: string
  readonly text: string
}

/** A command and its documented output, in which `…` matches anything. */
export interface Example {
  readonly command: string
  readonly output: RegExp
}

const escaped = (text: string) => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')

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

export class Page {
  readonly #path: string
  readonly #blocks: Block[]

  constructor(path: string) {
    this.#path = path
    const text = readPage(path)
    this.#blocks = [...text.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)].map(
      ({ index, 1: language = '', 2: body = '' }) => ({
        line: text.slice(0, index).split('\n').length,
        language,
        text: body,
      }),
    )
  }

  /** Consumes the next block. @throws if it is not the expected block */
  next(language: string, beginning: string): string {
    const block = this.#blocks.shift()
    const found = block ? `${this.#path}:${block.line} has ${block.language}:\n${block.text}` : `${this.#path} ends`
    const isMeant = block?.language === language && block.text.trimStart().startsWith(beginning)
    assert.ok(isMeant, `expected the block ${language} "${beginning}…", but ${found}`)
    return block.text
  }

  /** Skips the blocks that other tests run. */
  skipTo(beginning: string): void {
    const at = this.#blocks.findIndex(({ text }) => text.startsWith(beginning))
    assert.ok(at >= 0, `${this.#path} has no further block "${beginning}…"`)
    this.#blocks.splice(0, at)
  }

  /** Returns the commands of the next block, each with its continuation lines. */
  commands(beginning: string): readonly string[] {
    const lines = this.next('sh', beginning)
      .trimEnd()
      .split(/(?<!\\)\n/)
    return lines.filter((line) => line !== '')
  }

  /** Returns the examples in the next console block: each command after `$ `, with the output below it. */
  examples(beginning: string): readonly Example[] {
    const runs = this.next('console', `$ ${beginning}`).split(/^\$ /m).slice(1)
    return runs.map((run) => {
      const [command = '', ...printed] = run.trimEnd().split('\n')
      const parts = printed.sort().join('\n').split('…')
      return { command, output: new RegExp(`^${parts.map(escaped).join('[^]*')}$`) }
    })
  }

  get rest(): readonly Block[] {
    return this.#blocks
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

/**
 * Reads the manual that ships with the release, for `hanse help`.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { anchorOf, closestMatch } from '#base'
import { cliError } from './errors.ts'

/** The same in a checkout and in a release. */
const FOLDER = fileURLToPath(new URL('../../docs', import.meta.url))
const DIAGNOSTICS = 'docs/operations/troubleshooting.md#which-command-answers-which-question'

const notFound = (message: string) => cliError('ARGUMENTS', { message })

/**
 * Returns a page or, if the citation has an anchor, a section. `docs` alone returns the index, and where the files are.
 * @throws ARGUMENTS
 */
export function readManual(citation: string): string {
  if (!existsSync(FOLDER)) throw notFound(`This installation has no manual: "${FOLDER}" does not exist`)
  // A citation that is copied from a sentence may end with its punctuation.
  const [path = '', anchor = ''] = citation.replace(/[.,;:)]+$/, '').split('#')
  const name = path.replace(/^docs\/?/, '')
  if (name === '') return `${readManual('docs/README.md')}\n\nThese pages are in ${FOLDER}`
  const pages = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' }).filter((each) =>
    /\.(?:md|yaml|json)$/.test(each),
  )
  const page = pages.find((each) => each === name || each === `${name}.md`)
  if (page === undefined) {
    const nearest = closestMatch(name.includes('.') ? name : `${name}.md`, pages)
    throw notFound(
      `The manual has no page "${path}": ${nearest ? `did you mean "docs/${nearest}"?` : '`hanse help docs` lists the pages'}`,
    )
  }
  const text = readFileSync(join(FOLDER, page), 'utf8')
  const section = anchor === '' ? text : sectionOf(text, anchor)
  if (section === undefined) throw notFound(`The page "${path}" has no section "${anchor}"`)
  return section.trimEnd()
}

function sectionOf(text: string, anchor: string): string | undefined {
  // A comment in a code block looks like a heading.
  const headings = [...text.matchAll(/^```[\s\S]*?^```$|^(#+) (.+)$/gm)].flatMap(
    ({ index, 1: marks, 2: title = '' }) =>
      marks === undefined ? [] : [{ index, depth: marks.length, anchor: anchorOf(title) }],
  )
  const start = headings.find((each) => each.anchor === anchor)
  const end = start && headings.find(({ index, depth }) => index > start.index && depth <= start.depth)
  return start && text.slice(start.index, end?.index)
}

/** Renders the manual's table of diagnostic commands for a terminal. @throws ARGUMENTS */
export function formatDiagnosticCommands(): string {
  const [head = [], , ...rows] = readManual(DIAGNOSTICS)
    .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1')
    .replaceAll('`', '')
    .split('\n')
    .filter((line) => line.startsWith('|'))
    .map((line) =>
      line
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.trim()),
    )
  const width = Math.max(...head.map(({ length }) => length)) + 2
  const lines = rows.flatMap(([question = '', ...commands]) => [
    question,
    ...commands.flatMap((command, at) => (command === '' ? [] : `  ${`${head[at + 1]}:`.padEnd(width)}${command}`)),
  ])
  return `${lines.join('\n')}\n\nMore: hanse help ${DIAGNOSTICS.split('#')[0]}`
}

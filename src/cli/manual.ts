/**
 * Reads and searches the manual that ships with the release, for `hanse help`.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { closestMatch } from '#base'
import { cliError } from './errors.ts'
import { FOR_CONTRIBUTORS, headingsOf, passagesOf } from './manual-passages.ts'
import { createSearch } from './manual-search.ts'

/** The same in a checkout and in a release. */
const FOLDER = fileURLToPath(new URL('../../docs', import.meta.url))
const MOVED = 'moved.txt'
const DIAGNOSTICS = 'docs/reference/diagnostics.md#which-command-answers-which-question'

const notFound = (message: string) => cliError('ARGUMENTS', { message })

/** Lists the manual's files, relative to `docs/`. @throws ARGUMENTS */
function listFiles(): readonly string[] {
  if (!existsSync(FOLDER)) throw notFound(`This installation has no manual: "${FOLDER}" does not exist`)
  return readdirSync(FOLDER, { recursive: true, encoding: 'utf8' }).filter((each) => /\.(?:md|yaml|json)$/.test(each))
}

const read = (file: string): string => readFileSync(join(FOLDER, file), 'utf8')

/**
 * Returns a page or, if the citation has an anchor, a section. `docs` alone returns the index, and where the files are.
 * An address of an earlier release leads to the text's new place.
 * @throws ARGUMENTS
 */
export function readManual(citation: string): string {
  const files = listFiles()
  // A citation that is copied from a sentence may end with its punctuation.
  const [path = '', anchor = ''] = citation.replace(/[.,;:)]+$/, '').split('#')
  const name = path.replace(/^docs\/?/, '')
  if (name === '') return `${readManual('docs/README.md')}\n\nThese pages are in ${FOLDER}`
  const file = name.includes('.') ? name : `${name}.md`
  const find = (address = '') => {
    const [page = '', section] = address.split('#')
    if (!files.includes(page)) return undefined
    return (section ? sectionOf(read(page), section) : read(page))?.trimEnd()
  }
  const address = anchor === '' ? file : `${file}#${anchor}`
  const text = find(address)
  if (text !== undefined) return text
  const moved = readMovedAddresses()
  const newPage = moved.get(file)
  for (const target of [moved.get(address), newPage && `${newPage.replace(/#.*/, '')}#${anchor}`]) {
    const found = find(target)
    if (found !== undefined) return `Moved to docs/${target?.replace(/#$/, '')}\n\n${found}`
  }
  if (files.includes(file) || newPage !== undefined) throw notFound(`The page "${path}" has no section "${anchor}"`)
  const nearest = closestMatch(file, files)
  throw notFound(
    `The manual has no page "${path}": ${nearest ? `did you mean "docs/${nearest}"?` : '`hanse help docs WORD` searches it'}`,
  )
}

function readMovedAddresses(): ReadonlyMap<string, string> {
  return new Map([...read(MOVED).matchAll(/^([^#\s]\S*) (\S+)$/gm)].map(([, from = '', to = '']) => [from, to]))
}

function sectionOf(text: string, anchor: string): string | undefined {
  const headings = headingsOf(text)
  const start = headings.find((each) => each.anchor === anchor)
  const end = start && headings.find(({ index, depth }) => index > start.index && depth <= start.depth)
  return start && text.slice(start.index, end?.index)
}

/** Lists the sections for users that best match a query, each with the command that prints it. @throws ARGUMENTS */
export function searchManual(query: string): string {
  const passages = listFiles()
    .filter((file) => file.endsWith('.md') && file !== 'README.md' && !FOR_CONTRIBUTORS.test(`docs/${file}`))
    .flatMap((file) => passagesOf(`docs/${file}`, read(file)))
  const hits = createSearch(passages)(query)
  if (hits.length === 0) return `No page contains "${query}". \`hanse help docs\` lists the pages.`
  return hits
    .map(({ title, excerpt, address }) => [title, excerpt, `hanse help ${address}`].filter(Boolean).join('\n  '))
    .join('\n\n')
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
  return `${lines.join('\n')}\n\nMore: hanse help docs/operations/troubleshooting.md`
}

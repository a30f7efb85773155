/**
 * Citation check: every source that a file cites must exist in the repository.
 *
 * `docs/protocol/rpc.md §10 "ACL"` names a document, a section and a heading in it; `test/vectors/http-acl.json "acl
 * role"` names a file and an area in it. Inside docs/protocol/, `rpc.md §10` is enough, and `§10` alone refers to the
 * same document. A source file that a comment names, such as `watcher.ts` or `../engine.ts`, must exist.
 */
import { posix } from 'node:path'
import type { Tree } from './checkout.ts'
import { commentsOnly, lineAt } from './source-text.ts'

const SPECIFICATION = 'docs/protocol'
/** Matches the sections after a document's name: `§2 (names), §9 and §11 "ACL"`. */
const SECTIONS = /(?:(?:,| and| to)? +§\d+(?: +"[^"]+"| +\([^)]*\))?)+/.source
const DOCUMENT = `([\\w-]+\\.md)(${SECTIONS})?`
const FROM_OUTSIDE = new RegExp(`docs/protocol/${DOCUMENT}`, 'g')
const FROM_INSIDE = new RegExp(`(?<![\\w./-])(?:docs/protocol/)?${DOCUMENT}`, 'g')
const SECTION = /§(\d+)(?: +"([^"]+)")?/g
const VECTORS = /test\/vectors\/([\w-]+\.\w+)((?:,? +"[^"]+")*)/g
/** Matches `engine.ts`, `../engine.ts` and `store/etcd/watcher.ts`, but not a glob such as `keys*.ts`. */
const SOURCE_FILE = /(?<![\w./*<>-])(?:\.\.?\/)*((?:[\w-]+\/)*[\w][\w.-]*\.(?:tsx?|mjs))\b/g
/** Phrases that refer to private sources outside the repository. */
const ELSEWHERE = /\b(?:wire|RPC|gossip|federation) notes\b|\b(?:HTTP|RPC|CLI) recordings\b/gi

interface Citation {
  readonly at: number
  readonly wrong: string
}

/**
 * Lists the broken citations, as `path:line: problem`.
 *
 * @param tree - the citing files and the cited documents
 * @param vectors - the files in test/vectors, by path
 */
export function citationViolations(tree: Tree, vectors: Tree): string[] {
  return [...tree].flatMap(([path, source]) => {
    // A citation may continue on the next comment line. Replacing the gap with spaces preserves the offsets.
    const text = source.replaceAll(/\n[ \t]*(?:\*(?!\/)|\/\/)?/g, (gap) => ' '.repeat(gap.length))
    const found = [
      ...documentsIn(path, text, tree),
      ...vectorsIn(text, vectors),
      ...sourceFilesIn(path.endsWith('.md') ? source : commentsOnly(source), tree),
      ...elsewhereIn(text),
    ]
    return found.map(({ at, wrong }) => `${path}:${lineAt(source, at)}: ${wrong}`)
  })
}

function documentsIn(path: string, text: string, tree: Tree): Citation[] {
  const inside = posix.dirname(path) === SPECIFICATION
  const citations = [...text.matchAll(inside ? FROM_INSIDE : FROM_OUTSIDE)].map(
    ({ index: at, 0: whole, 1: name = '', 2: sections = '' }) => ({ at, end: at + whole.length, name, sections }),
  )
  const own = [...(inside ? text.matchAll(SECTION) : [])]
    .filter(({ index }) => !citations.some(({ at, end }) => at <= index && index < end))
    .map(({ index, 0: sections }) => ({ at: index, name: posix.basename(path), sections }))
  return [...citations, ...own].flatMap(({ at, name, sections }) => {
    const document = tree.get(`${SPECIFICATION}/${name}`)
    if (document === undefined) return [{ at, wrong: `there is no ${SPECIFICATION}/${name}` }]
    const cited = [...sections.matchAll(SECTION)]
    if (cited.length === 0 && !path.endsWith('.md')) return [{ at, wrong: `names no section of ${name}` }]
    return cited
      .filter(([, number = '', heading]) => !hasSection(document, number, heading))
      .map(([section]) => ({ at, wrong: `${name} has no ${section}` }))
  })
}

/** Whether a document has the section `## 10. …` and, within it, the heading `### …`. */
function hasSection(document: string, number: string, heading: string | undefined): boolean {
  const section = document.split(/^(?=## )/m).find((part) => part.startsWith(`## ${number}. `))
  return section !== undefined && (heading === undefined || section.split('\n').includes(`### ${heading}`))
}

function vectorsIn(text: string, vectors: Tree): Citation[] {
  return [...text.matchAll(VECTORS)].flatMap(({ index: at, 1: name = '', 2: areas = '' }) => {
    const file = vectors.get(`test/vectors/${name}`)
    if (file === undefined) return [{ at, wrong: `there is no test/vectors/${name}` }]
    return [...areas.matchAll(/"[^"]+"/g)]
      .filter(([area]) => !file.includes(`"area": ${area}`))
      .map(([area]) => ({ at, wrong: `test/vectors/${name} has no area ${area}` }))
  })
}

function sourceFilesIn(text: string, tree: Tree): Citation[] {
  const isThere = (name: string) => [...tree.keys()].some((path) => `/${path}`.endsWith(`/${name}`))
  return [...text.matchAll(SOURCE_FILE)]
    .filter(([, name = '']) => !isThere(name))
    .map(({ index: at, 1: name = '' }) => ({ at, wrong: `there is no ${name}` }))
}

const elsewhereIn = (text: string): Citation[] =>
  [...text.matchAll(ELSEWHERE)].map(({ index, 0: words }) => ({
    at: index,
    wrong: `"${words}" are not in the repository`,
  }))

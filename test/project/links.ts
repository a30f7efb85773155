/**
 * Link check: every file and heading that the documentation links to within the repository must exist.
 */
import { posix } from 'node:path'
import { anchorOf } from '#base'
import type { Tree } from './checkout.ts'
import { lineAt } from './source-text.ts'

const LINK = /\]\(([^\s)]+)(?: "[^"]*")?\)/g
const MENTION = /(?<![\w/.-])docs\/[\w/-]+\.md(?:#[\w-]+)?/g
const HEADING = /^#+ (.+)$/gm

/**
 * Lists the broken links, as `path:line: broken link "target"`.
 *
 * @param pages - Markdown text by path
 * @param files - paths of all files in the repository
 */
export function linkViolations(pages: Tree, files: readonly string[]): string[] {
  const there = new Set(files.flatMap((path) => [path, ...foldersOf(path)]))
  return [...pages].flatMap(([page, source]) => {
    const text = withoutBlocks(source)
    return [...text.matchAll(LINK)]
      .filter(([, link = '']) => !/^[a-z]+:/.test(link) && !targetExists(page, link, pages, there))
      .map(({ index, 1: link }) => `${page}:${lineAt(text, index)}: broken link "${link}"`)
  })
}

/** Lists the pages and headings that messages, comments and tests name, but that do not exist. */
export function mentionViolations(sources: Tree, pages: Tree): string[] {
  const there = new Set(pages.keys())
  return [...sources].flatMap(([path, text]) =>
    [...text.matchAll(MENTION)]
      .filter(([mention]) => !targetExists('README.md', mention, pages, there))
      .map(({ index, 0: mention }) => `${path}:${lineAt(text, index)}: there is no ${mention}`),
  )
}

function targetExists(page: string, link: string, pages: Tree, there: ReadonlySet<string>): boolean {
  const [path = '', anchor] = link.split('#')
  const target = path === '' ? page : posix.join(posix.dirname(page), path).replace(/\/$/, '')
  if (!there.has(target)) return false
  const text = pages.get(target)
  if (anchor === undefined || text === undefined) return true
  return [...withoutBlocks(text).matchAll(HEADING)].some(([, heading = '']) => anchorOf(heading) === anchor)
}

function foldersOf(path: string): string[] {
  const folder = posix.dirname(path)
  return folder === '.' ? [] : [folder, ...foldersOf(folder)]
}

/** Blanks code blocks, which may contain anything. Offsets and line numbers stay the same. */
export const withoutBlocks = (text: string): string =>
  text.replaceAll(/^ *```[\s\S]*?^ *```$/gm, (block) => block.replaceAll(/[^\n]/g, ' '))

/**
 * Divides the manual's pages into sections, and into the passages that a search finds.
 */
import { anchorOf } from '#base'
import type { Passage } from './manual-search.ts'

/** The pages for contributors, which a search leaves out. */
export const FOR_CONTRIBUTORS = /^docs\/(?:decisions|internals|protocol)\//
/** A long table would otherwise contain the words of every query. */
const MAX_PASSAGE_CHARACTERS = 1_500

/** A heading, and its offset in the page. */
export interface Heading {
  readonly index: number
  readonly depth: number
  readonly title: string
  readonly anchor: string
}

/** Lists a page's headings. A comment in a code block looks like one. */
export const headingsOf = (page: string): readonly Heading[] =>
  [...page.matchAll(/^ *```[\s\S]*?^ *```$|^(#+) (.+)$/gm)].flatMap(({ index, 1: marks, 2: title = '' }) =>
    marks === undefined ? [] : [{ index, depth: marks.length, title, anchor: anchorOf(title) }],
  )

/** Removes the marks of Markdown, and puts each paragraph, list item and table row on one line. */
const toPlainLines = (markdown: string): readonly string[] =>
  markdown
    .replaceAll(/^ *(?:```.*|<!--.*-->|\|[-| :]+\|)$/gm, '')
    .replaceAll(/!\[[^\]]*\]\([^)]*\)|\]\([^)]*\)|\[(?=[^\]]*\]\()|`|\*\*/g, '')
    .replaceAll(/(?<!\S)\*(\w[^*]*\w)\*/g, '$1')
    .replaceAll('<br>', ' ')
    .split(/\n\n+|\n(?=\||- |\d+\. )/)
    .map((line) =>
      line
        .replaceAll(/\s+/g, ' ')
        .replace(/^(?:\||-) | \|$/g, '')
        .trim(),
    )
    .filter(Boolean)

/** @param path - as in `docs/guides/failover.md` */
export function passagesOf(path: string, markdown: string): readonly Passage[] {
  const headings = headingsOf(markdown)
  const [page = path] = toPlainLines(headings[0]?.title ?? '')
  return headings.flatMap(({ index, title, anchor }, at) => {
    const [heading = ''] = toPlainLines(title)
    const lines = toPlainLines(markdown.slice(index, headings[at + 1]?.index).replace(/.*/, ''))
    const whole = lines.join('\n')
    const texts = whole.length > MAX_PASSAGE_CHARACTERS ? lines : [whole]
    return texts.map((text) => ({ address: at === 0 ? path : `${path}#${anchor}`, page, heading, text }))
  })
}

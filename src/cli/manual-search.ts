/**
 * Searches the manual, for `hanse help docs WORD` and for the site. It also runs in a browser.
 */
import MiniSearch from 'minisearch'

/** A section of the manual, or a paragraph or table row of a long one. */
export interface Passage {
  /** As in `docs/guides/failover.md#undo`. */
  readonly address: string
  /** The page's title. */
  readonly page: string
  readonly heading: string
  readonly text: string
}

/** A section that matches a query. */
export interface Hit {
  readonly address: string
  readonly title: string
  readonly excerpt: string
}

const MAX_HITS = 8
const MAX_HITS_PER_PAGE = 2
const MAX_QUERY_CHARACTERS = 200
const EXCERPT_CHARACTERS = 150
const MIN_PREFIX_LETTERS = 4
/** A reader who searches usually wants a task, and seldom has an older installation. */
const FOLDER_WEIGHTS: Readonly<Record<string, number>> = { 'get-started': 3, guides: 3, operations: 3, upgrading: 0.6 }
const PAGE_START_WEIGHT = 1.5
const PHRASE_WEIGHT = 2
const STOP_WORDS = new Set('a an and are can do does for how i in is it my of on or the to what with'.split(' '))

const toTerm = (word: string): string | undefined => {
  const lower = word.toLowerCase()
  return STOP_WORDS.has(lower) ? undefined : lower.replace(/(?<=..)ie[sd]$/, 'y').replace(/(?<=..[^s])s$/, '')
}

const wordsOf = (text: string): string[] => text.match(/[\p{L}\p{N}_]+/gu) ?? []
/** A code such as ACL_DISABLED is found as a whole, and by each of its words. */
const indexedWordsOf = (text: string) =>
  wordsOf(text).flatMap((word) => (word.includes('_') ? [word, ...word.split('_')] : word))

/** Indexes passages. @returns a function that returns the best sections for a query */
export function createSearch(passages: readonly Passage[]): (query: string) => readonly Hit[] {
  const index = new MiniSearch({
    fields: ['file', 'page', 'heading', 'text'],
    tokenize: indexedWordsOf,
    processTerm: toTerm,
  })
  index.addAll(passages.map((passage, id) => ({ ...passage, id, file: /([^/]*)\.md/.exec(passage.address)?.[1] })))
  return (input) => {
    const query = input.slice(0, MAX_QUERY_CHARACTERS).trim()
    const phrase = query.toLowerCase()
    const options = {
      combineWith: 'AND',
      tokenize: wordsOf,
      prefix: (term: string) => term.length >= MIN_PREFIX_LETTERS,
      boost: { file: 2, heading: 3 },
    } as const
    let results = index.search(query, options)
    if (results.length === 0) results = index.search(query, { ...options, fuzzy: 0.15 })
    if (results.length === 0) results = index.search(query, { ...options, combineWith: 'OR' })
    const found = results
      .flatMap(({ id, score, terms }) => {
        const passage = passages[id]
        return passage ? [{ passage, terms, score: score * weightOf(passage, phrase) }] : []
      })
      .sort((one, other) => other.score - one.score)
    const hits: Hit[] = []
    for (const { passage, terms } of found) {
      const { address, page, heading, text } = passage
      const ofPage = hits.filter((hit) => pathOf(hit.address) === pathOf(address))
      if (ofPage.length === MAX_HITS_PER_PAGE || ofPage.some((hit) => hit.address === address)) continue
      const isPageStart = address === pathOf(address)
      const excerpt = excerptOf(text, isPageStart && text.length > 0 && !phrase.includes(' ') ? [] : [phrase, ...terms])
      hits.push({ address, title: isPageStart ? page : `${page}: ${heading}`, excerpt })
      if (hits.length === MAX_HITS) break
    }
    return hits
  }
}

const pathOf = (address: string) => address.replace(/#.*/, '')

function weightOf({ address, heading, text }: Passage, phrase: string): number {
  const hasPhrase = `${heading}\n${text}`.toLowerCase().includes(phrase)
  return (
    (FOLDER_WEIGHTS[address.split('/')[1] ?? ''] ?? 1) *
    (address.includes('#') ? 1 : PAGE_START_WEIGHT) *
    (hasPhrase ? PHRASE_WEIGHT : 1)
  )
}

/** Returns the text around the first of `words` that it contains, or else its start. */
function excerptOf(text: string, words: readonly string[]): string {
  const lower = text.toLowerCase()
  const at = words.map((word) => lower.indexOf(word)).find((index) => index >= 0) ?? 0
  const lineStart = text.lastIndexOf('\n', at) + 1
  const start = at - lineStart < EXCERPT_CHARACTERS / 2 ? lineStart : text.indexOf(' ', at - EXCERPT_CHARACTERS / 3) + 1
  const [line = ''] = text.slice(start).split('\n', 1)
  const cut = line.length > EXCERPT_CHARACTERS ? `${line.slice(0, EXCERPT_CHARACTERS).replace(/ \S*$/, '')} …` : line
  return start === lineStart ? cut : `… ${cut}`
}

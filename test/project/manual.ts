/**
 * The rules of the manual: its length is limited, tests run the commands of task pages, and only one section is about earlier releases.
 */
import { blocksOf, commandsOf } from '../../scripts/docs/code-blocks.ts'
import type { Tree } from './checkout.ts'
import { withoutBlocks } from './links.ts'
import { lineAt } from './source-text.ts'

/** The pages whose reader follows steps. */
const TASK_PAGE = /^docs\/(?:get-started|guides|operations)\//
/** The pages that are not for contributors. */
export const USER_PAGE = /^(?:README\.md|docs\/(?!decisions\/|protocol\/|internals\/).*\.md)$/

const LANGUAGES = ['sh', 'console', 'yaml', 'json', 'hcl']
const BINDING = /(\w+) = new Page\(\s*'([^']+)'/g
const CALL = /(?:(\w+)|new Page\(\s*'([^']+)',?\s*\))\s*\.(text|commands?|examples?|run|until)\(\s*'([^']+)'/g
const COMPARES_OUTPUT = /^(?:examples?|run|until)$/
const OLDER_INSTALLATIONS = new RegExp(
  [
    String.raw`\bgenerations?\b`,
    String.raw`\b(?:older|earlier|newer|newest)\s+(?:Hanse\s+)?(?:defaults|releases?|charts?)\b`,
    String.raw`\b(?:older|earlier)\s+Hanse\b`,
    String.raw`\bdefaults[\s=]+[\x60"]?0\.[2-5]`,
    String.raw`(?<![\w.])0\.[1-6]\.0(?!\.?\w)`,
  ].join('|'),
  'gi',
)

/** Counts a page's words, without its code blocks, link targets and the marks of Markdown. */
export const countProse = (page: string): number =>
  withoutBlocks(page)
    .replaceAll(/\]\([^)]*\)/g, '')
    .split(/\s+/)
    .filter((word) => /[\p{L}\p{N}]/u.test(word)).length

/**
 * Lists the blocks of task pages that no test claims, and the claims of blocks that do not exist. A test claims a block by
 * passing its name to a method of `Page`.
 */
export function claimViolations(pages: Tree, tests: Tree): string[] {
  const blocks = new Map([...pages].map(([path, text]) => [path, blocksOf(text)]))
  const claimed = new Set<string>()
  const violations: string[] = []
  for (const [file, source] of tests) {
    const bindings = [...source.matchAll(BINDING)]
    for (const { index, 1: variable, 2: literal, 3: method = '', 4: name } of source.matchAll(CALL)) {
      const ofVariable = bindings.filter((binding) => binding[1] === variable)
      const path = literal ?? (ofVariable.findLast((binding) => binding.index < index) ?? ofVariable[0])?.[2]
      if (path === undefined) continue
      const block = blocks.get(path)?.find((each) => each.name === name)
      const where = `${file}:${lineAt(source, index)}`
      if (block === undefined) violations.push(`${where}: ${path} has no block "${name}"`)
      else if (block.language === 'console' && !COMPARES_OUTPUT.test(method))
        violations.push(`${where}: ${method}() does not compare the output of "${name}"`)
      else claimed.add(`${path} ${name}`)
    }
  }
  for (const [path, ofPage] of blocks) {
    for (const [at, block] of ofPage.entries()) {
      const { line, language, name } = block
      const report = (problem: string) => violations.push(`${path}:${line}: ${problem}`)
      if (name === '' && !TASK_PAGE.test(path)) continue
      if (!LANGUAGES.includes(language)) report(`the language must be one of ${LANGUAGES.join(', ')}`)
      else if (name === '') report('the block has no name')
      else if (ofPage.findIndex((each) => each.name === name) < at) report(`another block is named "${name}"`)
      else if (language === 'console' && commandsOf(block).every(({ shown }) => shown.length === 0))
        report('a console block must show an output')
      else if (!claimed.has(`${path} ${name}`)) report(`no test claims "${name}"`)
    }
  }
  return violations
}

/** Lists the mentions of generations and earlier releases. A link may lead to them. */
export function olderInstallationMentions(pages: Tree): string[] {
  return [...pages].flatMap(([path, source]) => {
    const text = source.replaceAll(/\]\([^)]*\)/g, ']')
    return [...text.matchAll(OLDER_INSTALLATIONS)].map(
      ({ index, 0: words }) => `${path}:${lineAt(text, index)}: "${words}" belongs in docs/upgrading/`,
    )
  })
}

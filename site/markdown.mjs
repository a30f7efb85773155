/**
 * Adapts Eleventy's Markdown renderer to the manual: GitHub's anchors, links between pages, and named code blocks.
 */
import { posix } from 'node:path'
import { highlightText } from 'prism-code-editor/prism'
import 'prism-code-editor/prism/languages/hcl'
import 'prism-code-editor/prism/languages/json'
import 'prism-code-editor/prism/languages/yaml'
import { anchorOf } from '#base'
import { commandsOf } from '../scripts/docs/code-blocks.ts'
import { htmlPathOf } from './addresses.ts'

const HIGHLIGHTED = ['hcl', 'json', 'yaml']

/**
 * @param library - Eleventy's markdown-it
 * @param {Set<string>} published - the site's pages and files, by their paths in the repository
 */
export function adaptMarkdown(library, published) {
  const { escapeHtml } = library.utils
  const { rules } = library.renderer
  // A placeholder such as <name> is text.
  library.set({ html: false })
  // A table's cell has no other way to break a line.
  rules.text = (tokens, at) => tokens[at].content.split('<br>').map(escapeHtml).join('<br>')
  library.core.ruler.before('block', 'comments', (state) => {
    state.src = state.src.replaceAll(/^<!--[\s\S]*?-->$/gm, '')
  })
  library.core.ruler.push('addresses', ({ tokens, env }) => {
    const anchors = new Map()
    for (const [at, token] of tokens.entries()) {
      if (token.type === 'heading_open') {
        const anchor = anchorOf(tokens[at + 1].content)
        const repeats = anchors.get(anchor) ?? 0
        anchors.set(anchor, repeats + 1)
        token.attrSet('id', repeats === 0 ? anchor : `${anchor}-${repeats}`)
      }
      if (token.children) token.children = adaptLinks(token.children, env.path, published)
    }
  })
  // A wide table scrolls by itself, also with the keyboard.
  rules.table_open = () => '<div class="table" tabindex="0"><table>'
  rules.table_close = () => '</table></div>'
  rules.th_open = (tokens, at) => (tokens[at + 1].content === '' ? '<td>' : '<th>')
  rules.th_close = (tokens, at) => (tokens[at - 1].content === '' ? '</td>' : '</th>')
  rules.fence = (tokens, at) => {
    const { info, content: text } = tokens[at]
    const [language, name = ''] = info.split(/ +/)
    const caption = name.includes('.') ? `<figcaption>${escapeHtml(name)}</figcaption>` : ''
    let code = HIGHLIGHTED.includes(language) ? highlightText(text, language) : escapeHtml(text)
    if (language === 'console' ? text.startsWith('$ ') : language === 'sh' && !/^#/m.test(text)) {
      code = commandsOf({ language, text })
        .flatMap(({ command, shown }) => [
          // A browser would wrap a long command after the hyphen of a flag.
          `<span class="command">${escapeHtml(command).replaceAll(/\S*-\S*/g, '<span class="word">$&</span>')}</span>`,
          ...shown.map((line) => `<span class="output">${escapeHtml(line)}</span>`),
        ])
        .join('\n')
    }
    return `<figure class="code">${caption}<pre tabindex="0"><code>${code}</code></pre></figure>\n`
  }
}

/** Points links at the site's pages. A link to a file that the site lacks, such as source code, keeps only its text. */
function adaptLinks(tokens, page, published) {
  let isDropped = false
  return tokens.filter((token) => {
    if (token.type === 'link_close') return !isDropped
    if (token.type !== 'link_open') return true
    const href = token.attrGet('href')
    isDropped = false
    if (/^(?:[a-z]+:|#)/.test(href)) return true
    isDropped = !published.has(posix.join(posix.dirname(page), href.replace(/#.*/, '')))
    token.attrSet('href', htmlPathOf(href))
    return !isDropped
  })
}

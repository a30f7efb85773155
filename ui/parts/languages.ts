/**
 * Syntax highlighting and validation for JSON, YAML and HCL. Lazy-loaded by the pages that need it.
 */
import { languages, Token, type TokenStream, tokenizeText } from 'prism-code-editor/prism'
import 'prism-code-editor/prism/languages/hcl'
import 'prism-code-editor/prism/languages/json'
import 'prism-code-editor/prism/languages/yaml'
import { isNode, LineCounter, parseAllDocuments, parseDocument } from 'yaml'

/** A supported language. */
export type Language = 'json' | 'yaml' | 'hcl'

/** A token within a line; `kind` is empty for text that is not highlighted. */
export interface HighlightToken {
  readonly text: string
  readonly kind: 'name' | 'string' | 'value' | 'comment' | ''
}

/** An error in a text, with its 1-based line number; 0 if the line is unknown. */
export interface LineError {
  readonly line: number
  readonly text: string
}

const KINDS: Readonly<Record<string, HighlightToken['kind']>> = {
  property: 'name',
  key: 'name',
  keyword: 'name',
  string: 'string',
  scalar: 'string',
  heredoc: 'string',
  number: 'value',
  boolean: 'value',
  null: 'value',
  important: 'value',
  comment: 'comment',
}

/** Splits a text into lines of tokens. */
export function tokenizeLines(text: string, language: Language): readonly (readonly HighlightToken[])[] {
  const lines: HighlightToken[][] = [[]]
  const add = (tokens: TokenStream, kind: HighlightToken['kind']) => {
    for (const token of tokens) {
      if (token instanceof Token) {
        const own = KINDS[token.type] ?? kind
        add(typeof token.content === 'string' ? [token.content] : token.content, own)
        continue
      }
      for (const [index, part] of token.split('\n').entries()) {
        if (index > 0) lines.push([])
        if (part !== '') lines.at(-1)?.push({ text: part, kind })
      }
    }
  }
  add(tokenizeText(text, languages[language] ?? {}), '')
  return lines
}

/** Returns the first syntax error, if any. For HCL only brackets are checked; the server validates ACL rules. */
export function findSyntaxError(text: string, language: Language): LineError | undefined {
  if (language === 'json') return jsonProblem(text)
  if (language === 'hcl') return bracketProblem(text)
  const [error] = parseAllDocuments(text, { prettyErrors: true }).flatMap(({ errors }) => errors)
  return (
    error && { line: error.linePos?.[0].line ?? 0, text: error.message.replace(/ at line \d+, column \d+:.*$/s, '') }
  )
}

const CLOSES: Readonly<Record<string, string>> = { '}': '{', ']': '[', ')': '(' }

/** Finds an unmatched bracket, ignoring strings and comments. */
function bracketProblem(text: string): LineError | undefined {
  const open: { readonly bracket: string; readonly line: number }[] = []
  for (const [index, pieces] of tokenizeLines(text, 'hcl').entries()) {
    const code = pieces.map((piece) => (piece.kind === '' ? piece.text : '')).join(' ')
    for (const [bracket] of code.matchAll(/[{}[\]()]/g)) {
      const opens = CLOSES[bracket]
      if (opens === undefined) open.push({ bracket, line: index + 1 })
      else if (open.pop()?.bracket !== opens) return { line: index + 1, text: `Unexpected "${bracket}"` }
    }
  }
  const left = open.at(-1)
  return left && { line: left.line, text: `Unclosed "${left.bracket}"` }
}

/**
 * Given a server error such as "Sources[0].Type must be set", finds the matching line in a JSON or YAML text. That is
 * the line of the named field or, if the field is absent, of its nearest parent. Returns 0 if the error mentions no
 * field.
 */
export function lineOfRejectedField(rejection: string, text: string): number {
  const lineCounter = new LineCounter()
  const document = parseDocument(text, { lineCounter })
  for (const [path] of rejection.matchAll(/\b[A-Z]\w*(?:\[\d+\]|\.[A-Z]\w*)*/g)) {
    const keys = (path.match(/\w+/g) ?? []).map((key) => (/^\d+$/.test(key) ? Number(key) : key))
    for (let depth = keys.length; depth > 0; depth--) {
      const node = document.getIn(keys.slice(0, depth), true)
      if (isNode(node) && node.range) return lineCounter.linePos(node.range[0]).line
    }
  }
  return 0
}

function jsonProblem(text: string): LineError | undefined {
  try {
    JSON.parse(text)
    return undefined
  } catch (thrown) {
    const { message } = thrown as Error
    // Each browser reports the position differently, and some omit it.
    const line = /line (\d+)/.exec(message)?.[1]
    const at = /position (\d+)/.exec(message)?.[1]
    const lines = line ?? (at === undefined ? text : text.slice(0, Number(at))).split('\n').length
    return {
      line: Number(lines),
      text: message.replace(/,? (?:in JSON )?at (?:position|line).*$|^JSON\.parse: /gs, ''),
    }
  }
}

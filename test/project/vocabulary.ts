/**
 * Vocabulary check: rejects paraphrases of terms that Envoy, Kubernetes and Consul already have. Readers search for the usual term.
 *
 * Only phrases that are never the right choice are listed. A word such as "answer" is correct for DNS, and is left to review.
 */
import type { Tree } from './checkout.ts'
import { lineAt } from './source-text.ts'

/** Each phrase, as a regular expression in which a space also matches a line break, and the term to use instead. */
const PHRASES: readonly (readonly [string, string])[] = [
  ['led to', 'redirected to, routed to'],
  ['short way', 'fast path'],
  ['long way', 'slow path'],
  ['lent|lends?', 'publish to the shared cache'],
  ['members? of etcd', 'etcd member'],
  ['by chance', 'randomly, with jitter'],
  ['anew', 'again'],
  ['small letters', 'lower case'],
  ['yardsticks?', 'baseline'],
  ['in force', 'in effect'],
  ['mend(?:s|ed)?', 'fix'],
  ['askers?', 'client'],
  ['virtual address(?:es)?', 'virtual IP'],
  ['looks? at requests', 'L7'],
  ['whoever', 'the name of the actor: the client, the server, an operator'],
]

/** Matches a line break too, with the comment marker that may begin the next line. */
const GAP = String.raw`(?: |\n[ \t]*(?:\*|//|#)? ?)`
const PATTERNS = PHRASES.map(
  ([phrase, term]) =>
    [new RegExp(String.raw`(?<![\w-])(?:${phrase.replaceAll(' ', GAP)})(?![\w-])`, 'gi'), term] as const,
)

/** Finds the phrases in a tree. @returns lines of the form `path:line: "phrase": write "term"` */
export function vocabularyViolations(tree: Tree): string[] {
  return [...tree].flatMap(([path, text]) =>
    PATTERNS.flatMap(([pattern, term]) =>
      [...text.matchAll(pattern)].map(
        ({ index, 0: found }) => `${path}:${lineAt(text, index)}: "${found.replace(/\n\W*/, ' ')}": write "${term}"`,
      ),
    ),
  )
}

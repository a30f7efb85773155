/**
 * Partial Corefile parser: reads the top-level blocks and imports, which is enough to add a server block safely. No
 * I/O.
 *
 * Source: https://coredns.io/manual/configuration/
 */

/** A server block or snippet at the top level. */
export interface ServerBlock {
  /** The block's zone keys as written, e.g. `dns://example.org:53`. */
  readonly keys: readonly string[]
  /** The server block's plugin lines, each split into words. A plugin's nested `{ … }` options are omitted. */
  readonly directives: readonly (readonly string[])[]
  /** `start` is the offset of the block's first key, and `end` is the offset just after its closing brace. */
  readonly start: number
  readonly end: number
}

export interface Corefile {
  readonly blocks: readonly ServerBlock[]
  /** The patterns of top-level `import` lines. */
  readonly imports: readonly string[]
}

/**
 * Matches a comment, a quoted word, a word or a newline. Only a standalone brace opens or closes a block, so `{$PORT}`
 * does not.
 */
const TOKEN = /#[^\n]*|"(?:\\[\s\S]|[^"\\])*"|[^\s#]+|\n/g

/**
 * Parses a Corefile's top-level blocks and imports.
 * @returns undefined if braces are unbalanced or missing, in which case appending a block would break the file
 */
export function parseCorefile(text: string): Corefile | undefined {
  const blocks: ServerBlock[] = []
  const imports: string[] = []
  let keys: string[] = []
  let directives: string[][] = []
  let start = 0
  let depth = 0
  let isLineStart = true
  for (const { 0: token, index } of `${text}\n`.matchAll(TOKEN)) {
    if (token.startsWith('#')) continue
    const word = token.replace(/^"([\s\S]*)"$/, '$1')
    if (token === '\n') {
      if (depth === 0 && keys[0] === 'import') imports.push(...keys.splice(0).slice(1))
    } else if (token === '{') depth++
    else if (token === '}') {
      if (--depth < 0) return undefined
      if (depth === 0) {
        blocks.push({ keys, directives, start, end: index + 1 })
        keys = []
        directives = []
      }
    } else if (depth === 0) {
      if (keys.length === 0) start = index
      keys.push(...word.split(',').filter((key) => key !== ''))
    } else if (depth === 1) {
      if (isLineStart) directives.push([])
      directives.at(-1)?.push(word)
    }
    isLineStart = token === '\n' || token === '{'
  }
  return depth === 0 && keys.length === 0 ? { blocks, imports } : undefined
}

/**
 * Normalizes a block key or domain to its zone as CoreDNS does: `dns://Consul.:53` becomes `consul`, and the root zone
 * is empty.
 */
export const normalizeZone = (key: string): string =>
  key
    .replace(/^\w+:\/\//, '')
    .replace(/\.?(?::.*)?$/, '')
    .toLowerCase()

/** The first block for a zone. */
export const findZoneBlock = (zone: string, blocks: readonly ServerBlock[]): ServerBlock | undefined =>
  blocks.find(({ keys }) => keys.some((key) => normalizeZone(key) === normalizeZone(zone)))

/** The arguments of a plugin in a block; undefined if the block does not use the plugin. */
export const pluginArguments = (plugin: string, block: ServerBlock | undefined): readonly string[] | undefined =>
  block?.directives.find(([name]) => name === plugin)?.slice(1)

/** Whether an `import` pattern matches a file name, ignoring the directory. */
export function importPatternMatchesFile(pattern: string, file: string): boolean {
  const name = pattern.slice(pattern.lastIndexOf('/') + 1).replace(/[.+^${}()|[\]\\]/g, '\\$&')
  return new RegExp(`^${name.replaceAll('*', '.*').replaceAll('?', '.')}$`).test(file)
}

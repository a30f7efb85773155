/**
 * Parses the code blocks of a Markdown page, and the commands and outputs in them.
 *
 * A block's name follows its language: ```` ```console deny ````. An `sh` block has only commands. A `console` block has
 * commands after `$ `, each above its output.
 */

export interface Block {
  readonly line: number
  readonly language: string
  /** Empty if the block has none. A file's name is its file name. */
  readonly name: string
  readonly text: string
}

/** A command, and the lines that the page shows as its output. */
export interface ShownCommand {
  readonly command: string
  readonly shown: readonly string[]
}

const BLOCK = /^( *)```([\w-]*)(?: +(\S+))?\n([\s\S]*?)^\1```$/gm
const PROMPT = '$ '

/** Returns a page's blocks, without the indentation of a list item. */
export function blocksOf(markdown: string): readonly Block[] {
  return [...markdown.matchAll(BLOCK)].map(
    ({ index, 1: indent = '', 2: language = '', 3: name = '', 4: body = '' }) => ({
      line: markdown.slice(0, index).split('\n').length,
      language,
      name,
      text: body.replaceAll(new RegExp(`^${indent}`, 'gm'), ''),
    }),
  )
}

/** Returns a block's commands. A block of another language than `sh` or `console` has none. */
export function commandsOf({ language, text }: Block): readonly ShownCommand[] {
  if (language !== 'sh' && language !== 'console') return []
  const prompt = language === 'console' ? PROMPT : ''
  const lines = text.trimEnd().split('\n')
  const commands: { command: string; shown: string[] }[] = []
  for (let line = lines.shift(); line !== undefined; line = lines.shift()) {
    if (language === 'sh' && /^(#|$)/.test(line)) continue
    if (!line.startsWith(prompt)) {
      commands.at(-1)?.shown.push(line)
      continue
    }
    let command = line.slice(prompt.length)
    while (isIncomplete(command) && lines.length > 0) command += `\n${lines.shift()}`
    commands.push({ command, shown: [] })
  }
  return commands.map(({ command, shown }) => ({ command, shown: shown.some(Boolean) ? shown : [] }))
}

/** Whether a shell would prompt for another line. */
function isIncomplete(command: string): boolean {
  const terminator = /(?<!<)<<-? ?['"]?(\w+)/.exec(command)?.[1]
  if (terminator !== undefined) return !command.endsWith(`\n${terminator}`)
  const count = (word: RegExp) => command.match(word)?.length ?? 0
  return /(\\|\||&&)$/.test(command) || count(/; do\b/g) > count(/(; |^\s*)done\b/gm)
}

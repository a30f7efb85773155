/**
 * Extracts the YAML files and shell commands from Markdown pages, so that tests can run them.
 */
import { readPage } from '../support/pages.ts'

export interface GuideCommand {
  readonly command: string
  /** The output that the guide shows for the command. */
  readonly output: readonly string[]
}

export interface Guide {
  /** YAML blocks in their order. */
  readonly files: readonly string[]
  readonly commands: readonly GuideCommand[]
}

/** @param pages - paths in the repository, each with an optional anchor that selects a section */
export function readGuide(...pages: readonly string[]): Guide {
  const text = pages.map(readPage).join('\n')
  const blocks = [...text.matchAll(/^ *```(\w[\w-]*)\n([\s\S]*?)^ *```$/gm)]
  const files = blocks.flatMap(([, language, body = '']) => (language === 'yaml' ? [body] : []))
  const commands = blocks.flatMap(([, language, body = '']) => {
    if (language === 'shell-session') return commandsOf(body)
    return language === 'sh' ? linesOf(body) : []
  })
  return { files, commands }
}

/** In a block without output, each line is a command, and so is each `for` loop. */
const linesOf = (body: string): readonly GuideCommand[] =>
  [...body.matchAll(/^ *(for [\s\S]*?\bdone$|\S.*)/gm)].map(([, command = '']) => ({ command, output: [] }))

function commandsOf(body: string): readonly GuideCommand[] {
  return body
    .split(/^\$ /m)
    .slice(1)
    .map((part) => {
      const [command = '', ...output] = part.trimEnd().split('\n')
      return { command, output }
    })
}

/** Finds a command by its prefix. @throws unless exactly one command matches */
export function commandOf({ commands }: Guide, beginning: string): GuideCommand {
  const found = commands.filter(({ command }) => command.startsWith(beginning))
  const [only] = found
  if (only === undefined || found.length > 1) throw new Error(`the guide has ${found.length} commands "${beginning}…"`)
  return only
}

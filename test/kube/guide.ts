/**
 * Extracts the YAML files and shell commands from Consul's guide, whose blocks have no names, so that a test can run them.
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

/** @param path - the guide's path in the repository */
export function readGuide(path: string): Guide {
  const text = readPage(path)
  const blocks = [...text.matchAll(/^ *```(\w[\w-]*)\n([\s\S]*?)^ *```$/gm)]
  const files = blocks.flatMap(([, language, body = '']) => (language === 'yaml' ? [body] : []))
  const commands = blocks.flatMap(([, language, body = '']) => (language === 'shell-session' ? commandsOf(body) : []))
  return { files, commands }
}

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

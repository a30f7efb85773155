/**
 * Renders the help output: the command list, and the usage and flags of a single command.
 */
import { formatColumns } from './columns.ts'
import type { Command } from './command.ts'
import { COMMANDS } from './commands.ts'

/**
 * Lists the commands with their summaries.
 *
 * @param group - the first word of a command group, such as "catalog", or '' for all commands
 */
export function formatCommandList(group: string): string {
  const names = Object.keys(COMMANDS).filter((name) => group === '' || name.startsWith(`${group} `))
  const rows = names.sort().map((name) => [`    ${name}`, COMMANDS[name]?.summary ?? ''])
  const head =
    group === '' ? 'Usage: hanse [-version] [-help] <command> [args]' : `Usage: hanse ${group} <subcommand> [args]`
  return `${head}\n\nCommands:\n${formatColumns(rows, 4)}\n`
}

export function commandDescription({ name, help }: Command): string {
  return help ?? `${COMMANDS[name]?.summary}.`
}

export function commandHelp(command: Command): string {
  const rows = Object.entries(command.flags)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, spec]) => [`  -${name}${spec.kind === 'bool' ? '' : `=<${spec.value ?? 'value'}>`}`, spec.help])
  const usage = `Usage: hanse ${command.name}${rows.length > 0 ? ' [options]' : ''}${command.usage ? ` ${command.usage}` : ''}`
  const exits = Object.entries(command.exits ?? {}).map(([status, says]) => `  ${status}: ${says}`)
  const statuses = exits.length > 0 ? `\nExit statuses:\n${exits.join('\n')}\n` : ''
  return `${usage}\n\n${commandDescription(command)}\n${rows.length > 0 ? `\nOptions:\n${formatColumns(rows, 4)}\n` : ''}${statuses}`
}

/**
 * Renders the help output: the overview, the command list, and the usage and flags of a single command.
 */
import { formatColumns } from './columns.ts'
import type { Command } from './command.ts'
import { COMMANDS } from './commands.ts'

/** The first commands for each task. Must fit in 24 lines of 80 columns. */
export const OVERVIEW = `Usage: hanse [-version] [-help] <command> [args]

  Try it on this host   demo, up, example
  Install, Kubernetes   k8s install, k8s preflight, k8s verify, k8s uninstall
  Install, machines     agent, validate, tls, takeover
  Look around           k8s ui, traffic, catalog, members
  Find a fault          k8s status, k8s check, k8s troubleshoot,
                        federation status, troubleshoot call, connect status
  Allow or deny calls   intention create, intention check, intention suggest
  Route calls           config write, config explain, config diff
  Add a datacenter      federation invite, federation join, federation members
  Control access        login, logout, acl, federation rotate
  Back up and restore   k8s backup, k8s restore, snapshot
  Store data            kv, lock, watch

Commands that call the API take -context NAME, for a cluster in your kubeconfig.

  hanse help COMMAND    a command's flags, or a group's commands
  hanse help -all       all commands
  hanse help diagnose   which command answers which question
  hanse help docs WORD  search the manual; without a word, its contents
  hanse help docs/PAGE  a page or section that a message cites`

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

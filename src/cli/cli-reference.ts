/**
 * Generates docs/reference/cli.md from the command definitions. A test fails if the file is out of date.
 *
 * To regenerate it, run `node src/cli/cli-reference.ts > docs/reference/cli.md` with the pinned Node version.
 */
import { API_FLAGS, DATACENTER_AND_STALE_FLAGS, LOCAL_AGENT_FLAGS } from './api-flags.ts'
import type { Command, FlagSpecs } from './command.ts'
import { COMMANDS } from './commands.ts'
import { commandDescription } from './help.ts'

const INTRODUCTION = `# Commands

\`hanse <command> [flags] [arguments]\`. Commands that also exist in Consul have the same name, flags, output and exit statuses.

- Write flags as \`-flag value\` or \`-flag=value\`, with one or two dashes, before the arguments. \`--\` stops flag parsing.
  A boolean flag takes no separate value.
- \`-h\` shows a command's flags, \`hanse help\` the main commands by task, and \`hanse help -all\` all commands.
  \`hanse help docs/PAGE\` prints a page of this manual. For a mistyped command or flag, Hanse suggests the closest match.
- Results go to standard output. Errors, warnings and hints go to standard error.

| exit status | meaning |
| --- | --- |
| 0 | success |
| 1 | failure; the error is on standard error |
| 127 | unknown command |
| 130 | interrupted by Ctrl-C or SIGTERM |

Commands that use additional exit statuses list them below.
`

const code = (text: string): string => `\`${text}\``
const cell = (text: string): string => text.replaceAll('|', '\\|')

function flagTable(flags: FlagSpecs): string {
  const rows = Object.entries(flags)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, { kind, value, help }]) => {
      const usage = kind === 'bool' ? `-${name}` : `-${name}=<${value ?? 'value'}>`
      return `| ${code(usage)} | ${cell(help)} |`
    })
  return ['| flag | meaning |', '| --- | --- |', ...rows].join('\n')
}

function section(command: Command): string {
  const shared: FlagSpecs = API_FLAGS
  const own = Object.fromEntries(Object.entries(command.flags).filter(([name, spec]) => shared[name] !== spec))
  const asks = Object.keys(LOCAL_AGENT_FLAGS).every((name) => Object.hasOwn(command.flags, name))
  const elsewhere = Object.keys(DATACENTER_AND_STALE_FLAGS).every((name) => Object.hasOwn(command.flags, name))
  const except = Object.hasOwn(command.flags, 'context') ? '' : ', except `-context` and its flags'
  const options = Object.keys(command.flags).length > 0 ? ' [flags]' : ''
  const exits = Object.entries(command.exits ?? {}).map(([status, says]) => `Exit status ${status}: ${says}.`)
  return [
    `## hanse ${command.name}`,
    code(`hanse ${command.name}${options}${command.usage === undefined ? '' : ` ${command.usage}`}`),
    commandDescription(command),
    exits.join('\n'),
    Object.keys(own).length > 0 ? flagTable(own) : '',
    asks
      ? `Also accepts the [client flags](#client-flags)${elsewhere ? ' and `-datacenter`, `-stale`' : ''}${except}.`
      : '',
  ]
    .filter((part) => part !== '')
    .join('\n\n')
}

/** Renders the whole page. Loads every command module. */
export async function renderCliReference(): Promise<string> {
  const sections: string[] = []
  for (const name of Object.keys(COMMANDS).sort()) {
    const entry = COMMANDS[name]
    if (entry) sections.push(section((await entry.load()).command))
  }
  const client = `## Client flags

All commands that call an agent accept these flags. If you omit a flag, the environment variable in parentheses is used.
An address without https:// uses plain HTTP, unless CONSUL_HTTP_SSL=true. CONSUL_HTTP_SSL_VERIFY=false disables certificate
verification, and CONSUL_HTTP_AUTH=user:password sets basic authentication for a proxy in front of the agent. If CONSUL_NAMESPACE or
CONSUL_PARTITION is set, the agent rejects the requests. Hanse has no partitions, and it treats a namespace as part of the service
name: \`prod_api\` is the service \`api\` in the namespace \`prod\`. The commands \`intention\`, \`troubleshoot call\` and \`config explain\`
also accept the form \`prod/api\`, and some commands have a -namespace flag.

With \`-context\`, a command reaches the servers of a Kubernetes cluster through your kubectl, logs in with [your role](../guides/team-access.md),
and logs out when it ends. It ignores the variables above. \`-token\` or \`-token-file\` replaces the login, and \`-http-addr\` connects
directly instead of through a pod. Files are always those of your machine. \`leave\`, \`maint\`, \`reload\`, \`services\` and
\`acl set-agent-token\` act on one agent, and need \`-server-pod\`.

${flagTable(API_FLAGS)}`
  return `${[INTRODUCTION.trimEnd(), ...sections, client].join('\n\n')}\n`
}

if (import.meta.main) process.stdout.write(await renderCliReference())

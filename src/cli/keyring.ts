/**
 * `hanse keyring`: manages the gossip keys of the WAN pool and of every datacenter's LAN pool.
 */
import { escapeLine, joinLines } from '#base'
import { KEYRING_RESOURCE } from '#client'
import type { KeyringResponse } from '#codec'
import { type AgentApi, withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command, CommandContext, Flags } from './command.ts'
import { cliError } from './errors.ts'

const MAX_RELAY_FACTOR = 5
const LISTS = ['list', 'list-primary'] as const
/** For each keyring change: the HTTP method, the progress message and the error prefix. */
const CHANGES = {
  install: { method: 'POST', say: 'Installing new gossip encryption key...', doing: 'Error installing key' },
  use: { method: 'PUT', say: 'Changing primary gossip encryption key...', doing: 'Error changing primary key' },
  remove: { method: 'DELETE', say: 'Removing gossip encryption key...', doing: 'Error removing key' },
} as const
const CHANGE_NAMES = ['install', 'use', 'remove'] as const
type Action = (typeof LISTS)[number] | (typeof CHANGE_NAMES)[number]

/** Returns the selected action. @throws ARGUMENTS unless exactly one is selected */
function actionOf(flags: Flags): Action {
  const asked = [
    ...LISTS.filter((name) => flags.bool(name)),
    ...CHANGE_NAMES.filter((name) => (flags.string(name) ?? '') !== ''),
  ]
  const [action] = asked
  if (action !== undefined && asked.length === 1) return action
  const found = asked.length === 0 ? 'none' : asked.map((name) => `-${name}`).join(' and ')
  throw cliError('ARGUMENTS', {
    message: `Specify exactly one of -list, -list-primary, -install, -use or -remove (got ${found})`,
  })
}

/** Parses -relay-factor. @throws FLAG_VALUE if the value is out of range */
function relayFactor(flags: Flags): number | undefined {
  const factor = flags.number('relay-factor')
  if (factor === undefined || (factor >= 0 && factor <= MAX_RELAY_FACTOR)) return factor
  throw cliError('FLAG_VALUE', { flag: 'relay-factor', value: String(factor), wanted: `0 to ${MAX_RELAY_FACTOR}` })
}

function poolName({ WAN, Datacenter, Segment }: KeyringResponse): string {
  if (WAN) return 'WAN'
  return Segment === '' ? `${Datacenter} (LAN)` : `${Datacenter} (LAN) [${Segment}]`
}

async function show(agent: AgentApi, context: CommandContext, primary: boolean): Promise<number> {
  const { flags, print, warn } = context
  print(`==> Gathering installed ${primary ? 'primary ' : ''}encryption keys...`)
  const query = { 'relay-factor': relayFactor(flags), 'local-only': flags.bool('local-only') ? 'true' : undefined }
  const pools = await agent.get('Error listing keys', KEYRING_RESOURCE, query)
  for (const pool of pools) {
    const keys = Object.entries((primary ? pool.PrimaryKeys : pool.Keys) ?? {})
    // Skip a failed gossip pool only if it reported no keys. If some of the pool's members responded, the pool's result
    // has keys as well as an error.
    if (keys.length === 0 && pool.Error !== '') continue
    const lines = keys
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, nodes]) => `  ${key} [${nodes}/${pool.NumNodes}]`)
    print(`\n${joinLines([`${poolName(pool)}:`, ...lines])}`)
  }
  const silent = pools.filter((each) => each.Error !== '')
  if (silent.length > 0) warn('')
  for (const pool of silent) {
    warn(escapeLine(`Error listing keys of ${poolName(pool)}: ${pool.Error}`))
    for (const [node, message] of Object.entries(pool.Messages ?? {})) warn(escapeLine(`  ${node}: ${message}`))
  }
  if (silent.some((pool) => pool.Error.includes('joined by invitation')))
    warn(
      'hint: a datacenter that joined by invitation can list only its own keys. Add -local-only, or run this command in the primary',
    )
  return silent.length > 0 ? 1 : 0
}

async function change(agent: AgentApi, context: CommandContext, name: keyof typeof CHANGES): Promise<number> {
  const { method, say, doing } = CHANGES[name]
  context.print(`==> ${say}`)
  await agent.send(doing, method, KEYRING_RESOURCE.path, {
    query: { 'relay-factor': relayFactor(context.flags) },
    body: { Key: context.flags.string(name) ?? '' },
  })
  return 0
}

export const command: Command = {
  name: 'keyring',
  help: `Specify exactly one of -list, -list-primary, -install, -use or -remove. A change fails unless it succeeds in all datacenters.
A listing shows the keys of the reachable datacenters. If a datacenter is unreachable, the command reports the reason and exits with status 1.
To rotate a key, -install the new key, -use it, and then -remove the old key.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    list: { kind: 'bool', help: 'List all keys, and how many members have each key' },
    'list-primary': { kind: 'bool', help: 'List the primary keys, which members use for encryption' },
    install: { kind: 'string', value: 'key', help: 'Install a new key on all members' },
    use: { kind: 'string', value: 'key', help: 'Make this key the primary key; it must already be installed' },
    remove: { kind: 'string', value: 'key', help: 'Remove a key; it must not be the primary key' },
    'relay-factor': {
      kind: 'number',
      value: '0-5',
      help: 'Number of additional members that relay each response (default: 0)',
    },
    'local-only': { kind: 'bool', help: 'With -list: show only the agent’s own view of its LAN pool' },
  },
  run(context) {
    const action = actionOf(context.flags)
    relayFactor(context.flags)
    if (context.flags.bool('local-only') && action !== 'list' && action !== 'list-primary') {
      throw cliError('ARGUMENTS', {
        message: `-local-only can be used only with -list or -list-primary, not with -${action}`,
      })
    }
    return withAgentApi(context, (agent) => {
      if (action === 'list' || action === 'list-primary') return show(agent, context, action === 'list-primary')
      return change(agent, context, action)
    })
  },
}

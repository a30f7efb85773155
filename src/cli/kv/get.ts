/**
 * `hanse kv get`: prints a raw value, all entries with a prefix, or only their keys.
 */
import { escapeLine } from '#base'
import { nonNullList, type QueryParams } from '#client'
import { type DirEntry, string } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command, CommandContext } from '../command.ts'
import { fetchKvEntries, KV_ERROR_PREFIX, kvPath, normalizeKvKey } from './entries.ts'

const DETAIL_GUTTER = 6
const Keys = nonNullList(string)
const NO_BYTES = Buffer.alloc(0)
const NEWLINE = Buffer.of(10)

async function printKeys(agent: AgentApi, key: string, query: QueryParams, context: CommandContext): Promise<number> {
  const keys = await agent.find(KV_ERROR_PREFIX, { path: kvPath(key), kind: Keys }, query)
  for (const each of keys ?? []) context.print(escapeLine(each))
  return 0
}

/** Returns the value to print, optionally in base64. The result is a Buffer, because a value may be binary. */
function shownValue({ Value }: DirEntry, base64: boolean): Buffer {
  const bytes = Value ?? NO_BYTES
  return base64 ? Buffer.from(bytes.toString('base64')) : bytes
}

function detailed(entry: DirEntry, value: Buffer): Buffer {
  const rows = [
    ['CreateIndex', String(entry.CreateIndex)],
    ['Flags', String(entry.Flags)],
    ['Key', entry.Key],
    ['LockIndex', String(entry.LockIndex)],
    ['ModifyIndex', String(entry.ModifyIndex)],
    ['Session', entry.Session === '' ? '-' : entry.Session],
    ['Value', ''],
  ]
  return Buffer.concat([Buffer.from(formatColumns(rows, DETAIL_GUTTER)), value, NEWLINE])
}

function lineOf(entry: DirEntry, context: CommandContext, prefix: string): Buffer {
  const value = shownValue(entry, context.flags.bool('base64'))
  if (context.flags.bool('detailed')) return detailed(entry, value)
  return Buffer.concat([Buffer.from(prefix), value, NEWLINE])
}

async function printTree(agent: AgentApi, key: string, query: QueryParams, context: CommandContext): Promise<number> {
  const entries = await fetchKvEntries(agent, key, query)
  for (const [index, entry] of entries.entries()) {
    if (index > 0 && context.flags.bool('detailed')) context.print('')
    context.stdout.write(lineOf(entry, context, `${escapeLine(entry.Key)}:`))
  }
  return 0
}

async function printOne(agent: AgentApi, key: string, query: QueryParams, context: CommandContext): Promise<number> {
  if (key === '') {
    context.warn('Error! Missing KEY argument')
    return 1
  }
  const [entry] = await fetchKvEntries(agent, key, query)
  if (entry === undefined) {
    context.warn(`Error! No key exists at: ${key}`)
    return 1
  }
  context.stdout.write(lineOf(entry, context, ''))
  return 0
}

export const command: Command = {
  name: 'kv get',
  usage: '[KEY or PREFIX]',
  help: 'Prints the value of a key. With -recurse, treats the key as a prefix and prints all entries with the prefix. With -keys, prints only the keys of those entries.',
  args: [0, 1],
  flags: {
    ...API_FLAGS,
    base64: { kind: 'bool', help: 'Print values in base64' },
    consistent: { kind: 'bool', help: 'Use a consistent read, which only the leader serves' },
    detailed: { kind: 'bool', help: 'Also show the indexes, flags and session' },
    keys: { kind: 'bool', help: 'Print only the keys with the prefix' },
    recurse: { kind: 'bool', help: 'Print all entries with the prefix' },
    separator: {
      kind: 'string',
      value: 'text',
      help: 'With -keys: truncate each key after the first separator that follows the prefix (default: "/")',
    },
  },
  run(context) {
    const { flags, args } = context
    const key = normalizeKvKey(args[0] ?? '')
    const consistent = flags.bool('consistent')
    return withAgentApi(context, async (agent) => {
      if (flags.bool('keys')) {
        const query = { keys: true, separator: flags.string('separator') ?? '/', consistent }
        return printKeys(agent, key, query, context)
      }
      if (flags.bool('recurse')) return printTree(agent, key, { recurse: true, consistent }, context)
      return printOne(agent, key, { consistent }, context)
    })
  },
}

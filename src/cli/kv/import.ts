/**
 * `hanse kv import`: writes the entries of an export into the key/value store.
 */

import { errorMessageOf, escapeLine } from '#base'
import { bytes, list, parseGoJson, string, struct, uint64 } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { readArgumentText } from '../input.ts'
import { kvPath, normalizeKvKey } from './entries.ts'

const Exported = struct('entry', { key: string, flags: uint64, value: bytes })
const Entries = list(Exported)

/** Parses exported KV entries. @throws REQUEST_FAILED if the text is not in the format of `kv export` */
function parse(text: string): readonly ReturnType<typeof Exported.of>[] {
  try {
    return Entries.fromJson(parseGoJson(text, Number.POSITIVE_INFINITY), '', { unknownKeys: 'skip' }) ?? []
  } catch (error) {
    const hint = 'expected a list in the format of `hanse kv export`: [{"key": …, "flags": 0, "value": base64}]'
    throw cliError('REQUEST_FAILED', { doing: 'Cannot unmarshal data', reason: errorMessageOf(error), hint }, error)
  }
}

function below(prefix: string, key: string): string {
  const path = normalizeKvKey(key)
  return prefix === '' || prefix.endsWith('/') ? `${prefix}${path}` : `${prefix}/${path}`
}

export const command: Command = {
  name: 'kv import',
  usage: 'DATA',
  help: 'Imports entries exported by `hanse kv export`. DATA is the JSON itself, @FILE to read a file, or - to read standard input.',
  args: [1, 1],
  flags: {
    ...API_FLAGS,
    prefix: { kind: 'string', value: 'prefix', help: 'Prefix to add to every imported key' },
  },
  async run(context) {
    const { flags, args, print } = context
    const entries = parse(await readArgumentText(args[0] ?? '', context))
    const prefix = normalizeKvKey(flags.string('prefix') ?? '')
    return withAgentApi(context, async (agent) => {
      for (const { key: exported, flags: bits, value } of entries) {
        const key = below(prefix, exported)
        await agent.send(`Error! Failed writing data for key ${key}`, 'PUT', kvPath(key), {
          query: { flags: String(bits) },
          body: value ?? Buffer.alloc(0),
        })
        print(`Imported: ${escapeLine(key)}`)
      }
      return 0
    })
  },
}

/**
 * `hanse kv put`: writes an entry, optionally with check-and-set (-cas) or a lock operation (-acquire, -release).
 */
import type { QueryParams } from '#client'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS, RELEASE_FLAG } from '../api-flags.ts'
import type { Command, CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { readArgumentBytes } from '../input.ts'
import { conditionalWriteSucceeded, kvPath } from './entries.ts'

const ERROR_PREFIX = 'Error! Failed writing data'
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/
const MAX_UINT64 = 2n ** 64n

/** Reads the value to store. @throws ARGUMENTS if -base64 is set and the value is not valid base64 */
async function readValue(context: CommandContext): Promise<Buffer> {
  const [key = '', word] = context.args
  if (word === undefined) return Buffer.alloc(0)
  const bytes = await readArgumentBytes(word, context)
  if (!context.flags.bool('base64')) return bytes
  const text = bytes.toString('latin1').replace(/\s/g, '')
  if (!BASE64.test(text))
    throw cliError('ARGUMENTS', { message: `Cannot write "${key}": the value is not valid base64` })
  return Buffer.from(text, 'base64')
}

/** The query parameters of a conditional write, and the messages for success and failure. */
interface Condition {
  readonly query: QueryParams
  readonly done: string
  readonly refused: string
}

/**
 * Builds the write condition from -cas, -acquire or -release.
 * @throws ARGUMENTS if flags conflict or a required flag is missing
 */
function conditionOf(flags: Flags, key: string): Condition {
  const given = ['cas', 'acquire', 'release'].filter((name) => flags.bool(name))
  if (given.length > 1) {
    throw cliError('ARGUMENTS', {
      message: `Cannot write "${key}": specify only one of ${given.map((name) => `-${name}`).join(', ')}`,
    })
  }
  const session = flags.string('session') ?? ''
  if ((flags.bool('acquire') || flags.bool('release')) && session === '') {
    throw cliError('ARGUMENTS', { message: `Cannot write "${key}": -${given[0]} requires -session=<ID>` })
  }
  const done = `Success! Data written to: ${key}`
  switch (given[0]) {
    case 'cas': {
      const query = { cas: flags.number('modify-index') ?? 0 }
      return { query, done, refused: `Error! Did not write to ${key}: CAS failed` }
    }
    case 'acquire':
      return {
        query: { acquire: session },
        done: `Success! Lock acquired on: ${key}`,
        refused: 'Error! Did not acquire lock',
      }
    case 'release':
      return {
        query: { release: session },
        done: `Success! Lock released on: ${key}`,
        refused: 'Error! Did not release lock',
      }
    default:
      return { query: {}, done, refused: `Error! Did not write to ${key}` }
  }
}

/** Parses -flags, the unsigned 64-bit integer stored with the value. @throws FLAG_VALUE */
function flagsOf(flags: Flags): string | undefined {
  const text = flags.string('flags')
  if (text === undefined) return undefined
  if (/^\d{1,20}$/.test(text) && BigInt(text) < MAX_UINT64) return text
  throw cliError('FLAG_VALUE', { flag: 'flags', value: text, wanted: 'an unsigned 64-bit integer' })
}

export const command: Command = {
  name: 'kv put',
  usage: 'KEY [DATA]',
  help: 'Sets the value of a key. DATA is the value itself, @FILE to read a file, or - to read standard input.',
  args: [1, 2],
  flags: {
    ...API_FLAGS,
    acquire: { kind: 'bool', help: 'Acquire the key’s lock for -session, creating the key if necessary' },
    base64: { kind: 'bool', help: 'Decode DATA from base64' },
    cas: {
      kind: 'bool',
      help: 'Check-and-set: write only if the entry’s index still equals -modify-index; 0 means that the key must not exist',
    },
    flags: { kind: 'string', value: 'number', help: 'Unsigned 64-bit integer to store with the value (default: 0)' },
    'modify-index': { kind: 'number', value: 'index', help: 'Expected index for -cas' },
    release: { kind: 'bool', help: 'Release the key’s lock, which -session must hold' },
    'release-name': RELEASE_FLAG,
    session: { kind: 'string', value: 'ID', help: 'Session ID for -acquire and -release' },
  },
  async run(context) {
    const { flags, args, print, warn } = context
    const key = args[0] ?? ''
    const reason = key === '' ? 'the key is empty' : `Invalid key. Key must not begin with a '/': ${key}`
    if (key === '' || key.startsWith('/')) throw cliError('REQUEST_FAILED', { doing: ERROR_PREFIX, reason, hint: '' })
    const condition = conditionOf(flags, key)
    const query = { ...condition.query, flags: flagsOf(flags) }
    const body = await readValue(context)
    return withAgentApi(context, async (agent) => {
      const met = conditionalWriteSucceeded(await agent.send(ERROR_PREFIX, 'PUT', kvPath(key), { query, body }))
      if (met) print(condition.done)
      else warn(condition.refused)
      return met ? 0 : 1
    })
  },
}

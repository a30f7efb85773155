/**
 * `hanse login`: exchanges a bearer token from an identity provider for an ACL token, and writes the ACL token to a
 * file.
 */
import { errorMessageOf, replaceFile } from '#base'
import { ACL_LOGIN_RESOURCE } from '#client'
import { withAgentApi } from './agent-api.ts'
import { API_FLAGS } from './api-flags.ts'
import type { Command, Flags } from './command.ts'
import { cliError } from './errors.ts'
import { readArgumentText } from './input.ts'

function required(flags: Flags, name: string): string {
  const value = flags.string(name)
  if (value === undefined) throw cliError('ARGUMENTS', { message: `Missing required '-${name}' flag` })
  return value
}

/** Writes the file atomically. @throws FILE_UNWRITABLE */
function writeSecret(path: string, secret: string): void {
  try {
    replaceFile(path, secret)
  } catch (error) {
    throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

export const command: Command = {
  name: 'login',
  flags: {
    ...API_FLAGS,
    method: { kind: 'string', value: 'name', help: 'Auth method (required)' },
    'bearer-token-file': {
      kind: 'string',
      value: 'file',
      help: 'File containing the bearer token from the identity provider (required)',
    },
    'token-sink-file': {
      kind: 'string',
      value: 'file',
      help: 'File to write the ACL token to, with mode 0600 (required)',
    },
    meta: {
      kind: 'list',
      value: 'key=value',
      help: 'Metadata to include in the token’s description; repeatable',
    },
  },
  withContext: 'no-login',
  async run(context) {
    const { flags } = context
    const AuthMethod = required(flags, 'method')
    const sink = required(flags, 'token-sink-file')
    const bearer = await readArgumentText(`@${required(flags, 'bearer-token-file')}`, context)
    const Meta = Object.fromEntries(flags.pairs('meta'))
    const body = { AuthMethod, BearerToken: bearer.trim(), Meta }
    return withAgentApi(context, async (agent) => {
      const { SecretID } = await agent.write('Error logging in', 'POST', ACL_LOGIN_RESOURCE, body)
      writeSecret(sink, SecretID)
      return 0
    })
  },
}

/**
 * `hanse login`: exchanges a bearer token from an identity provider, or a login in the browser, for an ACL token, and
 * writes the ACL token to a file.
 */
import { errorMessageOf, replaceFile } from '#base'
import { ACL_LOGIN_RESOURCE } from '#client'
import { withAgentApi } from './agent-api.ts'
import { API_FLAGS } from './api-flags.ts'
import type { Command, Flags } from './command.ts'
import { cliError } from './errors.ts'
import { readArgumentText } from './input.ts'

const CALLBACK_ADDRESS = 'localhost:8550'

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
    type: {
      kind: 'string',
      value: 'type',
      help: 'Type of the auth method. With oidc, you log in through your browser',
    },
    'oidc-callback-listen-addr': {
      kind: 'string',
      value: 'host:port',
      help: `Address that receives the browser after an oidc login (default: ${CALLBACK_ADDRESS})`,
    },
    'bearer-token-file': {
      kind: 'string',
      value: 'file',
      help: 'File containing the bearer token from the identity provider (required, except with -type=oidc)',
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
    const Meta = Object.fromEntries(flags.pairs('meta'))
    if (flags.choice('type', ['jwt', 'kubernetes', 'oidc']) === 'oidc') {
      if (flags.has('bearer-token-file')) {
        throw cliError('ARGUMENTS', { message: "Cannot use '-bearer-token-file' with '-type=oidc'" })
      }
      const { logInWithBrowser } = await import('./login-oidc.ts')
      const address = flags.string('oidc-callback-listen-addr') ?? CALLBACK_ADDRESS
      return withAgentApi(context, async (agent) => {
        await logInWithBrowser(context, agent, { AuthMethod, Meta, address }, (secret) => writeSecret(sink, secret))
        return 0
      })
    }
    const bearer = await readArgumentText(`@${required(flags, 'bearer-token-file')}`, context)
    const body = { AuthMethod, BearerToken: bearer.trim(), Meta }
    return withAgentApi(context, async (agent) => {
      const { SecretID } = await agent.write('Error logging in', 'POST', ACL_LOGIN_RESOURCE, body)
      writeSecret(sink, SecretID)
      return 0
    })
  },
}

/**
 * `hanse federation exposed`: lists the possibly compromised tokens and auth methods that remain valid after
 * `federation rotate -compromised`. The operator chooses whether to delete or keep them.
 */

import type { ApiResource } from '#client'
import { CompromisedCredentials, encodeGoJson } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { confirm } from '../confirm.ts'

const EXPOSED: ApiResource<CompromisedCredentials> = { path: '/v1/federation/exposed', kind: CompromisedCredentials }

function exposedText({ Datacenter, Tokens, AuthMethods }: CompromisedCredentials): string {
  const rows = [
    ...(Tokens ?? []).map(({ AccessorID, Local, Description }) => [
      Local ? 'local token' : 'global token',
      AccessorID,
      Description,
    ]),
    ...(AuthMethods ?? []).map((name) => ['auth method', name, '']),
  ]
  if (rows.length === 0) return `No token or auth method in "${Datacenter}" is exposed.`
  return formatColumns([['Kind', 'ID', 'Description'], ...rows])
}

export const command: Command = {
  name: 'federation exposed',
  help: `Lists a datacenter's exposed (possibly compromised) tokens and auth methods. These existed before you ran
\`hanse federation rotate -compromised\`, and the rotation did not revoke them. An attacker may have read or created them.
To see global tokens, run this command in the primary datacenter.

To clear a token from the list, delete the token. To clear an auth method, either delete it or update both the method and
its binding rules.
\`hanse federation status\` reports a problem until the list is empty.`,
  flags: {
    ...API_FLAGS,
    'delete-tokens': { kind: 'bool', help: 'Delete all listed tokens' },
    'delete-auth-methods': {
      kind: 'bool',
      help: 'Delete all listed auth methods, with their binding rules and the tokens that they have issued',
    },
    keep: {
      kind: 'bool',
      help: 'Accept the listed tokens and auth methods that you do not delete, and stop reporting them as possibly compromised',
    },
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation' },
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  run(context) {
    const { flags, print } = context
    const isJson = flags.choice('format', ['pretty', 'json']) === 'json'
    const decision = {
      DeleteTokens: flags.bool('delete-tokens'),
      DeleteAuthMethods: flags.bool('delete-auth-methods'),
      Keep: flags.bool('keep'),
    }
    return withAgentApi(context, async (agent) => {
      let exposed = await agent.get('Error listing exposed tokens', EXPOSED)
      if (Object.values(decision).includes(true)) {
        if (!isJson) print(`${exposedText(exposed)}\n`)
        if (!(await confirm(context, 'Continue?'))) return 1
        exposed = await agent.write('Error updating exposed tokens', 'PUT', EXPOSED, decision)
      }
      print(isJson ? encodeGoJson(CompromisedCredentials.toJson(exposed), { indent: '    ' }) : exposedText(exposed))
      return 0
    })
  },
}

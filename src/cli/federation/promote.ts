/**
 * `hanse federation promote`: promotes a secondary datacenter to primary, either in a planned switchover or as a
 * failover after the primary is lost.
 */

import { joinLines } from '#base'
import { PromoteDatacenterReply } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { confirm } from '../confirm.ts'
import { cliError } from '../errors.ts'
import { PROMOTE_FAILED, PROMOTE_TIMEOUT_MS, promoteWithKeyFile, sendSignedRequest } from './signed-promotion.ts'

function outcomeText(
  { Primary, Epoch, From, Following, Pending, Warning, KeepsMeshRoot }: PromoteDatacenterReply,
  isLost: boolean,
): string {
  const lines = [
    From === ''
      ? `Datacenter "${Primary}" is already the primary (epoch ${Epoch}).`
      : `Datacenter "${Primary}" is now the primary, in place of "${From}" (epoch ${Epoch}).`,
    ...(Following?.length ? [`Following it: ${Following.join(', ')}`] : []),
    ...(Pending ?? []).map(({ Datacenter, Reason }) => `Not following yet: ${Datacenter}: ${Reason}`),
    ...(Warning ? Warning.split('\n').map((line) => `WARNING: ${line}`) : []),
  ]
  if (From === '') return joinLines(lines)
  lines.push(
    KeepsMeshRoot
      ? 'The mesh root stays in Vault. If the old primary issued the server certificates, the new primary replaces that CA. To see the progress, run: hanse federation members'
      : 'The new primary is replacing the CA keys that remain in the old primary. To see the progress, run: hanse federation members',
    `Auth methods are not replicated. If "${From}" has auth methods that issue global tokens, recreate them in "${Primary}".`,
  )
  if (isLost) lines.push(`If "${From}" will not return, run: hanse federation evict ${From}`)
  return joinLines(lines)
}

export const command: Command = {
  name: 'federation promote',
  usage: 'DATACENTER',
  help: `The current primary briefly stops accepting global writes, waits until DATACENTER has replicated everything, and becomes a
secondary. All datacenters then replicate from the new primary, with no restart or configuration change. Calls between
services continue. If the command is interrupted, run it again.

With -primary-lost, the promotion proceeds without the old primary, which is fenced if it comes back. With this flag, the
command fails if the old primary still responds, or if DATACENTER lags behind another secondary. Changes that the lost primary
had not replicated are dropped.

An outbound-only datacenter cannot be promoted. If the federation has one, DATACENTER's mesh gateways must accept tunnels;
with -primary-lost, the command only warns if they do not.

If the mesh root is in Vault, DATACENTER needs the settings for the same mount, and the root does not change.

The command works in any datacenter. With ACLs enabled, it needs a global token with acl:write and operator:write. With
-key-file, it needs no token, and must be sent to DATACENTER. Use that form for a datacenter that joined by invitation.`,
  args: [1, 1],
  flagsAnywhere: true,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    'key-file': {
      kind: 'string',
      value: 'file',
      help: 'With -primary-lost, sign with the promotion key or global token in this file, which is not sent',
    },
    'new-token-file': {
      kind: 'string',
      value: 'file',
      help: 'With -key-file, create a global management token in the new primary, and write it to this file',
    },
    'signed-request': {
      kind: 'string',
      value: 'json',
      help: 'Pass a signed request to the server and print its response',
    },
    'primary-lost': {
      kind: 'bool',
      help: 'Fail over without the current primary; allowed only if that primary is unreachable or outdated',
    },
    force: {
      kind: 'bool',
      help: 'With -primary-lost, promote even if the datacenter’s replication lags behind, if another secondary can still reach the primary, or if your token has an expiration time. In any promotion, let the datacenter replace a mesh root that is in Vault',
    },
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation in a terminal' },
  },
  async run(context) {
    const [Candidate = ''] = context.args
    const body = { Candidate, PrimaryLost: context.flags.bool('primary-lost'), Force: context.flags.bool('force') }
    const { flags } = context
    if (flags.has('signed-request')) {
      context.print(await sendSignedRequest(context, flags.string('signed-request') ?? ''))
      return 0
    }
    const hasKey = flags.has('key-file')
    if (hasKey && !body.PrimaryLost) throw cliError('ARGUMENTS', { message: '-key-file needs -primary-lost' })
    if (flags.has('new-token-file') && !hasKey)
      throw cliError('ARGUMENTS', { message: '-new-token-file needs -key-file' })
    if (!(await confirm(context, `Make "${Candidate}" the primary datacenter?`))) return 1
    if (hasKey) {
      context.print(outcomeText(await promoteWithKeyFile(context, Candidate), true))
      const path = flags.string('new-token-file')
      if (path) context.print(`A new global management token is in ${path}.`)
      return 0
    }
    return withAgentApi(context, async (agent) => {
      const options = { body, timeoutMs: PROMOTE_TIMEOUT_MS }
      const response = await agent.send(PROMOTE_FAILED, 'PUT', '/v1/federation/promote', options)
      const reply = PromoteDatacenterReply.fromJson(JSON.parse(response.body.toString()), '', { unknownKeys: 'skip' })
      context.print(outcomeText(reply, body.PrimaryLost))
      if (reply.Pending?.length && !body.PrimaryLost && context.cluster?.currentAccess === 'administrator')
        context.warn(
          `WARNING: keep "${reply.From}" running until all datacenters follow. Your role's token has signed the promotion, and the others do not know it.`,
        )
      return 0
    })
  },
}

/**
 * `hanse federation promote`: promotes a secondary datacenter to primary, either in a planned switchover or as a
 * failover after the primary is lost.
 */
import { PromoteDatacenterReply } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { confirm } from '../confirm.ts'

/** Timeout of the promote request. It is long because the server waits for other datacenters at several steps. */
const PROMOTE_TIMEOUT_MS = 60_000

function outcomeText({ Primary, Epoch, From, Following, Pending }: PromoteDatacenterReply, isLost: boolean): string {
  const lines = [
    From === ''
      ? `Datacenter "${Primary}" is already the primary (epoch ${Epoch}).`
      : `Datacenter "${Primary}" is now the primary, in place of "${From}" (epoch ${Epoch}).`,
    ...(Following?.length ? [`Following it: ${Following.join(', ')}`] : []),
    ...(Pending ?? []).map(({ Datacenter, Reason }) => `Not following yet: ${Datacenter}: ${Reason}`),
  ]
  if (From === '') return lines.join('\n')
  lines.push(
    'The new primary is replacing the CA keys that remain in the old primary. To see the progress, run: hanse federation members',
    `Auth methods are not replicated. If "${From}" has auth methods that issue global tokens, recreate them in "${Primary}".`,
  )
  if (isLost) lines.push(`If "${From}" will not return, run: hanse federation evict ${From}`)
  return lines.join('\n')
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

The command works in any datacenter. With ACLs enabled, it needs a global token with acl:write and operator:write.`,
  args: [1, 1],
  flagsAnywhere: true,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    'primary-lost': {
      kind: 'bool',
      help: 'Fail over without the current primary; allowed only if that primary is unreachable',
    },
    force: {
      kind: 'bool',
      help: 'With -primary-lost, promote even if the datacenter’s replication lags behind, if another secondary can still reach the primary, or if your token has an expiration time',
    },
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation in a terminal' },
  },
  async run(context) {
    const [Candidate = ''] = context.args
    const body = { Candidate, PrimaryLost: context.flags.bool('primary-lost'), Force: context.flags.bool('force') }
    if (!(await confirm(context, `Make "${Candidate}" the primary datacenter?`))) return 1
    return withAgentApi(context, async (agent) => {
      const options = { body, timeoutMs: PROMOTE_TIMEOUT_MS }
      const response = await agent.send('Error promoting the datacenter', 'PUT', '/v1/federation/promote', options)
      const reply = PromoteDatacenterReply.fromJson(JSON.parse(response.body.toString()), '', { unknownKeys: 'skip' })
      context.print(outcomeText(reply, body.PrimaryLost))
      return 0
    })
  },
}

/**
 * `hanse federation follow-primary`: confirms that a secondary should start replicating from its primary. Confirmation
 * is needed if the primary was rebuilt, or if the secondary already had data when it joined the federation.
 */

import { HOUR_MS, systemClock } from '#base'
import { MergeApproval, MergePlan } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS, readTextFile } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { confirm } from '../confirm.ts'
import { cliError } from '../errors.ts'
import { readArgumentText } from '../input.ts'

/**
 * The timeout is long because -keep copies each of the secondary's objects to the primary in a separate write, possibly
 * over a slow WAN link.
 */
const TIMEOUT_MS = HOUR_MS
const PLAN = { path: '/v1/internal/federation-primary', kind: MergePlan } as const
const DOING = 'Error following primary'
const DISCARD_QUESTION =
  "Without -keep, this datacenter's intentions, config entries and global ACLs are replaced by the primary's. Continue?"

export const command: Command = {
  name: 'federation follow-primary',
  usage: 'CLUSTER-ID',
  help: `If the primary datacenter is replaced by another cluster or loses its state, a secondary keeps its data and stops
replicating, because the primary may have lost data. You then have two options:

- To continue with the old data, restore the primary from a snapshot. No further step is needed.
- To continue with the new primary, run this command in the secondary with the cluster ID shown by \`hanse federation status\`.

This command replaces the secondary's policies, roles, global tokens, config entries and certificates with the new primary's, and
deletes objects that the primary lacks. Local tokens are kept, with one exception: if a deleted policy restricted a local token,
the token is deleted too, because it would gain access without that policy. The server first saves a snapshot as replaced.snap in
its data directory.

A standalone datacenter or former primary that becomes a secondary also waits for this command before replicating. With -keep, the
objects created in this datacenter are first written to the primary: config entries, intentions, policies, roles and tokens. The
migrated policies, roles and tokens grant permissions only in this datacenter. This datacenter's management tokens are not migrated,
so use the primary's management tokens afterwards.

With ACLs enabled, use a token with operator:write that this datacenter can resolve locally. Tokens known only to the primary are
not accepted until this command has run. Alternatively, use the recovery token of the server that you call. That server stores the
token in its data directory, in the file recovery.token.

With -keep, you also need a token with write access in the primary. Pass it with -primary-token-file. The same applies if an
earlier run with -keep already wrote objects to the primary.

In a datacenter that joined by invitation, add -invited, and run the command on a machine that you trust. It prints the config
entries and signs them with the primary's token, which it does not send. The datacenter's global tokens become local tokens.`,
  args: [0, 1],
  flags: {
    ...HTTP_CLIENT_FLAGS,
    keep: {
      kind: 'bool',
      help: 'Before replication starts, copy locally created objects to the primary, unless the primary already has them',
    },
    'primary-token-file': {
      kind: 'string',
      value: 'file',
      help: 'File containing a management token of the primary (default: the token used for this datacenter)',
    },
    invited: {
      kind: 'bool',
      help: 'Only sign with the primary’s token, even if the server claims that it was not invited',
    },
    'dry-run': { kind: 'bool', help: 'Print the config entries that -keep would merge, and change nothing' },
    format: { kind: 'string', value: 'pretty or json', help: 'Output format of -dry-run (default: pretty)' },
    plan: {
      kind: 'string',
      value: 'digest',
      help: 'With -invited: sign only the plan with this digest, which -dry-run prints',
    },
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation at a terminal' },
    'approval-file': {
      kind: 'string',
      value: 'file',
      help: 'Signatures from `hanse k8s federate`, in place of -primary-token-file; - reads standard input',
    },
  },
  run(context) {
    const { flags, print } = context
    const [cluster] = context.args
    if (flags.bool('dry-run')) return withAgentApi(context, (agent) => printPlan(context, agent))
    if (cluster === undefined) throw cliError('ARGUMENTS', { message: 'CLUSTER-ID is required' })
    const query = { cluster, ...(flags.bool('keep') ? { keep: true } : {}) }
    return withAgentApi(context, async (agent) => {
      if (!flags.bool('keep') && !(await confirm(context, DISCARD_QUESTION))) return 1
      const body = await authorization(context, agent, cluster)
      if (body === undefined) return 1
      await agent.send(DOING, 'PUT', PLAN.path, { query, body, timeoutMs: TIMEOUT_MS })
      print(`Now replicating from the primary with cluster ID "${cluster}".`)
      return 0
    })
  },
}

async function printPlan({ flags, print }: CommandContext, agent: AgentApi): Promise<number> {
  const isJson = flags.choice('format', ['pretty', 'json']) === 'json'
  const plan = await agent.get(DOING, PLAN)
  const { describeMergePlan } = await import('#acl')
  print(isJson ? JSON.stringify(MergePlan.toJson(plan)) : describeMergePlan(plan))
  return 0
}

/** Returns the request body with which the datacenter can write to the primary; undefined if the operator declines. */
async function authorization(context: CommandContext, agent: AgentApi, ClusterID: string): Promise<object | undefined> {
  const { flags, print } = context
  const [tokenFile, signed] = [flags.string('primary-token-file'), flags.string('approval-file')]
  if (signed) return { Approval: JSON.parse(await readArgumentText(signed === '-' ? signed : `@${signed}`, context)) }
  if (tokenFile === undefined) return {}
  const signsOnly = flags.bool('invited') || flags.has('plan')
  const token = readTextFile(tokenFile).trim()
  const plan = await agent.get(DOING, PLAN)
  if (!plan.Invited && !signsOnly) return { PrimaryToken: token }
  if (!flags.bool('keep') || plan.ClusterID !== ClusterID) return {}
  const { approveMerge, describeMergePlan, mergePlanDigest } = await import('#acl')
  print(describeMergePlan(plan))
  if (flags.has('plan') && flags.string('plan') !== mergePlanDigest(plan))
    throw cliError('ARGUMENTS', { message: 'The data differs from the plan that -plan names. Review it again' })
  if (!(await confirm(context, 'Merge this data into the primary?'))) return undefined
  return { Approval: MergeApproval.toJson(approveMerge(token, plan, systemClock.wallMs())) }
}

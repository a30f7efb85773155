/**
 * `hanse federation follow-primary`: confirms that a secondary should start replicating from its primary. Confirmation
 * is needed if the primary was rebuilt, or if the secondary already had data when it joined the federation.
 */
import { HOUR_MS } from '#base'
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS, readTextFile } from '../api-flags.ts'
import type { Command } from '../command.ts'

/**
 * The timeout is long because -keep copies each of the secondary's objects to the primary in a separate write, possibly
 * over a slow WAN link.
 */
const TIMEOUT_MS = HOUR_MS

export const command: Command = {
  name: 'federation follow-primary',
  usage: 'CLUSTER-ID',
  help: `If the primary datacenter is replaced by another cluster or loses its state, a secondary keeps its data and stops
replicating, because the primary may have lost data. You then have two options:

- To continue with the old data, restore the primary from a snapshot. No further step is needed.
- To continue with the new primary, run this command in the secondary with the cluster ID shown by \`hanse federation status\`.

This command replaces the secondary's policies, roles, global tokens, config entries and certificates with the new primary's, and
deletes objects that the primary lacks. Local tokens are kept, with one exception: if a deleted policy restricted a local token,
the token is deleted too, because it would gain access without that policy.

A standalone datacenter or former primary that becomes a secondary also waits for this command before replicating. With -keep, the
objects created in this datacenter are first written to the primary: config entries, intentions, policies, roles and tokens. The
migrated policies, roles and tokens grant permissions only in this datacenter. This datacenter's management tokens are not migrated,
so use the primary's management tokens afterwards.

With ACLs enabled, use a token with operator:write that this datacenter can resolve locally. Tokens known only to the primary are
not accepted until this command has run. Alternatively, use the recovery token of the server that you call. That server stores the
token in its data directory, in the file recovery.token.

With -keep, you also need a token with write access in the primary. Pass it with -primary-token-file. The same applies if an
earlier run with -keep already wrote objects to the primary.`,
  args: [1, 1],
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
  },
  run(context) {
    const [cluster = ''] = context.args
    const query = { cluster, ...(context.flags.bool('keep') ? { keep: true } : {}) }
    const file = context.flags.string('primary-token-file')
    const body = file === undefined ? {} : { body: { PrimaryToken: readTextFile(file).trim() } }
    return withAgentApi(context, async (agent) => {
      await agent.send('Error following primary', 'PUT', '/v1/internal/federation-primary', {
        query,
        ...body,
        timeoutMs: TIMEOUT_MS,
      })
      context.print(`Now replicating from the primary with cluster ID "${cluster}".`)
      return 0
    })
  },
}

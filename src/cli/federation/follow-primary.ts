/**
 * `hanse federation follow-primary`: decides that a secondary copies a primary that was set up anew, or that it
 * has joined with data of its own.
 */
import { withAgent } from '../agent-api.ts'
import { CLIENT_FLAGS, readTextFile } from '../api-flags.ts'
import type { Command } from '../command.ts'

/** With -keep, each object is written in the primary by itself, over whatever distance. */
const TIMEOUT_MS = 3_600_000

export const command: Command = {
  name: 'federation follow-primary',
  usage: 'CLUSTER-ID',
  help: `A secondary whose primary is another cluster than before, or has begun anew, keeps what it has and copies nothing more: the
primary may have lost its data. To go on with the old data, restore the primary from its snapshot: that is all. To go on with the
new primary, run this in the secondary, with the ID that \`hanse federation status\` shows: policies, roles, global tokens,
config entries and certificates are replaced by those of the new primary, and what it does not have is deleted here. Tokens of
this datacenter alone stay, except those that would be allowed more then, because what denied them something is gone.

A datacenter that has run by itself, or was the primary, and becomes a secondary waits for the same decision. With -keep, what
it has made goes to the primary before: config entries with intentions, and policies, roles and tokens, whose rights stay
those of this datacenter. Its management tokens do not: use those of the primary afterwards.

With access control, the token has to be one that this datacenter knows by itself, with operator:write: those that only the primary
knows do not count before the decision. Or give the recovery token of the server that is asked, which is in the file recovery.token of
its data directory. With -keep, and without it once that has written something, -primary-token-file names a token that may write in
the primary.`,
  args: [1, 1],
  flags: {
    ...CLIENT_FLAGS,
    keep: { kind: 'bool', help: 'Write in the primary, before, what was made here and is missing there' },
    'primary-token-file': {
      kind: 'string',
      value: 'file',
      help: 'File that holds a management token of the primary; default the token for this datacenter',
    },
  },
  run(context) {
    const [cluster = ''] = context.args
    const query = { cluster, ...(context.flags.bool('keep') ? { keep: true } : {}) }
    const file = context.flags.string('primary-token-file')
    const body = file === undefined ? {} : { body: { PrimaryToken: readTextFile(file).trim() } }
    return withAgent(context, async (agent) => {
      await agent.send('Error following primary', 'PUT', '/v1/internal/federation-primary', {
        query,
        ...body,
        timeoutMs: TIMEOUT_MS,
      })
      context.print(`The primary of cluster "${cluster}" is copied from now on.`)
      return 0
    })
  },
}

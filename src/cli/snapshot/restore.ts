/**
 * `hanse snapshot restore`: rolls a datacenter's data back to a snapshot file.
 *
 * The file is verified locally first, so that an invalid file is never uploaded. The server then verifies the file
 * again.
 */
import { createReadStream } from 'node:fs'
import { escapeLine, HOUR_MS } from '#base'
import { RESTORE_REPORT_HEADER, RestoreReport } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { verifyHanseOrConsulSnapshotFile } from './file.ts'
import { importLines } from './import-report.ts'

/** Time for the server to verify, store and load the snapshot. The largest snapshots take minutes. */
const TIMEOUT_MS = HOUR_MS
const ERROR_PREFIX = 'Error restoring snapshot'

const TRUST_TEXTS: Readonly<Record<string, string>> = {
  live: 'The live membership, CAs and credentials stay in effect.',
  unrelated: "This datacenter's store is new or unrelated to the snapshot, so the snapshot replaces everything.",
  newer: "The snapshot's membership, CAs and credentials are newer than the live ones, and replace them.",
  rollback:
    "The snapshot's membership, CAs and credentials replace the live ones. Afterwards, run: hanse federation status",
}

export const command: Command = {
  name: 'snapshot restore',
  usage: 'FILE',
  help: [
    "Rolls a datacenter's data back to a snapshot file. Membership, evictions, promotions, CAs and the credentials between",
    'datacenters keep their newer live values, which the command lists. In the store that the snapshot came from, deleted',
    'tokens stay deleted, newer privileged ones stay valid, and no token or login regains a permission. A new, empty',
    'datacenter gets everything from the snapshot. The restore is atomic: if the file is invalid, nothing changes. The',
    'snapshot must come from a datacenter with the same name. The server first saves the replaced state as replaced.snap',
    'in its data directory.',
    '',
    'A snapshot from Consul is imported: its data, ACLs and CA replace the live ones, and the command lists what it skipped.',
  ].join('\n'),
  args: [1, 1],
  flags: {
    ...API_FLAGS,
    'dry-run': { kind: 'bool', help: 'Show what the restore would change and keep, and change nothing' },
    'rollback-tokens': {
      kind: 'bool',
      help: 'Roll back tokens, auth methods and their permissions too. Deleted tokens are valid again',
    },
    'rollback-trust': {
      kind: 'bool',
      help: 'Roll back membership, CAs and credentials too. This can stop all calls between datacenters',
    },
    'drop-peerings': {
      kind: 'bool',
      help: 'Import a Consul snapshot although it has cluster peerings, which are lost',
    },
  },
  run(context) {
    return withAgentApi(context, async (agent) => {
      const [path = ''] = context.args
      await verifyHanseOrConsulSnapshotFile(path)
      const chosen = ['dry-run', 'rollback-tokens', 'rollback-trust', 'drop-peerings'].filter((flag) =>
        context.flags.bool(flag),
      )
      const query = Object.fromEntries(chosen.map((flag) => [flag, true]))
      const upload = { query, body: createReadStream(path), timeoutMs: TIMEOUT_MS }
      // Consul would ignore the parameters on its route, and carry out a dry run for real.
      const response = await (chosen.length === 0
        ? agent.send(ERROR_PREFIX, 'PUT', '/v1/snapshot', upload)
        : agent.send(`${ERROR_PREFIX} with -${chosen[0]}, which Consul lacks`, 'PUT', '/v1/snapshot/restore', upload))
      const header = String(response.headers[RESTORE_REPORT_HEADER.toLowerCase()] ?? '')
      const json = String(chosen.length === 0 ? Buffer.from(header, 'base64') : response.body)
      const report = RestoreReport.of(JSON.parse(json || '{}'))
      if (context.flags.bool('dry-run')) {
        const notes = [...trustLines(report, 'Would keep', 'Would discard'), ...importLines(report.Import, true)]
        const lines = [...notes, '', changeTable(report), '']
        context.print([...lines, 'Dry run: nothing has changed'].join('\n'))
        return 0
      }
      context.print('Restored snapshot')
      // Scripts compare the standard output.
      for (const line of [...trustLines(report, 'Kept', 'Discarded'), ...importLines(report.Import, false)])
        context.warn(line)
      if (report.SaveError)
        context.warn(`Warning: replaced.snap cannot undo this restore: ${escapeLine(report.SaveError)}`)
      return 0
    })
  },
}

function trustLines({ Trust, Kept, Discarded }: RestoreReport, kept: string, discarded: string): readonly string[] {
  const list = (verb: string, items: readonly string[] | null) =>
    items?.length
      ? [`${verb} these changes since the snapshot:`, ...items.map((item) => `  - ${escapeLine(item)}`)]
      : []
  const summary = TRUST_TEXTS[Trust]
  return summary === undefined ? [] : [summary, ...list(kept, Kept), ...list(discarded, Discarded)]
}

function changeTable({ Changes }: RestoreReport): string {
  if (!Changes?.length) return 'No record would change.'
  const rows = Changes.map(({ Table, Added, Changed, Removed }) => [Table, ...[Added, Changed, Removed].map(String)])
  return formatColumns([['Records', 'Added', 'Changed', 'Removed'], ...rows])
}

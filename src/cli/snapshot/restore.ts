/**
 * `hanse snapshot restore`: replaces all state of a datacenter with a snapshot file.
 *
 * The file is verified locally first, so that an invalid file is never uploaded. The server then verifies the file
 * again.
 */
import { createReadStream } from 'node:fs'
import { HOUR_MS } from '#base'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { verifyHanseOrConsulSnapshotFile } from './file.ts'

/** Time for the server to verify, store and load the snapshot. The largest snapshots take minutes. */
const TIMEOUT_MS = HOUR_MS

export const command: Command = {
  name: 'snapshot restore',
  usage: 'FILE',
  help: [
    'Replaces all state of a datacenter with a snapshot file. The restore is atomic: if the file is invalid, nothing',
    'changes. The snapshot must come from a datacenter with the same name.',
  ].join('\n'),
  args: [1, 1],
  flags: API_FLAGS,
  run(context) {
    return withAgentApi(context, async (agent) => {
      const [path = ''] = context.args
      await verifyHanseOrConsulSnapshotFile(path)
      const body = createReadStream(path)
      await agent.send('Error restoring snapshot', 'PUT', '/v1/snapshot', { body, timeoutMs: TIMEOUT_MS })
      context.print('Restored snapshot')
      return 0
    })
  },
}

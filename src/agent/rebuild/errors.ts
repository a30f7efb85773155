/**
 * The errors of rebuilding a server from a backup.
 */
import { errorTable } from '#base'

export const rebuildError = errorTable({
  REBUILD_NOT_EMPTY: {
    status: 400,
    message: ({ path }: { path: string }) => `Cannot rebuild the server: "${path}" already contains data`,
    hint: () => 'use `hanse snapshot restore` for a running datacenter, or move the data away',
  },
  REBUILD_REFUSED: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot rebuild the server: ${reason}`,
  },
})

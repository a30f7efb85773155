/**
 * Errors of watch definitions and watch handlers. Messages never include a handler's URL, which may contain secrets.
 */
import { errorTable } from '#base'

export const watchError = errorTable({
  WATCH_NO_TYPE: {
    status: 400,
    message: (_: Record<never, never>) => 'Watch type must be specified',
  },
  WATCH_TYPE_UNKNOWN: {
    status: 400,
    message: ({ type, known }: { type: string; known: readonly string[] }) =>
      `Unknown watch type "${type}"; supported types: ${known.join(', ')}`,
  },
  WATCH_PARAMETER_MISSING: {
    status: 400,
    message: ({ type, parameter }: { type: string; parameter: string }) =>
      `A watch of type "${type}" requires "${parameter}"`,
  },
  WATCH_HANDLER_FAILED: {
    status: 500,
    message: ({ reason }: { reason: string }) => `Error executing handler: ${reason}`,
  },
})

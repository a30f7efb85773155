/**
 * Errors that end a blocking query before its result changes.
 */
import { errorTable } from '#base'

export const cacheError = errorTable({
  OLDER_RESULT: {
    status: 503,
    message: (_: Record<never, never>) =>
      'No cluster leader: the server has lost its store, and its result is older than one that this agent has seen',
    hint: () => 'restore the connection to a server that has the store',
  },
  TOO_MANY_WAITERS: {
    status: 429,
    message: ({ limit }: { limit: number }) =>
      `Too many blocking queries: the limit of ${limit} is reached, and this client has the most queries open`,
    hint: () => 'Open fewer watches, close unused watches, or spread them across servers',
  },
  REQUEST_CANCELLED: {
    status: 500,
    message: ({ operation }: { operation: string }) => `Cannot finish ${operation}: the client cancelled the request`,
  },
})

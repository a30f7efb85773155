/**
 * Errors of the queries for observed traffic.
 */
import { errorTable } from '#base'

export const trafficError = errorTable({
  TRAFFIC_QUERY_INVALID: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Cannot query traffic: ${problem}`,
  },
  TOO_MANY_TRAFFIC_QUERIES: {
    status: 429,
    message: ({ limit }: { limit: number }) =>
      `Too many traffic queries: the queue limit of ${limit} is reached, and this client has the most queued queries`,
    hint: () => 'poll less often, or narrow the query with a shorter window or a filter',
  },
})

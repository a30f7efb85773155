/**
 * Errors from parsing and evaluating filter expressions.
 */
import { errorTable } from '#base'

export const filterError = errorTable({
  /**
   * Status 500 rather than 400, to match Consul. Code that needs another message prefix (`Filter for subset "v1" …`)
   * reads the bare message from the error's `facts.problem`.
   */
  FILTER_INVALID: {
    status: 500,
    message: (facts: { problem: string }) => `Failed to create boolean expression evaluator: ${facts.problem}`,
  },
  FILTER_TOO_COSTLY: {
    status: 400,
    message: ({ limit }: { limit: number }) =>
      `Cannot apply the filter: evaluating it on the selected records takes more than ${limit} steps`,
    hint: () => 'query fewer records (one service, one node), or use comparisons instead of regular expressions',
  },
})

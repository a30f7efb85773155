/**
 * Applies the parts of a configuration concurrently, so that one failure, such as a port in use, does not block the
 * others.
 */

/**
 * Waits until every part of a configuration has been applied or has failed.
 *
 * @throws the first failure
 */
export async function settleAllOrThrow(parts: readonly (Promise<void> | undefined)[]): Promise<void> {
  const failed = (await Promise.allSettled(parts)).find((result) => result.status === 'rejected')
  if (failed) throw failed.reason
}

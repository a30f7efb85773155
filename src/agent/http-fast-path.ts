/**
 * Decides whether the HTTP API uses its fast path, which depends on internals of node:http that any release of Node can
 * change.
 */
import type { Logger } from '#base'

/**
 * The Node versions on which the HTTP fast path is known to work. Add a version only after the tests of `src/api/` have
 * passed on it, among them the differential test in `http/fast-path.test.ts`.
 */
export const FAST_PATH_NODEJS_VERSIONS: readonly string[] = ['26.15.1']

/**
 * Whether the HTTP fast path is both enabled and tested on this Node version.
 * @param isEnabled - the value of `performance.http_fast_path`
 */
export function shouldUseHttpFastPath(isEnabled: boolean, log: Logger, node = process.versions.node): boolean {
  if (!isEnabled) {
    log.info('the HTTP fast path is disabled by performance.http_fast_path')
    return false
  }
  if (FAST_PATH_NODEJS_VERSIONS.includes(node)) return true
  log.info('the HTTP fast path is disabled because it is untested on this Node version', {
    node,
    tested: FAST_PATH_NODEJS_VERSIONS.join(','),
  })
  return false
}

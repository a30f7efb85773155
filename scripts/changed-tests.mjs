/**
 * Selects the tests that a change can reach, for `npm test -- --changed`.
 */
import { execFileSync } from 'node:child_process'
import { ANY_FILE, dependentsOf } from './import-graph.mjs'
import { root } from './processes.mjs'

/** Any other file, such as a chart template or the runner, can reach a test that does not name it. */
const IN_IMPORT_GRAPH = /^(?:src|test|bench)\/.*\.ts$|\.md$/

/** Lists the files that differ from a commit, including deleted and untracked ones. @throws if git fails */
export function changedFiles(commit) {
  const git = (...args) =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: 'pipe' }).split('\0').slice(0, -1)
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', '--end-of-options', commit, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ]
}

/** @param {string[]} tests @param {string[]} changed */
export function reachedTests(tests, changed) {
  if (changed.length === 0) return []
  return changed.every((file) => IN_IMPORT_GRAPH.test(file)) ? dependentsOf(tests, [...changed, ANY_FILE]) : tests
}

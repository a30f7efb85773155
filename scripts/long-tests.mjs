/**
 * Test files that `.ci/run` has no time for. `.ci/long` runs them, and so does a suite with `--all` or with the file's name.
 *
 * Each suite keeps the files that cover its main paths; these are the slow variations and failure scenarios.
 */

export const LONG_TESTS = [
  ...['changes', 'document', 'growth', 'mistakes', 'neighbours', 'protocols', 'variations'].map(
    (name) => `test/kube/${name}.test.ts`,
  ),
]

/**
 * Test files that are too slow for `.ci/run`. They run in `.ci/long`, with a suite's `--all` flag, or when named
 * explicitly.
 *
 * They cover slow variations and failure scenarios. The files that cover a suite's main paths always run.
 */

export const LONG_TESTS = [
  'test/netns/cluster-set.test.ts',
  ...[
    'changes',
    'document',
    'growth',
    'migration',
    'mistakes',
    'neighbours',
    'protocols',
    'traffic',
    'trust-guide',
    'two-secondaries',
    'variations',
  ].map((name) => `test/kube/${name}.test.ts`),
]

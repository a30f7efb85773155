/**
 * The only test files that are retried after a failure, once, each with the reason. A unit test may not be listed.
 * Remove a file when its cause is fixed.
 */

export const RETRIED_TESTS = {
  'test/compat/proxy-states.test.ts': 'It has failed once and passed on retry. The cause is unknown',
  'test/kube/unchanged.test.ts':
    'On an overloaded machine, finished Job pods once stayed registered. The cause is unknown',
  'test/netns/failures.test.ts':
    'On an overloaded machine, a GET failed just after a crash. A starved sidecar probably sent it on a dead connection',
}

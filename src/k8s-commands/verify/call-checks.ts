/**
 * Runs checks that consist of a call from the client pod.
 */
import { errorMessageOf } from '#base'
import { TestCall, type TestCallResult, TestCallResults, TestCalls } from '#client'
import { encodeGoJson } from '#codec'
import { CONTAINER } from './test-objects.ts'
import { failed, type Outcome, record, type StartedCluster, type TestRun } from './test-run.ts'

/** Allows for the last attempt of a call, and for a large transfer on a slow link. */
const EXEC_ALLOWANCE_MS = 90_000
const EXEC_ADVICE = {
  cause: 'you may not use pods/exec, the API server cannot reach the kubelet, or the pod has stopped',
  hint: 'check that "kubectl exec" works in this cluster, and run the command again',
}

export interface CallCheck {
  readonly what: string
  /** The called cluster, if it is another one. */
  readonly to?: StartedCluster
  readonly call: Partial<TestCall>
  judge(result: TestCallResult): Outcome | Promise<Outcome>
}

/** Makes calls from the client pod, without reporting them. */
export async function makeCalls(
  checks: readonly Pick<CallCheck, 'call'>[],
  { tools, client }: StartedCluster,
  run: TestRun,
) {
  const Calls = checks.map(({ call }) => TestCall.of({ Kind: 'request', Count: 1, RetryMs: run.retryMs, ...call }))
  const exec = ['exec', client.metadata.name, '--namespace', run.namespace, '--container', CONTAINER, '--']
  const command = ['hanse', 'k8s', 'verify-pod', `-calls=${encodeGoJson(TestCalls.toJson({ Calls }))}`]
  const timeoutMs = Math.max(...Calls.map(({ RetryMs, IdleMs }) => RetryMs + IdleMs)) + EXEC_ALLOWANCE_MS
  const output = await tools.kubectl([...exec, ...command], { timeoutMs })
  return TestCallResults.fromJson(JSON.parse(output), '', { unknownKeys: 'skip' }).Results
}

/** Makes the calls concurrently, in one process, and reports each check. @returns those that passed */
export async function runCallChecks(
  checks: readonly CallCheck[],
  from: StartedCluster,
  run: TestRun,
): Promise<readonly CallCheck[]> {
  if (checks.length === 0) return []
  let reason = 'it printed no result'
  const results = await makeCalls(checks, from, run).catch((error: unknown) => {
    reason = errorMessageOf(error)
    return []
  })
  const successful: CallCheck[] = []
  for (const [at, check] of checks.entries()) {
    const result = results[at]
    const outcome = result ? await check.judge(result) : failed(`the client pod made no call: ${reason}`, EXEC_ADVICE)
    if (record(run, check.to ? [from, check.to] : [from], check.what, outcome)) successful.push(check)
  }
  return successful
}

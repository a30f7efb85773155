/**
 * Shared steps of the tests of federation trust: a caller in dc1, a service in dc2, and checks of both clusters.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { deploy, endsOfCallsDuring } from './applications.ts'
import type { Clusters } from './clusters.ts'
import type { Installation } from './installation.ts'

const UPSTREAM = 'http://127.0.0.1:5000'
const ANSWER = 'api in dc2'
const CALL = `kubectl --context dc1 exec deployment/web --container main -- node -e "fetch('${UPSTREAM}', { signal: AbortSignal.timeout(5000) }).then(async (r) => console.log(await r.text())).catch(() => console.log('refused'))"`

/** Deploys `web` in dc1 and its upstream in dc2. */
export function deployApplications(clusters: Clusters): void {
  deploy(clusters, 'dc2', 'api')
  const annotations = {
    'consul.hashicorp.com/transparent-proxy': 'false',
    'consul.hashicorp.com/connect-service-upstreams': 'api:5000:dc2',
  }
  deploy(clusters, 'dc1', 'web', { annotations })
}

/** Applies a ServiceIntentions resource that lets `web` call a service. */
export function allowWeb(clusters: Clusters, context: string, name: string): void {
  const spec = { destination: { name }, sources: [{ name: 'web', action: 'allow' }] }
  const apiVersion = 'consul.hashicorp.com/v1alpha1'
  clusters.write('entry.json', { apiVersion, kind: 'ServiceIntentions', metadata: { name }, spec })
  clusters.sh(`kubectl --context ${context} apply --filename entry.json`)
}

/** Waits until the status, reason and message of a ServiceIntentions resource match. */
export async function untilSynced(clusters: Clusters, context: string, name: string, expected: RegExp): Promise<void> {
  const fields = ['status', 'reason', 'message'].map((field) => `{.status.conditions[0].${field}}`).join(' ')
  const read = `kubectl --context ${context} get serviceintentions ${name} --output jsonpath='${fields}'`
  await clusters.until(`${name} in ${context} matches ${expected}`, read, (text) => expected.test(text))
}

export const untilAnswered = (clusters: Clusters): Promise<string> =>
  clusters.until('the call is answered', CALL, (text) => text === `${ANSWER}\n`)

export const untilRefused = (clusters: Clusters): Promise<string> =>
  clusters.until('the call is refused', CALL, (text) => text === 'refused\n')

/** Asserts that no call from dc1 to dc2 fails while `work` runs. */
export async function withoutFailedCalls(clusters: Clusters, t: TestContext, work: () => unknown): Promise<void> {
  const ends = await endsOfCallsDuring(clusters, 'web', UPSTREAM, work)
  assert.deepEqual(Object.keys(ends), [ANSWER], JSON.stringify(ends))
  t.diagnostic(`${ends[ANSWER]} calls, none failed`)
}

/** Waits until `hanse k8s status` finds no problem in these clusters. It compares the Secrets with the servers. */
export async function untilHealthy(clusters: Clusters, ...installations: readonly Installation[]): Promise<void> {
  for (const { context } of installations) {
    await clusters.until(`${context} is healthy`, `hanse k8s status -context ${context}`)
  }
}

/** Replaces all pods of these releases, and the applications' pods. */
export async function restartEverything(clusters: Clusters, ...installations: readonly Installation[]): Promise<void> {
  // kubectl 1.34 can wait forever for a pod that its StatefulSet has already replaced (kubernetes/kubernetes#135562).
  const deletion = 'delete pods --grace-period 1 --wait=false'
  for (const each of installations) {
    clusters.sh(each.kubectl(`${deletion} --all`))
    clusters.sh(`kubectl --context ${each.context} ${deletion} --selector app`)
  }
  for (const { context } of installations) {
    const list = `kubectl --context ${context} get pods --all-namespaces --output 'jsonpath={..deletionTimestamp}'`
    await clusters.until(`the old pods of ${context} are gone`, list, (times) => times.trim() === '')
  }
}

/** Returns the names of the Secret keys whose values differ. It returns no values, so a failed assertion shows none. */
export const changedKeys = (
  before: ReadonlyMap<string, string>,
  after: ReadonlyMap<string, string>,
): readonly string[] => [...after].flatMap(([key, value]) => (before.get(key) === value ? [] : [key])).sort()

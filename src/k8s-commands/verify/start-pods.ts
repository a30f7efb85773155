/**
 * Starts the test pods of one cluster: the checks `admission` and `pods`.
 */
import { errorMessageOf, sleep } from '#base'
import { INJECTED_METADATA_KEYS, isPodReady, type MeshPod } from '#kubernetes'
import { readResourcePolicies } from '../admission/pod-dry-run.ts'
import { listObjects, listObjectsIfAllowed } from '../cluster/mesh-pods.ts'
import type { KubeEvent } from '../status/pod-status.ts'
import { adviseOnMissingSidecar, adviseOnRejection, explainUnreadyPod } from './advice.ts'
import { applyObjects, createNamespace } from './test-namespace.ts'
import { applicationObjects, networkPolicy, ROLE_LABEL, ROLES, testJob } from './test-objects.ts'
import {
  failed,
  type Outcome,
  passed,
  record,
  type StartedCluster,
  type TestCluster,
  type TestRun,
} from './test-run.ts'

const POLL_INTERVAL_MS = 1_000
/** A policy engine adds its objects a moment after the namespace, so every few polls look for them. */
const POLLS_PER_POLICY_READ = 4
const NAMESPACE_ADVICE = {
  cause: 'you lack a right, or a policy of the cluster rejects an object',
  hint: 'run the command as a cluster administrator; -test-namespace and -label set the name and labels that a policy may require',
}

/** Reads the pods until `isDone`, or until the time is over. */
async function pollPods(
  cluster: TestCluster,
  run: TestRun,
  timeoutMs: number,
  isDone: (pods: readonly MeshPod[]) => boolean,
): Promise<readonly MeshPod[]> {
  const endMs = run.clock.nowMs() + timeoutMs
  const scope = ['--namespace', run.namespace]
  for (let poll = 0; ; poll++) {
    if (
      poll % POLLS_PER_POLICY_READ === 0 &&
      (await listObjectsIfAllowed(cluster.tools, 'networkpolicies.networking.k8s.io', ...scope)).length > 0
    )
      await applyObjects([networkPolicy(cluster, run)], cluster, run)
    const all = (await listObjects<MeshPod>(cluster.tools, 'pods', ...scope)).filter(
      ({ metadata }) => !metadata.deletionTimestamp,
    )
    const pods = ROLES.flatMap((role) => {
      const own = all.filter(({ metadata }) => metadata.labels?.[ROLE_LABEL] === role)
      return own.find(isPodReady) ?? own[0] ?? []
    })
    if ((pods.length === ROLES.length && isDone(pods)) || run.clock.nowMs() >= endMs) return pods
    await sleep(run.clock, POLL_INTERVAL_MS, run.signal)
  }
}

/** Newest first. */
async function listWarnings({ tools }: TestCluster, { namespace }: TestRun): Promise<readonly KubeEvent[]> {
  const events = await listObjectsIfAllowed<KubeEvent>(
    tools,
    'events',
    '--namespace',
    namespace,
    '--field-selector',
    'type=Warning',
  )
  return events.toSorted((a, b) => (b.lastTimestamp ?? '').localeCompare(a.lastTimestamp ?? ''))
}

/** After an upgrade, an old controller would inject the pods with the old values. Later checks explain a stuck rollout. */
async function awaitControllers({ tools, settings }: TestCluster, { retryMs }: TestRun): Promise<void> {
  const rollout = ['rollout', 'status', `deployment/${settings.name}-controller`]
  await tools.kubectl(rollout, { timeoutMs: retryMs }).catch(() => {})
}

async function createJobs(cluster: TestCluster, run: TestRun): Promise<void> {
  const { tools, settings } = cluster
  // If all nodes are tainted, the pods can still run where the controller does.
  const controller = await tools.get<{ spec: { template: { spec: { tolerations?: object[] } } } }>([
    'deployment',
    `${settings.name}-controller`,
  ])
  const placement = {
    tolerations: controller?.spec.template.spec.tolerations ?? [],
    policies: await readResourcePolicies(run.namespace, tools),
  }
  await applyObjects(
    ROLES.map((role) => testJob(role, cluster, run, placement)),
    cluster,
    run,
  )
}

async function checkAdmission(cluster: TestCluster, run: TestRun): Promise<Outcome> {
  await awaitControllers(cluster, run)
  try {
    await createNamespace(cluster, run)
    await applyObjects(applicationObjects(cluster.site, run), cluster, run)
    await createJobs(cluster, run)
  } catch (error) {
    return failed(errorMessageOf(error), NAMESPACE_ADVICE)
  }
  const pods = await pollPods(cluster, run, run.retryMs, () => true)
  if (pods.length < ROLES.length) {
    const event = (await listWarnings(cluster, run)).find(({ reason }) => reason === 'FailedCreate')
    const text = event?.message ?? 'Kubernetes created no pod, and recorded no reason'
    return failed(text, await adviseOnRejection(text, cluster))
  }
  return pods.every(({ metadata }) => metadata.annotations?.[INJECTED_METADATA_KEYS.status])
    ? passed('the API server admitted two pods with sidecars')
    : failed('a pod was admitted without a sidecar', await adviseOnMissingSidecar(cluster))
}

/** Creates the namespace and its pods. @returns whether they were admitted */
export const admitPods = async (cluster: TestCluster, run: TestRun): Promise<boolean> =>
  record(run, [cluster], 'admission', await checkAdmission(cluster, run))

/** @returns undefined if a pod does not become ready */
export async function awaitPods(cluster: TestCluster, run: TestRun): Promise<StartedCluster | undefined> {
  const pods = await pollPods(cluster, run, run.startMs, (found) => found.every(isPodReady))
  const [client, server] = pods
  const unready = pods.find((pod) => !isPodReady(pod))
  if (unready) {
    record(run, [cluster], 'pods', await explainUnreadyPod(unready, await listWarnings(cluster, run), cluster))
    return undefined
  }
  if (!client || !server) throw new Error('a test pod was deleted')
  record(
    run,
    [cluster],
    'pods',
    passed(`ready on ${client.spec.nodeName === server.spec.nodeName ? 'one node' : 'two nodes'}`),
  )
  return { ...cluster, client, server }
}

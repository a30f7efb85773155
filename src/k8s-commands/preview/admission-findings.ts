/**
 * Submits one pod of each workload as a dry run, and tells the rejections that the sidecar causes from the others.
 * The installed webhook injects the pod, so the result also covers its version, and its order among other webhooks.
 */
import { errorMessageOf } from '#base'
import { type InjectionContext, inject, type MeshPod, wouldInjectIfNamespaceLabeled } from '#kubernetes'
import {
  describeRejection,
  exceedsWholeQuota,
  haveSameCause,
  isInjectorUnavailable,
  isQuotaFull,
  summarizeRejection,
} from '../admission/admission-rejections.ts'
import { areAllInjected, dryRunPod, withInjection } from '../admission/pod-dry-run.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { describeWorkload, hasSidecar } from './members.ts'

const MAX_WORKLOADS = 200
const BATCH_SIZE = 25
const CONCURRENT_DRY_RUNS = 3

const notChecked = (text: string, hint: string): Finding => ({ level: 'warning', what: 'not checked', text, hint })

/**
 * @param pods - the pods that would be in the mesh, as they are now
 * @param templates - preferred to running pods, which webhooks have already changed
 */
export async function checkPodAdmission(
  pods: readonly MeshPod[],
  templates: readonly MeshPod[],
  contextOf: (pod: MeshPod) => InjectionContext,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const byWorkload = (all: readonly MeshPod[]) => new Map(all.map((pod) => [describeWorkload(pod), pod]))
  const templateOf = byWorkload(templates)
  const candidates = [...byWorkload(pods)].flatMap(([what, present]) => {
    const { metadata, spec } = templateOf.get(what) ?? present
    const pod = { metadata: { ...metadata, ownerReferences: present.metadata.ownerReferences ?? [] }, spec }
    if (!wouldInjectIfNamespaceLabeled(pod, metadata.namespace ?? '', contextOf(pod))) return []
    return { what, pod, isRunning: present.status !== undefined }
  })
  const findings: Finding[] = []
  const check = (candidate: Candidate) => checkWorkload(candidate, contextOf(candidate.pod), tools)
  for (let at = 0; at < Math.min(candidates.length, MAX_WORKLOADS); at += BATCH_SIZE) {
    const batch = candidates.slice(at, at + BATCH_SIZE)
    const submitted = batch.map(({ pod }) => withInjection(pod, true))
    if (batch.length > CONCURRENT_DRY_RUNS && (await areAllInjected(submitted, tools))) continue
    while (batch.length > 0)
      findings.push(...(await Promise.all(batch.splice(0, CONCURRENT_DRY_RUNS).map(check))).flat())
  }
  if (candidates.length > MAX_WORKLOADS)
    findings.push(
      notChecked(
        `admission of the workloads after the first ${MAX_WORKLOADS}`,
        'run hanse k8s check after you restart them',
      ),
    )
  return findings
}

interface Candidate {
  readonly what: string
  readonly pod: MeshPod
  readonly isRunning: boolean
}

async function checkWorkload(
  candidate: Candidate,
  context: InjectionContext,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const { pod } = candidate
  const findings: Finding[] = []
  let result = await dryRunPod(withInjection(pod, true), tools)
  if (result.is === 'admitted' && !hasSidecar(result.pod)) {
    const hint =
      'check that connectInject.namespaceSelector selects the namespace, and that the API server can reach the controller'
    findings.push({
      level: 'warning',
      what: `namespace ${pod.metadata.namespace}`,
      text: 'the webhook did not inject a pod in a dry run',
      hint,
    })
    try {
      result = await dryRunPod(inject(pod, context).injected, tools)
    } catch (error) {
      tools.signal.throwIfAborted()
      result = { is: 'rejected', message: errorMessageOf(error) }
    }
  }
  if (result.is === 'admitted') return findings
  if (result.is === 'rejected') return [...findings, ...(await attributeRejection(candidate, result.message, tools))]
  const text = `whether the API server admits the injected pods: ${summarizeRejection(result.message)}`
  return [
    ...findings,
    notChecked(text, 'run the check again, as an ordinary user who may create pods in the namespace'),
  ]
}

async function attributeRejection(
  { what, pod, isRunning }: Candidate,
  message: string,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const { text, hint } = describeRejection(message)
  // A dry run counts beside the running pods, whereas a restart may delete one of them first.
  const ofMesh: Finding =
    isRunning && isQuotaFull(message) && !exceedsWholeQuota(message)
      ? { level: 'warning', what, text: `a further pod would be rejected, because ${text}`, hint }
      : { level: 'problem', what, text: `its pods would be rejected, because ${text}`, hint }
  const plain = await dryRunPod(withInjection(pod, false), tools)
  // Before Kubernetes 1.28, the API server also calls the injector for pods that opt out.
  if (plain.is !== 'rejected' || isInjectorUnavailable(plain.message)) return [ofMesh]
  const anyway: Finding = {
    level: 'warning',
    what,
    text: `a new pod would be rejected even without a sidecar: ${summarizeRejection(plain.message)}`,
    hint: 'fix that before you restart the pods, and preview again',
  }
  const isTooLarge = exceedsWholeQuota(message) && !exceedsWholeQuota(plain.message)
  return haveSameCause(plain.message, message) && !isTooLarge ? [anyway] : [ofMesh, anyway]
}

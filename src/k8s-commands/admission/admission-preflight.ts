/**
 * Submits the chart's pods, and a sample injected pod, as dry runs before anything is installed.
 *
 * A dry run cannot create what a pod refers to, so existing objects stand in for those that Helm will create. A policy may
 * treat the real pod differently, so a rejection is a problem only if the installation is certain to fail.
 */
import { errorMessageOf } from '#base'
import {
  type ControllerSettings,
  type InjectablePod,
  inject,
  type KubeObject,
  NO_SERVERS,
  type ResourcePolicies,
  type Workload,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { distinctFindings } from '../preview/members.ts'
import {
  describeRejection,
  haveSameCause,
  isQuotaFull,
  summarizeRejection,
  violatesPodSecurity,
  violatesResourceBounds,
} from './admission-rejections.ts'
import { chartPodRemedy, fittingResourceValues } from './chart-rejections.ts'
import { fitOwnResources, UNPRIVILEGED_CONTEXT } from './own-containers.ts'
import { type DryRunResult, dryRunPod, readResourcePolicies, withInjection } from './pod-dry-run.ts'
import { templatePod } from './template-pod.ts'

/** The subject of this check's findings. */
export const ADMISSION_CHECK = 'admission'
/** Every cluster has this namespace, and policies rarely exempt it. */
const STAND_IN_NAMESPACE = 'default'
const MISSING_ACCOUNT = /error looking up service account/

type ChartObject = KubeObject & Workload

const warning = (text: string, hint: string): Finding => ({ level: 'warning', what: ADMISSION_CHECK, text, hint })
const notChecked = (message: string): Finding =>
  warning(
    `not checked: ${summarizeRejection(message)}`,
    'after the installation, hanse k8s check reports rejected pods',
  )

/** Reports the pods that the API server would reject, with the values that fix that. Changes nothing. */
export async function checkAdmission(
  { settings, objects }: { readonly settings: ControllerSettings; readonly objects: readonly ChartObject[] },
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const findings: Finding[] = []
  try {
    for (const object of objects.filter(({ spec }) => spec?.replicas !== 0))
      for (const pod of templatePod(object)) findings.push(...(await checkChartPod(object, pod, objects, tools)))
    if (settings.injection.enabled) findings.push(...(await checkSamplePod(settings, tools)))
  } catch (error) {
    tools.signal.throwIfAborted()
    findings.push(notChecked(errorMessageOf(error)))
  }
  if (findings.length > 0) return distinctFindings(findings)
  return [{ level: 'ok', what: ADMISSION_CHECK, text: 'the API server admits the pods in a dry run' }]
}

async function checkChartPod(
  workload: KubeObject,
  pod: InjectablePod,
  objects: readonly KubeObject[],
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const { kind = '', metadata } = workload
  const { name, namespace = tools.namespace } = metadata
  const { result, submitted } = await dryRunWithStandIns(
    { ...pod, metadata: { ...pod.metadata, namespace } },
    objects,
    tools,
  )
  if (result.is === 'admitted') return []
  const { message } = result
  if (result.is === 'unknown' || MISSING_ACCOUNT.test(message)) return [notChecked(message)]
  const policies = await readResourcePolicies(namespace, tools)
  const hint = chartPodRemedy(pod, message, policies)
  const reason = summarizeRejection(message)
  if (submitted.metadata.namespace !== namespace) {
    const where = `namespace "${namespace}" does not exist yet, and "${STAND_IN_NAMESPACE}"`
    return isQuotaFull(message) || violatesResourceBounds(message)
      ? [warning(`not checked: ${where} has its own quotas or LimitRanges`, 'create the namespace, and check again')]
      : [warning(`${where} would reject the pods of ${kind} ${name}: ${reason}`, hint)]
  }
  const isCertain =
    violatesPodSecurity(message) || (violatesResourceBounds(message) && fittingResourceValues(pod, policies).length > 0)
  // An installation does not run the uninstall hook, and an upgrade may keep the running pods.
  const fails = isCertain && kind !== 'Job' && (await tools.get([kind, name, '--namespace', namespace])) === undefined
  const text = `new pods of ${kind} ${name} would be rejected: ${reason}`
  return [{ level: fails ? 'problem' : 'warning', what: ADMISSION_CHECK, text, hint }]
}

/** Replaces each missing object that the API server names, in the order in which it looks for them. */
async function dryRunWithStandIns(pod: InjectablePod, objects: readonly KubeObject[], tools: ClusterTools) {
  let submitted = pod
  let result: DryRunResult = await dryRunPod(pod, tools)
  const retry = async (missing: RegExp, metadata: object, spec: object) => {
    if (result.is === 'admitted' || !missing.test(result.message)) return
    submitted = { metadata: { ...submitted.metadata, ...metadata }, spec: { ...submitted.spec, ...spec } }
    result = await dryRunPod(submitted, tools)
  }
  await retry(/namespaces "[^"]*" not found/, { namespace: STAND_IN_NAMESPACE }, { serviceAccountName: 'default' })
  await retry(MISSING_ACCOUNT, {}, { serviceAccountName: 'default' })
  if (objects.some(({ kind, metadata }) => kind === 'PriorityClass' && metadata.name === pod.spec.priorityClassName))
    await retry(/no PriorityClass with name/, {}, { priorityClassName: '' })
  return { result, submitted }
}

/** Only warns, because applications may run in namespaces with other policies. */
async function checkSamplePod({ injection }: ControllerSettings, tools: ClusterTools): Promise<readonly Finding[]> {
  const resourcePolicies = await readResourcePolicies(STAND_IN_NAMESPACE, tools)
  const namespace = injection.openshift ? await tools.get<KubeObject>(['namespace', STAND_IN_NAMESPACE]) : undefined
  // An installed webhook has the earlier values, so the pod opts out and is injected here.
  const pod = withInjection(samplePod(injection.image, resourcePolicies), false)
  const { injected } = inject(pod, {
    settings: injection,
    servers: () => NO_SERVERS,
    labelsOf: () => ({}),
    annotationsOf: () => namespace?.metadata.annotations ?? {},
    resourcePolicies,
  })
  const result = await dryRunPod(injected, tools)
  if (result.is === 'admitted') return []
  if (result.is === 'unknown') return [notChecked(result.message)]
  const plain = await dryRunPod(pod, tools)
  if (plain.is !== 'admitted' && haveSameCause(plain.message, result.message)) {
    const text = `injected pods were not checked, because namespace "${STAND_IN_NAMESPACE}" rejects a sample pod even without a sidecar: ${summarizeRejection(plain.message)}`
    return [warning(text, 'after the installation, run hanse k8s check -preview for each namespace')]
  }
  const { text, hint } = describeRejection(result.message)
  return [warning(`an injected pod in namespace "${STAND_IN_NAMESPACE}" would be rejected, because ${text}`, hint)]
}

/** A pod that meets the restricted Pod Security Standard and the namespace's policies. */
function samplePod(image: string, policies: ResourcePolicies): InjectablePod {
  const metadata = { name: 'sample', namespace: STAND_IN_NAMESPACE, labels: { app: 'sample' } }
  const resources = fitOwnResources(
    { requests: { cpu: '50m', memory: '64Mi' }, limits: { cpu: '100m', memory: '64Mi' } },
    policies,
  )
  return {
    metadata,
    spec: { containers: [{ name: 'sample', image, resources, securityContext: UNPRIVILEGED_CONTEXT }] },
  }
}

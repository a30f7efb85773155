/**
 * Mutating admission for pods: allows a pod unchanged, patches it to inject the sidecar, or rejects it with a reason.
 */
import { errorMessageOf, HanseError, uuid } from '#base'
import { adaptAddedContainers } from './added-containers.ts'
import { AnnotationReader, CONNECT_INJECT_KEY, INJECTED_METADATA_KEYS } from './annotations.ts'
import { injectSidecar, type PodServerConnection } from './injected-pod.ts'
import { fitInjectedResources, withMemoryLimitVariable } from './injected-resources.ts'
import { type Job, withJobOwner, withoutJobOwner } from './job-owner.ts'
import { derivePodIdentity, recordsIdentity } from './pod-identity.ts'
import { resolvePodMeshOptions, shouldInject } from './pod-options.ts'
import { type InjectionWarningContext, injectedPodWarnings, uninjectedPodWarnings } from './pod-warnings.ts'
import type { InjectablePod } from './pods.ts'
import { assertNoContainerUsesProxyUid, DEFAULT_SIDECAR_UIDS, pickOpenShiftSidecarUids } from './proxy-user.ts'
import { NO_RESOURCE_POLICIES, type ResourcePolicies } from './resource-bounds.ts'
import { unknownFieldWarnings } from './unknown-fields.ts'
import { isWindowsPod } from './windows-pods.ts'

/** The inputs of pod admission other than the pod. */
export interface InjectionContext extends InjectionWarningContext {
  /**
   * Returns the server addresses, CA and auth method to configure in an injected pod.
   * @throws if they are not known yet, in which case pods that need injection are rejected
   */
  readonly servers: () => PodServerConnection
  /** The labels of a namespace; empty if it is unknown. */
  readonly labelsOf: (namespace: string) => Readonly<Record<string, string>>
  /** The `service-name` annotation of the pod's ServiceAccount. */
  readonly accountService?: string
  /** The pod's Job, if the pod's identity depends on it. */
  readonly job?: Job | undefined
  /** The LimitRanges and ResourceQuotas of the pod's namespace. */
  readonly resourcePolicies?: ResourcePolicies | undefined
  /** The annotations of a namespace. */
  readonly annotationsOf?: (namespace: string) => Readonly<Record<string, string>>
}

/** The `response` of an AdmissionReview, without its UID. */
export interface AdmissionResponse {
  readonly allowed: boolean
  readonly status?: { readonly code: number; readonly message: string }
  readonly patchType?: 'JSONPatch'
  /** A JSON Patch, base64-encoded. */
  readonly patch?: string
  /** Shown to the user who submitted the object. */
  readonly warnings?: readonly string[]
}

/** Decides whether to allow, inject or reject a pod. */
export function admitPod(written: InjectablePod, namespace: string, context: InjectionContext): AdmissionResponse {
  const pod = { ...written, metadata: { ...written.metadata, namespace } }
  try {
    if (!isSelectedForInjection(pod, namespace, context)) {
      // The API server reinvokes the webhook for an injected pod if a later webhook has changed it.
      assertNoContainerUsesProxyUid(pod)
      const isInjected = pod.metadata.annotations?.[INJECTED_METADATA_KEYS.status] !== undefined
      if (isInjected) {
        const adapted = adaptAddedContainers(pod, context.settings)
        const warnings = unknownFieldWarnings(pod, adapted)
        return { ...patched(pod, adapted), ...(warnings.length > 0 ? { warnings } : {}) }
      }
      const warnings = isWindowsPod(pod) ? uninjectedPodWarnings(pod, context.labelsOf(namespace), context) : []
      return { allowed: true, ...(warnings.length > 0 ? { warnings } : {}) }
    }
    const { injected, warnings } = inject(pod, context)
    return { ...patched(pod, injected), ...(warnings.length > 0 ? { warnings } : {}) }
  } catch (error) {
    return rejection(error)
  }
}

/** Returns the pod with its sidecar, and any warnings. @throws if the pod must be rejected */
export function inject(written: InjectablePod, context: InjectionContext) {
  const { settings, servers, labelsOf, annotationsOf, resourcePolicies: policies = NO_RESOURCE_POLICIES } = context
  // Reading the annotation validates it.
  new AnnotationReader(written.metadata.annotations).bool('identity-from-owner', false)
  const pod = withJobOwner(written, context.job, settings)
  const { namespace = '' } = pod.metadata
  const identity = recordsIdentity(settings) ? derivePodIdentity(pod, context.accountService).name : undefined
  const options = { ...resolvePodMeshOptions(pod, labelsOf(namespace), settings, uuid()), identity }
  const users = settings.openshift
    ? pickOpenShiftSidecarUids(pod, annotationsOf?.(namespace) ?? {})
    : DEFAULT_SIDECAR_UIDS
  const injected = injectSidecar(pod, options, settings, servers(), users)
  assertNoContainerUsesProxyUid(injected)
  const fitting = { written: pod, policies }
  const fitted = fitInjectedResources(injected, fitting)
  const warnings = [
    ...injectedPodWarnings(withoutJobOwner(pod), options, context),
    ...unknownFieldWarnings(pod, injected),
    ...fitted.warnings,
  ]
  return { injected: withMemoryLimitVariable(fitted.pod, fitting), warnings }
}

/** The part of a workload from which its pods are created. */
export interface PodTemplate {
  readonly metadata?: Partial<InjectablePod['metadata']>
  readonly spec: InjectablePod['spec']
}

/** A Deployment, StatefulSet, DaemonSet, Job or CronJob. */
export interface Workload {
  readonly spec?: {
    readonly replicas?: number
    readonly template?: PodTemplate
    readonly volumeClaimTemplates?: readonly { readonly metadata: { readonly name: string } }[]
    readonly jobTemplate?: { readonly spec?: { readonly template?: PodTemplate } }
  }
}

/** Returns the template of a workload's pods. */
export const podTemplateOf = ({ spec }: Workload): PodTemplate | undefined =>
  spec?.template ?? spec?.jobTemplate?.spec?.template

/** Placeholder for validating pod templates, since the server addresses do not affect whether a pod is valid. */
export const NO_SERVERS: PodServerConnection = { httpAddress: '', grpcAddress: '', caPem: '', authMethod: '' }

/**
 * Dry-runs injection on a workload's pod template, and reports every problem as a warning, even one that would reject
 * the pod. Kubernetes creates the actual pods, so the user would never see the webhook's responses for those pods.
 */
export function podTemplateWarnings(
  { metadata, spec }: PodTemplate,
  namespace: string,
  context: Omit<InjectionContext, 'servers'>,
): readonly string[] {
  const pod = { metadata: { name: '', ...metadata, namespace }, spec }
  if (metadata?.annotations?.[INJECTED_METADATA_KEYS.status])
    return [
      `the pod gets no sidecar, because its template has the annotation "${INJECTED_METADATA_KEYS.status}": remove the annotation`,
    ]
  try {
    return isSelectedForInjection(pod, namespace, context)
      ? inject(pod, { ...context, servers: () => NO_SERVERS }).warnings
      : uninjectedPodWarnings(pod, context.labelsOf(namespace), context)
  } catch (error) {
    return [`the pods will be rejected: ${errorMessageOf(error)}`]
  }
}

/**
 * Validates the containers being added to a running pod: ephemeral ones, or regular ones through `pods/dynamic`. The
 * pod's existing containers are not checked, because ephemeral ones cannot be removed.
 */
export function admitEphemeralContainers(
  pod: InjectablePod,
  before: InjectablePod | null | undefined,
): AdmissionResponse {
  const addable = ({ spec }: InjectablePod) => [...spec.containers, ...(spec.ephemeralContainers ?? [])]
  const known = new Set(before ? addable(before).map(({ name }) => name) : [])
  try {
    assertNoContainerUsesProxyUid(
      pod,
      addable(pod).filter(({ name }) => !known.has(name)),
    )
    return { allowed: true }
  } catch (error) {
    return rejection(error)
  }
}

type SelectionContext = Pick<InjectionContext, 'settings' | 'labelsOf' | 'releaseNamespace'>

/**
 * Whether the webhook injects a pod. In the Helm release's namespace `connectInject.default` does not apply, and the
 * chart's own pods are never injected.
 *
 * @throws ANNOTATION_INVALID
 */
export function isSelectedForInjection(pod: InjectablePod, namespace: string, context: SelectionContext): boolean {
  const { settings, labelsOf, releaseNamespace } = context
  if (namespace !== releaseNamespace) return shouldInject(pod, namespace, settings, labelsOf(namespace))
  if (pod.metadata.labels?.['app'] === 'consul') return false
  return shouldInject(pod, namespace, { ...settings, byDefault: false }, labelsOf(namespace))
}

/** Whether the pod would be injected if its namespace were labeled for injection. */
export function wouldInjectIfNamespaceLabeled(
  pod: InjectablePod,
  namespace: string,
  context: Omit<SelectionContext, 'labelsOf'>,
) {
  try {
    return isSelectedForInjection(pod, namespace, { ...context, labelsOf: () => ({ [CONNECT_INJECT_KEY]: 'true' }) })
  } catch {
    // The `connect-inject` annotation is invalid, so the pod is rejected regardless of the namespace's labels.
    return false
  }
}

function rejection(error: unknown): AdmissionResponse {
  const code = error instanceof HanseError ? error.status : 500
  return { allowed: false, status: { code, message: errorMessageOf(error) } }
}

function patched(before: InjectablePod, after: InjectablePod): AdmissionResponse {
  const operations = before === after ? [] : changes(before, after)
  if (operations.length === 0) return { allowed: true }
  return { allowed: true, patchType: 'JSONPatch', patch: Buffer.from(JSON.stringify(operations)).toString('base64') }
}

/** Builds the JSON Patch for the pod fields that injection replaces. */
function changes(before: InjectablePod, after: InjectablePod): readonly object[] {
  const parts = [
    ['/metadata/annotations', before.metadata.annotations, after.metadata.annotations],
    ['/metadata/labels', before.metadata.labels, after.metadata.labels],
    ['/spec/containers', before.spec.containers, after.spec.containers],
    ['/spec/initContainers', before.spec.initContainers, after.spec.initContainers],
    [
      '/spec/terminationGracePeriodSeconds',
      before.spec.terminationGracePeriodSeconds,
      after.spec.terminationGracePeriodSeconds,
    ],
    ['/spec/imagePullSecrets', before.spec.imagePullSecrets, after.spec.imagePullSecrets],
    ['/spec/resources', before.spec.resources, after.spec.resources],
    ['/spec/volumes', before.spec.volumes, after.spec.volumes],
  ] as const
  return parts.flatMap(([path, old, value]) =>
    JSON.stringify(old) === JSON.stringify(value) ? [] : [{ op: 'add', path, value }],
  )
}

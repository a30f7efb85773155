/**
 * The identity with which a pod calls other services. The injector derives it from the pod and its Job's owner, and
 * records it in the init container, which nobody can edit afterwards. No I/O.
 *
 * Reasons: docs/decisions/0025-fixed-pod-identity.md.
 */
import { foldCase, qualifiedName, resolveNaming } from '#base'
import { ANNOTATION_PREFIX, AnnotationReader } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import { INIT_CONTAINER_NAME, type InjectablePod } from './pods.ts'

const IDENTITY_VARIABLE = 'HANSE_IDENTITY'
/** The length limit of a DNS label. */
export const MAX_NAME_LENGTH = 63
/** The label with which Argo Rollouts tells a Rollout's revisions apart. */
export const ROLLOUT_HASH_LABEL = 'rollouts-pod-template-hash'
const VERSION_LABELS = ['version', 'app.kubernetes.io/version']
const VARIANT_SUFFIX = /(?<=.)(?:-(?:v\d+(?:-\d+)*|primary|canary|stable|preview|blue|green))+$/
/** The workloads that are rolled out as variants. The StatefulSet `db-primary` has a role, and is no variant of `db`. */
const KINDS_WITH_VARIANTS = ['ReplicaSet', 'Deployment', 'Rollout', 'DaemonSet']

/** The annotation in which the injector records the owner of a pod's Job, as in `CronJob/report`. */
export const JOB_OWNER_KEY = `${ANNOTATION_PREFIX}job-owner-status`

/** An entry of `metadata.ownerReferences`. */
export interface OwnerReference {
  readonly apiVersion?: string
  readonly kind: string
  readonly name: string
  readonly controller?: boolean
}

/** A pod, with the fields that name its workload. At admission, most pods have only a `generateName`. */
export interface OwnedPod extends InjectablePod {
  readonly metadata: InjectablePod['metadata'] & {
    readonly generateName?: string
    readonly ownerReferences?: readonly OwnerReference[]
  }
}

/** A pod's identity without its namespace, and where the name comes from. */
export interface PodIdentity {
  readonly name: string
  readonly source: 'annotation' | 'ServiceAccount' | 'workload'
}

/** The object that controls a pod. */
export const ownerOf = ({ metadata }: OwnedPod) => metadata.ownerReferences?.find(({ controller }) => controller)
const withoutSuffix = (name: string, suffix: string) => (name.endsWith(suffix) ? name.slice(0, -suffix.length) : name)

/** The recorded owner of a pod's Job or, without one, the pod's own owner. */
export function workloadOwnerOf(pod: OwnedPod): OwnerReference | undefined {
  const owner = ownerOf(pod)
  if (owner?.kind !== 'Job') return owner
  const [kind, name] = pod.metadata.annotations?.[JOB_OWNER_KEY]?.split('/') ?? []
  return kind && name ? { kind, name } : owner
}

/** Whether a pod's kind of workload is rolled out as variants. */
export const hasVariants = (pod: OwnedPod): boolean => KINDS_WITH_VARIANTS.includes(ownerOf(pod)?.kind ?? '')

/** The name of a pod's ServiceAccount. */
export const serviceAccountNameOf = ({ spec }: InjectablePod): string => spec.serviceAccountName || 'default'

/**
 * The name of the Deployment, CronJob, StatefulSet or other workload that created a pod. Falls back to the pod's name.
 */
export function workloadNameOf(pod: OwnedPod): string {
  const { name, generateName = '', labels } = pod.metadata
  const owner = workloadOwnerOf(pod)
  if (owner === undefined) return name || generateName
  // Strip the suffix that a CronJob appends to its Jobs' names: the scheduled time in minutes since 1970.
  if (owner.kind === 'Job') return owner.name.replace(/-\d{8}$/, '')
  return withoutSuffix(owner.name, `-${labels?.['pod-template-hash'] ?? labels?.[ROLLOUT_HASH_LABEL]}`)
}

/** Returns a stored pod as the webhook saw it, before the API server added five random characters to `generateName`. */
export function asAdmitted(pod: OwnedPod): OwnedPod {
  const { name = '', uid, generateName } = pod.metadata
  const isGenerated = uid && generateName && name.slice(0, -5) === generateName.slice(0, MAX_NAME_LENGTH - 5)
  return isGenerated ? { ...pod, metadata: { ...pod.metadata, name: '' } } : pod
}

/** Turns the name of a Kubernetes object, which may be long and contain dots, into a DNS label. */
export const sanitizeServiceName = (name: string): string =>
  name
    .toLowerCase()
    .replaceAll(/[^a-z0-9]/g, '-')
    .slice(0, MAX_NAME_LENGTH)
    .replaceAll(/^-+|-+$/g, '')

/**
 * Derives the identity of a pod that is about to be injected.
 *
 * @param accountService - the `service-name` annotation of the pod's ServiceAccount, which counts only with ACLs
 */
export function derivePodIdentity(pod: OwnedPod, accountService = ''): PodIdentity {
  const [annotated] = new AnnotationReader(pod.metadata.annotations).words('connect-service')
  if (annotated !== undefined) return { name: foldCase(annotated), source: 'annotation' }
  const account = accountService || serviceAccountNameOf(pod)
  if (account !== 'default') return { name: sanitizeServiceName(account), source: 'ServiceAccount' }
  return { name: workloadIdentityOf(asAdmitted(pod)), source: 'workload' }
}

/** The name that all variants of a pod's workload have in common. */
export function workloadIdentityOf(pod: OwnedPod): string {
  const workload = sanitizeServiceName(workloadNameOf(pod))
  if (!hasVariants(pod)) return workload
  const versions = VERSION_LABELS.map((key) => `-${sanitizeServiceName(pod.metadata.labels?.[key] ?? '')}`)
  return sanitizeServiceName(versions.reduce(withoutSuffix, workload.replace(VARIANT_SUFFIX, '')))
}

/** Whether the injector records identities. Services decide a flat name, and a qualified one during a migration. */
export const recordsIdentity = (settings: InjectionSettings): boolean => !resolveNaming(settings).hasFlatNames

/** The init container's environment variables that record an identity. */
export const identityVariables = (value: string | undefined): readonly object[] =>
  value ? [{ name: IDENTITY_VARIABLE, value }] : []

/** The environment variables from which Envoy takes the service name for the spans of outbound calls. */
export const tracingVariables = ({ metadata }: InjectablePod, identity: string | undefined): readonly object[] =>
  identity
    ? [{ name: 'OTEL_RESOURCE_ATTRIBUTES', value: `service.name=${qualifiedName(metadata.namespace ?? '', identity)}` }]
    : []

/** Whether an environment variable records the identity. */
export const isIdentityVariable = (variable: object): variable is { readonly value?: string } =>
  'name' in variable && variable.name === IDENTITY_VARIABLE

/** Returns the identity that the injector recorded; undefined if the pod's Services decide its identity. */
export const recordedIdentityOf = ({ spec }: InjectablePod): string | undefined =>
  spec.initContainers?.find(({ name }) => name === INIT_CONTAINER_NAME)?.env?.find(isIdentityVariable)?.value ||
  undefined

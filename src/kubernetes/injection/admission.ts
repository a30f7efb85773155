/**
 * Answers Kubernetes about a pod that is written: as it is, with what the mesh adds, or not at all, with the reason.
 */
import { HanseError, messageOf } from '#base'
import { Annotations, warningsAbout } from './annotations.ts'
import { injectedPod, type ServersForPods } from './injected-pod.ts'
import type { InjectionSettings } from './injection-settings.ts'
import { isInjected, podOptions } from './pod-options.ts'
import type { InjectablePod } from './pods.ts'
import { checkUsers } from './proxy-user.ts'

/** What the answers depend on besides the pod. */
export interface InjectionContext {
  readonly settings: InjectionSettings
  /** How pods reach the servers. @throws what keeps that from being known: then no pod is let in that should be in the mesh */
  readonly servers: () => ServersForPods
  /** The labels of a namespace; none where it is not known. */
  readonly labelsOf: (namespace: string) => Readonly<Record<string, string>>
}

/** The part of an answer that says what becomes of an object. */
export interface AdmissionAnswer {
  readonly allowed: boolean
  readonly status?: { readonly code: number; readonly message: string }
  readonly patchType?: 'JSONPatch'
  /** JSON in base64. */
  readonly patch?: string
  /** Shown to who writes the object. */
  readonly warnings?: readonly string[]
}

/** Says what becomes of a pod. */
export function admitPod(pod: InjectablePod, namespace: string, context: InjectionContext): AdmissionAnswer {
  const { settings, servers, labelsOf } = context
  try {
    if (!isInjected(pod, namespace, settings)) {
      // The API server sends an injected pod again when a later webhook has changed it.
      checkUsers(pod)
      return { allowed: true }
    }
    const injected = injectedPod(pod, podOptions(pod, labelsOf(namespace), settings), settings, servers())
    checkUsers(injected)
    const patch = Buffer.from(JSON.stringify(changes(pod, injected))).toString('base64')
    const warnings = warningsAbout(pod.metadata.annotations)
    return { allowed: true, patchType: 'JSONPatch', patch, ...(warnings.length > 0 ? { warnings } : {}) }
  } catch (error) {
    return rejection(error)
  }
}

/** Decides on the ephemeral containers that are added to a pod. Those that it has already cannot be removed, and are not checked. */
export function admitEphemeralContainers(
  pod: InjectablePod,
  before: InjectablePod | null | undefined,
): AdmissionAnswer {
  const known = new Set(before?.spec.ephemeralContainers?.map(({ name }) => name))
  try {
    checkUsers(pod, pod.spec.ephemeralContainers?.filter(({ name }) => !known.has(name)) ?? [])
    return { allowed: true }
  } catch (error) {
    return rejection(error)
  }
}

/**
 * Whether a pod of the release's own namespace is left as it is. `connectInject.default` does not apply there, and the release's
 * own pods are never injected.
 */
export const isExemptInReleaseNamespace = ({ metadata }: InjectablePod): boolean =>
  metadata.labels?.['app'] === 'consul' || new Annotations(metadata.annotations).text('connect-inject') === ''

function rejection(error: unknown): AdmissionAnswer {
  const code = error instanceof HanseError ? error.status : 500
  return { allowed: false, status: { code, message: messageOf(error) } }
}

/** The parts of a pod that injection makes anew. */
function changes(before: InjectablePod, after: InjectablePod): readonly object[] {
  const parts = [
    ['/metadata/annotations', before.metadata.annotations, after.metadata.annotations],
    ['/metadata/labels', before.metadata.labels, after.metadata.labels],
    ['/spec/containers', before.spec.containers, after.spec.containers],
    ['/spec/initContainers', before.spec.initContainers, after.spec.initContainers],
    ['/spec/volumes', before.spec.volumes, after.spec.volumes],
  ] as const
  return parts.flatMap(([path, old, value]) =>
    JSON.stringify(old) === JSON.stringify(value) ? [] : [{ op: 'add', path, value }],
  )
}

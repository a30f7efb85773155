/**
 * Types for the pod fields that injection reads or changes. Unknown fields are preserved.
 */
import type { Pod } from '../api/resources.ts'
import type { Resources } from './quantities.ts'

/** Name of the init container. */
export const INIT_CONTAINER_NAME = 'consul-connect-inject-init'

/** A probe or a lifecycle hook. */
export interface ProbeOrHookHandler {
  readonly httpGet?: {
    readonly path?: string
    readonly port: number | string
    readonly scheme?: string
    readonly host?: string
    readonly protocol?: string
    readonly httpHeaders?: readonly { readonly name: string; readonly value: string }[]
  }
  readonly tcpSocket?: { readonly port: number | string; readonly host?: string }
  readonly grpc?: { readonly port: number; readonly service?: string; readonly mode?: string }
  readonly exec?: { readonly command?: readonly string[] }
  readonly sleep?: { readonly seconds: number }
  readonly periodSeconds?: number
  readonly [field: string]: unknown
}

/** A container of a pod. */
export interface Container {
  readonly name: string
  readonly image?: string
  readonly ports?: readonly { readonly name?: string; readonly containerPort: number; readonly protocol?: string }[]
  readonly env?: readonly object[]
  readonly volumeMounts?: readonly { readonly name: string; readonly mountPath: string; readonly readOnly?: boolean }[]
  readonly securityContext?: { readonly runAsUser?: number; readonly [field: string]: unknown }
  readonly resources?: Resources | undefined
  readonly restartPolicy?: string
  readonly restartPolicyRules?: readonly { readonly action: string }[]
  readonly lifecycle?: { readonly preStop?: ProbeOrHookHandler; readonly postStart?: ProbeOrHookHandler }
  readonly livenessProbe?: ProbeOrHookHandler
  readonly readinessProbe?: ProbeOrHookHandler
  readonly startupProbe?: ProbeOrHookHandler
  readonly [field: string]: unknown
}

/** A condition on a node's label. */
export interface NodeRequirement {
  readonly key: string
  readonly operator: string
  readonly values?: readonly string[]
}

interface NodeAffinity {
  readonly requiredDuringSchedulingIgnoredDuringExecution?: {
    readonly nodeSelectorTerms?: readonly { readonly matchExpressions?: readonly NodeRequirement[] }[]
  }
}

/** A pod, either at admission or as stored in the cluster. */
export interface InjectablePod extends Pod {
  readonly spec: NonNullable<Pod['spec']> & {
    readonly containers: readonly Container[]
    readonly initContainers?: readonly Container[]
    readonly ephemeralContainers?: readonly Container[]
    readonly serviceAccountName?: string
    readonly securityContext?: { readonly runAsUser?: number }
    readonly imagePullSecrets?: readonly { readonly name?: string }[]
    readonly hostNetwork?: boolean
    readonly podNetwork?: string
    readonly hostIPC?: boolean
    readonly os?: { readonly name?: string }
    readonly nodeSelector?: Readonly<Record<string, string>>
    readonly affinity?: { readonly nodeAffinity?: NodeAffinity }
    readonly resources?: Resources
    readonly priorityClassName?: string
    readonly activeDeadlineSeconds?: number
    readonly terminationGracePeriodSeconds?: number
  }
}

/** Whether an init container is a native sidecar, which runs alongside the other containers and can have probes. */
export const isNativeSidecar = ({ restartPolicy }: Container): boolean => restartPolicy === 'Always'

/** Whether a pod has only a loopback interface. An API server that cannot isolate pods rejects such a pod. */
export const isIsolatedPod = ({ spec }: InjectablePod): boolean => spec.podNetwork === 'Isolated'

/** The lifecycle hooks that have a handler. */
export const HOOK_KINDS = ['postStart', 'preStop'] as const

/** The probe kinds, in the order of their exposed port ranges. */
export const PROBE_KINDS = ['livenessProbe', 'readinessProbe', 'startupProbe'] as const

/** Resolves a port number or a container port name to a number; 0 if there is no such port. */
export function resolveContainerPort(containers: readonly Container[], port: string | number): number {
  if (typeof port === 'number' || /^\d+$/.test(port)) return Number(port) > 65_535 ? 0 : Number(port)
  const ports = containers.flatMap((container) => container.ports ?? [])
  return ports.find(({ name }) => name === port)?.containerPort ?? 0
}

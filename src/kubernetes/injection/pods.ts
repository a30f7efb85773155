/**
 * Pods as far as injection looks at them and changes them. What it does not know stays as it is.
 */
import type { Pod } from '../api/resources.ts'

/** A probe of the kubelet. */
export interface Probe {
  readonly httpGet?: { readonly path?: string; readonly port: number | string; readonly scheme?: string }
  readonly grpc?: { readonly port: number; readonly service?: string }
  readonly [field: string]: unknown
}

/** A container of a pod. */
export interface Container {
  readonly name: string
  readonly image?: string
  readonly ports?: readonly { readonly name?: string; readonly containerPort: number }[]
  readonly env?: readonly object[]
  readonly volumeMounts?: readonly { readonly name: string; readonly mountPath: string; readonly readOnly?: boolean }[]
  readonly securityContext?: { readonly runAsUser?: number; readonly [field: string]: unknown }
  readonly restartPolicy?: string
  readonly lifecycle?: { readonly preStop?: object; readonly postStart?: object }
  readonly livenessProbe?: Probe
  readonly readinessProbe?: Probe
  readonly startupProbe?: Probe
  readonly [field: string]: unknown
}

/** A pod as it is written, and as it is in the cluster. */
export interface InjectablePod extends Pod {
  readonly spec: NonNullable<Pod['spec']> & {
    readonly containers: readonly Container[]
    readonly initContainers?: readonly Container[]
    readonly ephemeralContainers?: readonly Container[]
    readonly serviceAccountName?: string
    readonly securityContext?: { readonly runAsUser?: number }
    readonly hostNetwork?: boolean
  }
}

/** Whether an init container runs beside the others, and has probes as they do. */
export const keepsRunning = ({ restartPolicy }: Container): boolean => restartPolicy === 'Always'

/** The kubelet's probes, in the order of the ports that they are led past the proxy by. */
export const PROBES = ['livenessProbe', 'readinessProbe', 'startupProbe'] as const

/** The port of a name or number that one of the containers has; 0 where there is none. */
export function portOf(containers: readonly Container[], port: string | number): number {
  if (typeof port === 'number' || /^\d+$/.test(port)) return Number(port)
  const ports = containers.flatMap((container) => container.ports ?? [])
  return ports.find(({ name }) => name === port)?.containerPort ?? 0
}

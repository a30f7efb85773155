/**
 * The Kubernetes resources that the controller uses, with types for the fields that it reads.
 */
import type { KubeObject, KubeResourceType } from './kube-api.ts'

const core = (plural: string, kind: string, namespaced = true): KubeResourceType => ({
  group: '',
  version: 'v1',
  plural,
  kind,
  namespaced,
})

export const SECRETS: KubeResourceType = core('secrets', 'Secret')
export const SERVICES: KubeResourceType = core('services', 'Service')
export const PODS: KubeResourceType = core('pods', 'Pod')
export const NODES: KubeResourceType = core('nodes', 'Node', false)
export const NAMESPACES: KubeResourceType = core('namespaces', 'Namespace', false)
export const EVENTS: KubeResourceType = core('events', 'Event')
export const LIMIT_RANGES: KubeResourceType = core('limitranges', 'LimitRange')
export const RESOURCE_QUOTAS: KubeResourceType = core('resourcequotas', 'ResourceQuota')
export const LEASES: KubeResourceType = {
  group: 'coordination.k8s.io',
  version: 'v1',
  plural: 'leases',
  kind: 'Lease',
  namespaced: true,
}
export const DEPLOYMENTS: KubeResourceType = {
  group: 'apps',
  version: 'v1',
  plural: 'deployments',
  kind: 'Deployment',
  namespaced: true,
}
export const JOBS: KubeResourceType = { group: 'batch', version: 'v1', plural: 'jobs', kind: 'Job', namespaced: true }
export const ROLES: KubeResourceType = {
  group: 'rbac.authorization.k8s.io',
  version: 'v1',
  plural: 'roles',
  kind: 'Role',
  namespaced: true,
}
export const SERVICE_ACCOUNTS: KubeResourceType = core('serviceaccounts', 'ServiceAccount')
export const VALIDATING_WEBHOOKS: KubeResourceType = {
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  plural: 'validatingwebhookconfigurations',
  kind: 'ValidatingWebhookConfiguration',
  namespaced: false,
}

export const MUTATING_WEBHOOKS: KubeResourceType = {
  group: 'admissionregistration.k8s.io',
  version: 'v1',
  plural: 'mutatingwebhookconfigurations',
  kind: 'MutatingWebhookConfiguration',
  namespaced: false,
}

/** A Secret. Its values are base64-encoded. */
export interface Secret extends KubeObject {
  readonly type?: string
  readonly metadata: KubeObject['metadata'] & { readonly ownerReferences?: readonly object[] }
  readonly immutable?: boolean
  /** The Secret's values by key, base64-encoded. */
  readonly data?: Readonly<Record<string, string>>
}

/** Field selector that excludes Helm's release Secrets, which can be as large as Kubernetes allows. */
export const NON_HELM_SECRETS_SELECTOR = 'type!=helm.sh/release.v1'

/** The address fields of a Service. */
export interface Service extends KubeObject {
  readonly spec?: {
    readonly type?: string
    readonly clusterIP?: string
    readonly clusterIPs?: readonly string[]
    readonly ports?: readonly { readonly name?: string; readonly port: number; readonly nodePort?: number }[]
  }
  readonly status?: {
    readonly loadBalancer?: { readonly ingress?: readonly { readonly ip?: string; readonly hostname?: string }[] }
  }
}

/** The Pod fields needed to determine its state. */
export interface Pod extends KubeObject {
  readonly spec?: {
    readonly nodeName?: string
    readonly terminationGracePeriodSeconds?: number
    readonly volumes?: readonly { readonly name?: string; readonly secret?: { readonly secretName?: string } }[]
  }
  readonly status?: {
    readonly phase?: string
    readonly podIP?: string
    readonly podIPs?: readonly { readonly ip: string }[]
    readonly hostIP?: string
    readonly hostIPs?: readonly { readonly ip: string }[]
    readonly conditions?: readonly {
      readonly type: string
      readonly status: string
      readonly lastTransitionTime?: string
    }[]
    readonly initContainerStatuses?: readonly (ContainerStatus & { readonly name: string })[]
    readonly containerStatuses?: readonly ContainerStatus[]
  }
}

interface ContainerTermination {
  readonly exitCode?: number
  readonly reason?: string
  readonly message?: string
}

interface ContainerStatus {
  readonly name?: string
  readonly started?: boolean
  readonly ready?: boolean
  readonly state?: {
    readonly waiting?: { readonly reason?: string; readonly message?: string }
    readonly running?: { readonly startedAt?: string }
    readonly terminated?: ContainerTermination
  }
  readonly lastState?: { readonly terminated?: ContainerTermination }
}

/** Whether a pod's Ready condition is true. */
export const isPodReady = ({ status }: Pod): boolean =>
  status?.conditions?.some(({ type, status: is }) => type === 'Ready' && is === 'True') === true

/**
 * Whether the pod mounts the Secret and one of the pod's containers has started. A started container proves that the
 * Secret existed, because the kubelet mounts volumes before it starts containers.
 */
export const hasStartedWithSecret = (secret: string, { spec, status }: Pod): boolean =>
  spec?.volumes?.some((volume) => volume.secret?.secretName === secret) === true &&
  status?.containerStatuses?.some(({ state, lastState }) => state?.running ?? lastState?.terminated) === true

/** A Lease, as leader election uses it. */
export interface Lease extends KubeObject {
  readonly spec?: {
    readonly holderIdentity?: string
    readonly leaseDurationSeconds?: number
    readonly acquireTime?: string
    readonly renewTime?: string
    readonly leaseTransitions?: number
  }
}

/** Formats a Kubernetes timestamp: RFC 3339 in whole seconds. */
export function formatKubeTimestamp(wallMs: number): string {
  return new Date(wallMs).toISOString().replace(/\.\d+Z$/, 'Z')
}

/** Decodes one value of a Secret; undefined if the key is missing or empty. */
export function decodeSecretValue(secret: Secret | undefined, key: string): string | undefined {
  const value = secret?.data?.[key]
  return value === undefined || value === '' ? undefined : Buffer.from(value, 'base64').toString('utf8')
}

/** Base64-encodes strings for the `data` of a Secret. */
export function encodeSecretData(values: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(values).map(([key, text]) => [key, Buffer.from(text).toString('base64')]))
}

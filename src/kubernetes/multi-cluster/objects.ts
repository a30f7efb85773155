/**
 * The Kubernetes objects of Multi-Cluster Services, with the fields that the controller reads.
 *
 * Source: KEP-1645 and the CRDs of sigs.k8s.io/mcs-api.
 */
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { isServiceIgnored } from '../registration/service-index.ts'
import { SERVICE_NAME_LABEL } from '../registration/trimmed-objects.ts'

/** The versions that the controller can use, the preferred one first. They have the same fields. */
export const MCS_API_VERSIONS = ['v1beta1', 'v1alpha1']
const inGroup = { group: 'multicluster.x-k8s.io', version: 'v1beta1', namespaced: true }
export const SERVICE_EXPORTS: KubeResourceType = { ...inGroup, plural: 'serviceexports', kind: 'ServiceExport' }
export const SERVICE_IMPORTS: KubeResourceType = { ...inGroup, plural: 'serviceimports', kind: 'ServiceImport' }

/** The label of the ServiceImports and EndpointSlices that a controller owns. Its value is the datacenter. */
export const IMPORTED_BY_LABEL = 'hanse/imported-by'

type Strings = Readonly<Record<string, string>>

export interface Condition {
  readonly type: string
  readonly status: string
  readonly reason: string
  readonly message: string
  readonly observedGeneration?: number
  readonly lastTransitionTime?: string
}

/** An object with conditions in its status. */
export interface ObjectWithConditions extends KubeObject {
  readonly status?: { readonly conditions?: readonly Condition[] }
}

export interface ServiceExportObject extends ObjectWithConditions {
  readonly spec?: { readonly exportedLabels?: Strings; readonly exportedAnnotations?: Strings }
}

export interface PortSpec {
  readonly name?: string
  readonly protocol?: string
  readonly port?: number
  readonly appProtocol?: string
}

export interface ExportableService extends KubeObject {
  /** Whether the Service has the label that keeps it out of the mesh. Set by the informer. */
  readonly isIgnored?: boolean
  readonly spec?: {
    readonly type?: string | undefined
    readonly clusterIP?: string | undefined
    readonly ports?: readonly PortSpec[] | undefined
    readonly ipFamilies?: readonly string[] | undefined
    readonly sessionAffinity?: string | undefined
    readonly sessionAffinityConfig?: { readonly clientIP?: { readonly timeoutSeconds?: number } } | undefined
    readonly internalTrafficPolicy?: string | undefined
    readonly trafficDistribution?: string | undefined
  }
}

export interface EndpointSliceObject extends KubeObject {
  readonly addressType: string
  readonly ports?: readonly PortSpec[] | null
  readonly endpoints?:
    | readonly {
        readonly addresses: readonly string[]
        /** If `ready` is unset, the endpoint is treated as ready. */
        readonly conditions?: { readonly ready?: boolean }
        readonly hostname?: string | undefined
        readonly zone?: string | undefined
      }[]
    | null
}

export function trimExportableService({ metadata, spec = {} }: ExportableService): ExportableService {
  const { type, clusterIP, ports, ipFamilies, sessionAffinity, sessionAffinityConfig } = spec
  const { internalTrafficPolicy, trafficDistribution } = spec
  return {
    metadata: { name: metadata.name, namespace: metadata.namespace ?? '' },
    isIgnored: isServiceIgnored({ metadata }),
    spec: {
      ...{ type, clusterIP, ports, ipFamilies, sessionAffinity, sessionAffinityConfig },
      ...{ internalTrafficPolicy, trafficDistribution },
    },
  }
}

/** Keeps only the ready endpoints. */
export const trimSliceToReadyEndpoints = ({
  metadata,
  addressType,
  ports,
  endpoints,
}: EndpointSliceObject): EndpointSliceObject => ({
  metadata: {
    name: metadata.name,
    namespace: metadata.namespace ?? '',
    labels: { [SERVICE_NAME_LABEL]: metadata.labels?.[SERVICE_NAME_LABEL] ?? '' },
  },
  addressType,
  ports: ports ?? [],
  endpoints: (endpoints ?? [])
    .filter(({ conditions }) => conditions?.ready !== false)
    .map(({ addresses, hostname, zone }) => ({ addresses, hostname, zone })),
})

/** The `namespace/name` of an EndpointSlice's Service. */
export const endpointSliceServiceKey = ({ metadata }: KubeObject): string =>
  `${metadata.namespace ?? ''}/${metadata.labels?.[SERVICE_NAME_LABEL] ?? ''}`

/**
 * Returns an object's conditions, replacing each condition whose type is listed in `own`. A condition whose status is
 * unchanged retains its `lastTransitionTime`.
 */
export function mergeStatusConditions(
  { metadata, status }: ObjectWithConditions,
  own: readonly string[],
  conditions: readonly Condition[],
  now: string,
): readonly Condition[] {
  const before = status?.conditions ?? []
  const stamped = conditions.map((condition) => {
    const old = before.find(({ type }) => type === condition.type)
    const lastTransitionTime = (old?.status === condition.status ? old.lastTransitionTime : undefined) ?? now
    return { observedGeneration: metadata.generation ?? 0, ...condition, lastTransitionTime }
  })
  return [...stamped, ...before.filter(({ type }) => !own.includes(type))]
}

/**
 * The fields of pods, Services, EndpointSlices and ServiceAccounts that registration reads. The informers keep only
 * these fields, to save memory: a full pod object takes about 10 kB, and tenants can create any number of objects.
 */
import type { KubeObject, KubeResourceType, ObjectMeta } from '../api/kube-api.ts'
import { isPodReady, type Service } from '../api/resources.ts'
import { INIT_CONTAINER_NAME } from '../injection/injected-pod.ts'
import { isIdentityVariable } from '../injection/pod-identity.ts'
import { type Container, type InjectablePod, isNativeSidecar } from '../injection/pods.ts'
import { isWindowsPod } from '../injection/windows-pods.ts'

export const ENDPOINT_SLICES: KubeResourceType = {
  ...{ group: 'discovery.k8s.io', version: 'v1' },
  ...{ plural: 'endpointslices', kind: 'EndpointSlice', namespaced: true },
}
/** The EndpointSlice label that holds the name of the slice's Service. */
export const SERVICE_NAME_LABEL = 'kubernetes.io/service-name'
/** The init container's flag for the server address, which identifies the pod's Helm release. */
export const SERVER_ADDRESS_FLAG = '-http-addr='
const CONSUL_PREFIX = 'consul.hashicorp.com/'

/** An injected pod as stored in the cluster. */
export interface MeshPod extends InjectablePod {
  readonly metadata: ObjectMeta & {
    readonly ownerReferences?: readonly {
      readonly kind: string
      readonly name: string
      readonly controller?: boolean
    }[]
  }
  readonly spec: InjectablePod['spec'] & { readonly hostname?: string; readonly subdomain?: string }
}

/** An entry of a Service's `spec.ports`. */
export interface ServicePortSpec {
  readonly name?: string
  readonly port: number
  readonly nodePort?: number
  readonly targetPort?: number | string
  readonly protocol?: string
  readonly appProtocol?: string
  /** Not a field of Kubernetes: the name by which sidecars still know a renamed port; see stable-ports.ts. */
  readonly sidecarName?: string
}

/** A Service, with the fields that determine its pods and ports. */
export interface TrimmedKubeService extends KubeObject {
  readonly spec?: Omit<NonNullable<Service['spec']>, 'ports'> & {
    readonly selector?: Readonly<Record<string, string>>
    readonly ports?: readonly ServicePortSpec[]
    readonly publishNotReadyAddresses?: boolean
    readonly sessionAffinity?: string
    readonly trafficDistribution?: string
    readonly internalTrafficPolicy?: string
    readonly externalIPs?: readonly string[]
    readonly ipFamilies?: readonly string[]
  }
  /** Not a field of Kubernetes: whether the annotations for tags and meta were too large to keep. */
  readonly hasOversizedAnnotations?: boolean
  readonly status?: {
    readonly loadBalancer?: {
      readonly ingress?: readonly { readonly ip?: string; readonly ipMode?: string; readonly hostname?: string }[]
    }
  }
}

/** The fields of an EndpointSlice that the controller keeps. */
export interface EndpointSlice extends KubeObject {
  readonly addressType?: string
  readonly ports?: readonly { readonly name?: string; readonly port?: number }[] | null
  readonly endpoints?:
    | readonly {
        readonly addresses: readonly string[]
        readonly nodeName?: string
        /** If `ready` is unset, the endpoint is treated as ready. */
        readonly conditions?: { readonly ready?: boolean }
        readonly targetRef?: { readonly name?: string }
      }[]
    | null
}

/** Copies the fields that are present. */
function pick<T extends object, K extends keyof T>(object: T, keys: readonly K[]): Pick<T, K> {
  const picked: Partial<T> = {}
  for (const key of keys) if (object[key] !== undefined) picked[key] = object[key]
  return picked as Pick<T, K>
}

const consulKeys = (values: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> =>
  Object.fromEntries(Object.entries(values).filter(([key]) => key.startsWith(CONSUL_PREFIX)))

const READY = [{ type: 'Ready', status: 'True' }] as const
const NONE = [] as const

export function trimPod(pod: MeshPod): MeshPod {
  const { metadata, spec, status = {} } = pod
  const owner = metadata.ownerReferences?.find(({ controller }) => controller)
  return {
    metadata: {
      ...pick(metadata, ['name', 'namespace', 'uid', 'labels', 'deletionTimestamp']),
      annotations: consulKeys(metadata.annotations),
      ownerReferences: owner ? [pick(owner, ['kind', 'name', 'controller'])] : NONE,
    },
    spec: {
      ...pick(spec, ['nodeName', 'serviceAccountName', 'hostname', 'subdomain']),
      ...(isWindowsPod(pod) && { os: { name: 'windows' } }),
      containers: spec.containers.map(({ name, ports }) => (ports ? { name, ports } : { name })),
      initContainers: (spec.initContainers ?? []).flatMap(trimInitContainer),
    },
    status: { ...pick(status, ['phase', 'podIP', 'podIPs', 'hostIP']), conditions: isPodReady(pod) ? READY : NONE },
  }
}

function trimInitContainer(container: Container): readonly Container[] {
  const { name, command, ports } = container
  if (name !== INIT_CONTAINER_NAME)
    return ports && isNativeSidecar(container) ? [{ name, ports, restartPolicy: 'Always' }] : []
  const words: readonly unknown[] = Array.isArray(command) ? command : []
  const flags = words.filter((word) => typeof word === 'string' && word.startsWith(SERVER_ADDRESS_FLAG))
  const identity = container.env?.find(isIdentityVariable)
  return [{ name, command: flags, ...(identity && { env: [identity] }) }]
}

/** Keeps the fields of a Service that registration and the commands read. */
export const trimService = ({ metadata, spec = {}, status }: TrimmedKubeService): TrimmedKubeService => ({
  metadata: {
    ...pick(metadata, ['name', 'namespace', 'uid', 'creationTimestamp']),
    labels: consulKeys(metadata.labels),
  },
  spec: pick(spec, [
    ...(['type', 'clusterIP', 'clusterIPs', 'externalIPs', 'selector', 'ports'] as const),
    ...(['publishNotReadyAddresses', 'sessionAffinity', 'trafficDistribution', 'internalTrafficPolicy'] as const),
  ]),
  ...(status?.loadBalancer?.ingress && {
    status: { loadBalancer: { ingress: status.loadBalancer.ingress.map((each) => pick(each, ['ip', 'ipMode'])) } },
  }),
})

const NOT_READY = { ready: false } as const
const IS_READY = { ready: true } as const

/** Keeps the fields of an EndpointSlice that registration and the commands read. */
export const trimEndpointSlice = ({ metadata, ports, endpoints }: EndpointSlice): EndpointSlice => ({
  metadata: {
    ...pick(metadata, ['name', 'namespace']),
    labels: { [SERVICE_NAME_LABEL]: metadata.labels?.[SERVICE_NAME_LABEL] ?? '' },
  },
  ports: (ports ?? []).map((port) => pick(port, ['name', 'port'])),
  endpoints: (endpoints ?? []).map(({ addresses, conditions, targetRef }) => ({
    addresses,
    conditions: conditions?.ready === false ? NOT_READY : IS_READY,
    ...(targetRef && { targetRef: pick(targetRef, ['name']) }),
  })),
})

/** Every synced instance repeats its Service's tags and meta. */
export const MAX_SYNC_ANNOTATION_BYTES = 8_192
/** Longer than any valid value of the other annotations. */
const MAX_SYNC_OPTION_BYTES = 256

/** Like `trimService()`, with the fields that catalog sync reads. */
export function trimSyncedService(service: TrimmedKubeService): TrimmedKubeService {
  const { metadata, spec } = trimService(service)
  const all = Object.entries(consulKeys(service.metadata.annotations))
  const options = all
    .filter(([key]) => /\/service-(?:sync|name|port|weight)$/.test(key))
    // A slice of a string would keep the whole string in memory.
    .map(([key, value]) => [key, Buffer.from(value).toString('utf8', 0, MAX_SYNC_OPTION_BYTES)])
  const repeated = all.filter(([key]) => /\/service-(?:tags$|meta-)/.test(key))
  const hasOversizedAnnotations = Buffer.byteLength(JSON.stringify(repeated)) > MAX_SYNC_ANNOTATION_BYTES
  const annotations = Object.fromEntries(hasOversizedAnnotations ? options : [...options, ...repeated])
  const ingress = service.status?.loadBalancer?.ingress?.map((each) => pick(each, ['ip', 'ipMode', 'hostname']))
  return {
    metadata: { ...metadata, annotations },
    spec: { ...spec, ...pick(service.spec ?? {}, ['ipFamilies']) },
    hasOversizedAnnotations,
    ...(ingress && { status: { loadBalancer: { ingress } } }),
  }
}

/** Like `trimEndpointSlice()`, with the fields that catalog sync reads. */
export function trimSyncedEndpointSlice(slice: EndpointSlice): EndpointSlice {
  const trimmed = trimEndpointSlice(slice)
  const endpoints = (trimmed.endpoints ?? []).map((each, at) => ({
    nodeName: slice.endpoints?.[at]?.nodeName ?? '',
    ...each,
  }))
  return { ...trimmed, addressType: slice.addressType ?? '', endpoints }
}

/** Keeps a ServiceAccount's name and its mesh annotations. */
export const trimServiceAccount = ({ metadata }: KubeObject): KubeObject => ({
  metadata: { ...pick(metadata, ['name', 'namespace', 'uid']), annotations: consulKeys(metadata.annotations) },
})

/** Returns an object's `namespace/name`. */
export const namespacedNameOf = ({ metadata }: KubeObject): string => `${metadata.namespace ?? ''}/${metadata.name}`

/** All IPs of a pod. */
export const podIPsOf = ({ status }: MeshPod): readonly string[] =>
  status?.podIPs?.map(({ ip }) => ip) ?? (status?.podIP === undefined ? [] : [status.podIP])

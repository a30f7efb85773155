/**
 * Test fixture: builds Kubernetes objects, and shows the registrations and records that they lead to as short texts.
 */
import { errorMessageOf } from '#base'
import type { KubernetesService, ServicePort } from '#codec'
import type { KubeObject } from '../../api/kube-api.ts'
import { InjectionSettings } from '../../injection/injection-settings.ts'
import { DesiredCatalogModel, type ServerState } from '../cluster-model.ts'
import { InstanceIdAllocator } from '../instance-ids.ts'
import { DEFAULT_REGISTRATION_SETTINGS } from '../pod-authorization.ts'
import { buildPodRegistrations, type CatalogRegistration } from '../pod-instances.ts'
import {
  type EndpointSlice,
  type MeshPod,
  namespacedNameOf,
  SERVICE_NAME_LABEL,
  type ServicePortSpec,
  type TrimmedKubeService,
  trimEndpointSlice,
  trimPod,
  trimService,
} from '../trimmed-objects.ts'

const prefixed = (values: Readonly<Record<string, string>>) =>
  Object.fromEntries(Object.entries(values).map(([key, value]) => [`consul.hashicorp.com/${key}`, value]))

function metadataOf(key: string) {
  const [namespace = '', name = ''] = key.split('/')
  return { namespace, name, uid: `uid-${namespace}-${name}` }
}

export interface PodFields {
  /** By default, `app` is the pod's name up to its first `-`. */
  readonly labels?: Readonly<Record<string, string>>
  /** Keys omit the `consul.hashicorp.com/` prefix. */
  readonly annotations?: Readonly<Record<string, string>>
  readonly ports?: Readonly<Record<string, number>>
  readonly isFlat?: boolean
  readonly isReady?: boolean
  readonly podIP?: string
  readonly owner?: { readonly kind: string; readonly name: string }
  readonly spec?: Partial<MeshPod['spec']>
}

/** A running pod with transparent proxy. @param key - `namespace/name` */
export function testPod(key: string, fields: PodFields = {}): MeshPod {
  const { isFlat = false, isReady = true, podIP = '10.1.0.1', ports = {}, owner } = fields
  const status = { 'connect-inject-status': 'injected' }
  const marks = {
    ...status,
    'defaults-status': '0.6',
    'transparent-proxy-status': 'enabled',
    ...(isFlat ? {} : { 'namespaces-status': 'enabled' }),
  }
  const metadata = metadataOf(key)
  return {
    metadata: {
      ...metadata,
      labels: { app: metadata.name.split('-')[0] ?? '', ...prefixed(status), ...fields.labels },
      annotations: prefixed({ ...marks, ...fields.annotations }),
      ownerReferences: owner ? [{ ...owner, controller: true }] : [],
    },
    spec: {
      nodeName: 'n1',
      containers: [
        { name: 'main', ports: Object.entries(ports).map(([name, containerPort]) => ({ name, containerPort })) },
      ],
      ...fields.spec,
    },
    status: { podIP, hostIP: '10.0.0.1', conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }] },
  }
}

/** Builds a Service. By default it has a ClusterIP, and its `app` selector is its name up to the first `-`. */
export function testService(
  key: string,
  ports: readonly ServicePortSpec[] = [{ port: 80, targetPort: 8080 }],
  spec: TrimmedKubeService['spec'] = {},
  labels: Readonly<Record<string, string>> = {},
): TrimmedKubeService {
  const metadata = { ...metadataOf(key), labels: prefixed(labels) }
  return {
    metadata,
    spec: { selector: { app: metadata.name.split('-')[0] ?? '' }, clusterIP: '10.2.0.1', ports, ...spec },
  }
}

/** The only EndpointSlice of a Service. */
export function testSlice(key: string, addresses: readonly string[], port = 8080): EndpointSlice {
  const metadata = metadataOf(key)
  return {
    metadata: { ...metadata, labels: { [SERVICE_NAME_LABEL]: metadata.name } },
    ports: [{ port }],
    endpoints: addresses.map((address) => ({ addresses: [address] })),
  }
}

export const testAccount = (key: string, serviceName: string): KubeObject => ({
  metadata: { ...metadataOf(key), annotations: prefixed({ 'service-name': serviceName }) },
})

export interface SidecarProxy {
  readonly DestinationServiceName: string
  readonly LocalServiceAddress: string
  readonly LocalServicePort?: number
  readonly LocalServicePorts?: readonly Partial<ServicePort>[]
  readonly Config: Readonly<Record<string, unknown>>
  readonly Upstreams?: readonly { readonly DestinationName: string }[]
}

/** Replaces the digests in port names with `#`. */
const portText = (name = '', isDefault = false, protocol = '') =>
  `${name.replace(/-[0-9a-f]{20}$/, '#')}${isDefault ? '*' : ''}${protocol && `/${protocol}`}`

/** `SERVICE CLUSTERIPS PORT>NAME…`, with `*` on the main port, followed by the flags. */
export function recordText(record: KubernetesService): string {
  const ports = (record.Ports ?? []).map(
    ({ Port, Name, Default, Protocol }) => `${Port}>${portText(Name, Default, Protocol)}`,
  )
  const flags = (['AnyPort', 'DialedDirectly', 'SessionAffinity'] as const).filter((flag) => record[flag])
  return [record.Service, record.ClusterIPs?.join() || '-', ...ports, ...flags, ...(record.Hosts ?? [])].join(' ')
}

/** Feeds objects to a DesiredCatalogModel as the informers do, and keeps what a controller would have written. */
export class TestCluster {
  readonly registered = new Map<string, readonly CatalogRegistration[]>()
  readonly published = new Map<string, readonly KubernetesService[]>()
  readonly pods = new Map<string, MeshPod>()
  readonly services = new Map<string, TrimmedKubeService>()
  readonly slices = new Map<string, EndpointSlice>()
  readonly model: DesiredCatalogModel
  readonly #settings: InjectionSettings
  readonly #servers: ServerState

  constructor(settings: Partial<InjectionSettings> = {}, servers: Partial<ServerState> = {}) {
    this.#settings = InjectionSettings.of({ enabled: true, allowNamespaces: ['*'], ...settings })
    this.#servers = { rights: undefined, flatNamesOf: () => [], recordsOf: () => [], ...servers }
    this.model = new DesiredCatalogModel(this.#settings, DEFAULT_REGISTRATION_SETTINGS)
  }

  put(...objects: readonly (MeshPod | TrimmedKubeService | EndpointSlice)[]): this {
    const { model } = this
    for (const object of objects) {
      if (isPod(object)) replace(this.pods, namespacedNameOf(object), trimPod(object), model.onPod)
      else if ('endpoints' in object)
        replace(this.slices, namespacedNameOf(object), trimEndpointSlice(object), model.onSlice)
      else replace(this.services, namespacedNameOf(object), trimService(object as TrimmedKubeService), model.onService)
    }
    return this
  }

  deletePod(key: string): void {
    replace(this.pods, key, undefined, this.model.onPod)
  }

  deleteService(key: string): void {
    replace(this.services, key, undefined, this.model.onService)
  }

  /** @returns how many pods and Services had to be looked at */
  sync(): number {
    const { model } = this
    const { pods, services } = model.update(this.#servers)
    for (const uid of pods) {
      const plan = model.planOf(uid)
      const { isShared, isServedOutside } = model
      const context = {
        settings: this.#settings,
        idOf: new InstanceIdAllocator('consul').idOf,
        isShared,
        isServedOutside,
      }
      if (plan === undefined) this.registered.delete(uid)
      else this.registered.set(uid, buildPodRegistrations(plan, context))
    }
    for (const key of services) {
      if (model.outcomeOf(key).records.length === 0) this.published.delete(key)
      else this.published.set(key, model.outcomeOf(key).records)
    }
    return pods.size + services.size + (model.dropUnusedPorts() ? this.sync() : 0)
  }

  /** The sidecar registrations of a pod, the primary first. */
  sidecars(key: string): readonly (CatalogRegistration & { readonly proxy: SidecarProxy })[] {
    this.sync()
    return (this.registered.get(metadataOf(key).uid) ?? [])
      .filter(({ Service }) => Service['Kind'])
      .map((each) => ({ ...each, proxy: each.Service['Proxy'] as SidecarProxy }))
  }

  /** `SERVICE:DEFAULTPORT NAME=PORT…` for each sidecar, followed by `critical` if it is not healthy. */
  sidecarTexts(key: string): readonly string[] {
    return this.sidecars(key).map(({ proxy, Check }) => {
      const ports = (proxy.LocalServicePorts ?? []).map(
        ({ Name, Port, Default, Protocol }) => `${portText(Name, Default, Protocol)}=${Port}`,
      )
      const health = Check.Status === 'passing' ? [] : [Check.Status]
      return [`${proxy.DestinationServiceName}:${proxy.LocalServicePort ?? 0}`, ...ports, ...health].join(' ')
    })
  }

  records(key: string): readonly string[] {
    this.sync()
    return (this.published.get(key) ?? []).map(recordText)
  }

  /** The message of the Event on the pod or Service; empty if there is none. */
  problem(key: string): string {
    this.sync()
    const problem = this.model.planOf(metadataOf(key).uid)?.warning ?? this.model.outcomeOf(key).problem
    return problem === undefined ? '' : errorMessageOf(problem)
  }
}

const isPod = (object: KubeObject & { readonly spec?: object }): object is MeshPod =>
  'containers' in (object.spec ?? {})

function replace<T>(
  objects: Map<string, T>,
  key: string,
  now: T | undefined,
  report: (now: T | undefined, before: T | undefined) => void,
): void {
  const before = objects.get(key)
  if (now === undefined) objects.delete(key)
  else objects.set(key, now)
  if (now !== before) report(now, before)
}

/**
 * Builds the Deployment, Service and ServiceAccount of a Gateway API gateway from the chart's templates. No I/O.
 */
import { hash } from 'node:crypto'
import type { KubeObject, ObjectMeta } from '../api/kube-api.ts'
import { CONNECT_INJECT_KEY } from '../injection/annotations.ts'
import type { PodServerConnection } from '../injection/injected-pod.ts'
import { CERTIFICATES_MOUNT_PATH } from './certificates.ts'
import { toUniqueDnsLabel } from './gateway-names.ts'
import { copiedGatewayAnnotations, infrastructureMetadata, requestedTrafficPolicy } from './infrastructure.ts'
import type { GatewayPlan } from './plan.ts'

/** Placeholder for the gateway's name in the templates. */
const PLACEHOLDER = 'GATEWAY-NAME'
/** Annotation with a hash of the desired object, used to detect whether an update is needed. */
export const CONTENT_HASH_ANNOTATION = 'hanse/content'
/** Annotation that distinguishes the pods of a Gateway from those of a deleted Gateway with the same name. */
export const GATEWAY_UID_ANNOTATION = 'hanse/gateway-uid'
const GATEWAY_NAME_LABEL = 'gateway.networking.k8s.io/gateway-name'
const CLASS_NAME_LABEL = 'gateway.networking.k8s.io/gateway-class-name'
/** No selector uses these labels, so a Gateway may replace the chart's. */
const RECOMMENDED_LABEL_PREFIX = 'app.kubernetes.io/'
const MAX_LABEL_LENGTH = 63

interface Manifest extends KubeObject {
  readonly spec?: Readonly<Record<string, unknown>>
}

interface InitContainer {
  readonly args: readonly string[]
  readonly env: readonly { readonly name: string }[]
}

/** The fields of the Deployment's pod template that are modified here. */
interface PodTemplate {
  readonly metadata?: Partial<ObjectMeta>
  readonly spec: {
    readonly volumes: readonly object[]
    readonly initContainers?: readonly InitContainer[]
    readonly containers: readonly {
      readonly volumeMounts: readonly object[]
      readonly ports?: readonly { readonly name?: string }[]
    }[]
  }
}

/** How a pod outside the release's namespace verifies the servers and logs in. */
export type GatewayPodAuthSettings = Pick<PodServerConnection, 'caPem' | 'authMethod'>

/** Whether a Kubernetes object is a gateway workload that was created by the controller of this Helm release. */
export const isGatewayWorkloadOfRelease = (
  release: string,
  { metadata: { labels, annotations } }: KubeObject,
): boolean =>
  labels?.['component'] === 'api-gateway' &&
  labels['release'] === release &&
  annotations?.[CONTENT_HASH_ANNOTATION] !== undefined

/**
 * The gateway's distinct ports. A listener whose certificate or CA is missing still counts, so that the Service does
 * not lose its address.
 */
export const gatewayListenerPorts = ({ listeners, listenerSets }: GatewayPlan): readonly number[] => [
  ...new Set(
    [...listeners, ...listenerSets.flatMap((each) => each.listeners)].flatMap(({ listener, problems }) =>
      problems.some(({ type, reason }) => type === 'Accepted' && reason !== 'NoValidCACertificate')
        ? []
        : [listener.port],
    ),
  ),
]

/**
 * Returns the Kubernetes objects of one gateway.
 *
 * @param manifests - the chart's templates, with a placeholder for the name
 * @param owner - owner reference for garbage collection
 * @param copiedAnnotations - the keys of the Gateway's annotations that its Service gets
 */
export function buildGatewayWorkloads(
  manifests: readonly unknown[],
  plan: GatewayPlan,
  owner: object,
  credentials: GatewayPodAuthSettings = { caPem: '', authMethod: '' },
  copiedAnnotations: readonly string[] = [],
): readonly KubeObject[] {
  const { shortName, namespace } = plan.placement
  const objects: readonly Manifest[] = JSON.parse(JSON.stringify(manifests).replaceAll(PLACEHOLDER, shortName))
  return objects.map((object) => {
    const isService = object.kind === 'Service'
    const copied = isService ? copiedGatewayAnnotations(plan.gateway, copiedAnnotations) : {}
    const metadata = { ...withInfrastructure(object.metadata, plan, isService, copied), namespace }
    const made = { ...object, metadata, ...specOf(object, plan, credentials) }
    const content = hash('sha256', JSON.stringify([made, owner])).slice(0, 16)
    const annotations = { ...metadata.annotations, [CONTENT_HASH_ANNOTATION]: content }
    return { ...made, metadata: { ...metadata, annotations, ownerReferences: [owner] } }
  })
}

const asLabel = (name: string): string => (name.length > MAX_LABEL_LENGTH ? toUniqueDnsLabel(name) : name)

function withInfrastructure<T extends Partial<ObjectMeta>>(
  metadata: T,
  plan: GatewayPlan,
  isService: boolean,
  copied: ObjectMeta['annotations'] = {},
): T {
  const { gateway, placement } = plan
  const requested = infrastructureMetadata(gateway, placement.isNamespaced)
  const annotations = {
    ...metadata.annotations,
    ...copied,
    ...(isService ? requested.serviceAnnotations : requested.annotations),
  }
  const names = placement.isNamespaced && {
    [GATEWAY_NAME_LABEL]: asLabel(gateway.metadata.name),
    [CLASS_NAME_LABEL]: asLabel(gateway.spec.gatewayClassName),
  }
  const recommended = Object.entries(requested.labels ?? {}).filter(([key]) => key.startsWith(RECOMMENDED_LABEL_PREFIX))
  return {
    ...metadata,
    labels: { ...requested.labels, ...metadata.labels, ...Object.fromEntries(recommended), ...names },
    ...(Object.keys(annotations).length > 0 && { annotations }),
  }
}

function specOf({ kind, spec }: Manifest, plan: GatewayPlan, credentials: GatewayPodAuthSettings): object {
  if (kind === 'Service') {
    const ports = gatewayListenerPorts(plan).map((port) => ({
      name: `gateway-${port}`,
      port,
      targetPort: port,
      protocol: 'TCP',
    }))
    const loadBalancerIP = spec?.['type'] === 'LoadBalancer' ? plan.addresses.requested : undefined
    // Kubernetes rejects the field in a ClusterIP Service.
    const policy = spec?.['type'] !== 'ClusterIP' && requestedTrafficPolicy(plan.gateway).policy
    return {
      spec: {
        ...spec,
        ports,
        ...(loadBalancerIP && { loadBalancerIP }),
        ...(policy && { externalTrafficPolicy: policy }),
      },
    }
  }
  if (kind !== 'Deployment') return {}
  const template = withFreeListenerPorts(spec?.['template'] as PodTemplate, plan)
  const { isNamespaced } = plan.placement
  return {
    spec: {
      ...spec,
      template: isNamespaced ? namespacedPod(template, plan, credentials) : withCertificates(template, plan),
    },
  }
}

/** Turns a gateway's metrics off if one of its listeners needs their port. */
function withFreeListenerPorts(template: PodTemplate, plan: GatewayPlan): PodTemplate {
  const { metadata = {}, spec } = template
  const { initContainers = [], containers } = spec
  const clashing = gatewayListenerPorts(plan).map((port) => `-prometheus-port=${port}`)
  if (!initContainers.some(({ args }) => args.some((arg) => clashing.includes(arg)))) return template
  return {
    metadata: { ...metadata, annotations: { ...metadata.annotations, 'prometheus.io/scrape': 'false' } },
    spec: {
      ...spec,
      initContainers: initContainers.map((each) => ({
        ...each,
        args: each.args.filter((arg) => !clashing.includes(arg)),
      })),
      containers: containers.map((each) => ({
        ...each,
        ports: (each.ports ?? []).filter(({ name }) => name !== 'metrics'),
      })),
    },
  }
}

/** Adapts the pod template for a gateway outside the Helm release's namespace, whose pods log in like injected pods. */
function namespacedPod(
  { metadata = {}, spec }: PodTemplate,
  plan: GatewayPlan,
  credentials: GatewayPodAuthSettings,
): PodTemplate {
  const replacements = [`-pod=${plan.placement.namespace}/$(POD_NAME)`, `-method=${credentials.authMethod}`]
  const flagOf = (argument: string) => argument.split('=')[0]
  const initContainers = (spec.initContainers ?? []).map(({ args, env, ...container }) => ({
    ...container,
    args: [...args.map((arg) => replacements.find((each) => flagOf(each) === flagOf(arg)) ?? arg), '-namespaced'],
    env: env.map((each) => (each.name === 'HANSE_CA_PEM' ? { name: each.name, value: credentials.caPem } : each)),
  }))
  const { annotations, ...rest } = withInfrastructure(metadata, plan, false)
  const own = { [CONNECT_INJECT_KEY]: 'false', [GATEWAY_UID_ANNOTATION]: plan.gateway.metadata.uid ?? '' }
  return { metadata: { ...rest, annotations: { ...annotations, ...own } }, spec: { ...spec, initContainers } }
}

/**
 * Mounts the certificate Secrets, so that private keys exist only in the Secrets and in the pods that serve them. The
 * volumes are not optional, so a ready pod has all of its certificates.
 */
function withCertificates({ spec, ...template }: PodTemplate, { secrets }: GatewayPlan): PodTemplate {
  const names = secrets.map((secretName, index) => ({ name: `certificate-${index}`, secretName }))
  const volumes = names.map(({ name, secretName }) => ({ name, secret: { secretName } }))
  const mounts = names.map(({ name, secretName }) => ({
    ...{ name, mountPath: `${CERTIFICATES_MOUNT_PATH}/${secretName}`, readOnly: true },
  }))
  const containers = spec.containers.map((each) => ({ ...each, volumeMounts: [...each.volumeMounts, ...mounts] }))
  return { ...template, spec: { ...spec, volumes: [...spec.volumes, ...volumes], containers } }
}

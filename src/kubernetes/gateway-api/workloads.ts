/**
 * Builds the Deployment, Service and ServiceAccount of a Gateway API gateway from the chart's templates. No I/O.
 */
import { hash } from 'node:crypto'
import type { KubeObject } from '../api/kube-api.ts'
import { CERTIFICATES_MOUNT_PATH, type GatewayPlan } from './plan.ts'
import { serviceAnnotations } from './supported-fields.ts'

/** Placeholder for the gateway's name in the templates. */
const PLACEHOLDER = 'GATEWAY-NAME'
/** Annotation with a hash of the desired object, used to detect whether an update is needed. */
export const CONTENT_HASH_ANNOTATION = 'hanse/content'

interface Manifest extends KubeObject {
  readonly spec?: Readonly<Record<string, unknown>>
}

/** The Deployment fields that are modified here. */
interface Workload extends KubeObject {
  readonly spec: {
    readonly template: {
      readonly spec: {
        readonly volumes: readonly object[]
        readonly containers: readonly { readonly volumeMounts: readonly object[] }[]
      }
    }
  }
}

/** Whether a Kubernetes object is a gateway workload that was created by the controller of this Helm release. */
export const isWorkloadOf = (release: string, { metadata: { labels, annotations } }: KubeObject): boolean =>
  labels?.['component'] === 'api-gateway' &&
  labels['release'] === release &&
  annotations?.[CONTENT_HASH_ANNOTATION] !== undefined

/**
 * The gateway's distinct ports. A listener whose certificate is missing still counts, so that the Service does not lose
 * its address.
 */
export const portsOf = ({ listeners }: GatewayPlan): readonly number[] => [
  ...new Set(
    listeners.flatMap(({ listener, problems }) =>
      problems.some(({ type }) => type === 'Accepted') ? [] : [listener.port],
    ),
  ),
]

/**
 * Returns the Kubernetes objects of one gateway.
 *
 * @param manifests - the chart's templates, with a placeholder for the name
 * @param owner - owner reference for garbage collection
 */
export function workloadsOf(manifests: readonly unknown[], plan: GatewayPlan, owner: object): readonly KubeObject[] {
  const text = JSON.stringify(manifests).replaceAll(PLACEHOLDER, plan.name)
  const objects: readonly Manifest[] = JSON.parse(text)
  return objects.map((object) => {
    const made = withSpec(object, plan)
    const { metadata } = made
    const annotations = {
      ...metadata.annotations,
      [CONTENT_HASH_ANNOTATION]: hash('sha256', JSON.stringify([made, owner])).slice(0, 16),
    }
    return { ...made, metadata: { ...metadata, annotations, ownerReferences: [owner] } }
  })
}

function withSpec(object: Manifest, plan: GatewayPlan): KubeObject {
  if (object.kind === 'Service') {
    const ports = portsOf(plan).map((port) => ({ name: `gateway-${port}`, port, targetPort: port, protocol: 'TCP' }))
    const requested = serviceAnnotations(plan.gateway)
    const annotations = Object.keys(requested).length > 0 && {
      annotations: { ...object.metadata.annotations, ...requested },
    }
    return {
      ...object,
      metadata: { ...object.metadata, ...annotations },
      spec: { ...object.spec, ports },
    } as KubeObject
  }
  return object.kind === 'Deployment' ? withCertificates(object as Workload, plan) : object
}

/** Mounts the certificate Secrets, so that private keys exist only in the Secrets and in the pods that serve them. */
function withCertificates(deployment: Workload, { secrets }: GatewayPlan): KubeObject {
  const { spec } = deployment.spec.template
  const names = secrets.map((secretName, index) => ({ name: `certificate-${index}`, secretName }))
  const volumes = names.map(({ name, secretName }) => ({ name, secret: { secretName, optional: true } }))
  const mounts = names.map(({ name, secretName }) => ({
    ...{ name, mountPath: `${CERTIFICATES_MOUNT_PATH}/${secretName}`, readOnly: true },
  }))
  const containers = spec.containers.map((each) => ({ ...each, volumeMounts: [...each.volumeMounts, ...mounts] }))
  const pod = { ...spec, volumes: [...spec.volumes, ...volumes], containers }
  return {
    ...deployment,
    spec: { ...deployment.spec, template: { ...deployment.spec.template, spec: pod } },
  } as KubeObject
}

/**
 * Decides whether a Kubernetes Service is synced, and builds the fields that all of its instances share. No I/O.
 *
 * The controller registers with its own token, so it must reject whatever a Service's author may not choose.
 *
 * Source: Consul's documentation of service sync.
 */
import { foldCase, resolveNaming } from '#base'
import type { ServiceNameUsage } from '#codec'
import {
  CLUSTER_META_KEY,
  NAMESPACE_SEPARATOR,
  SYNC_MANAGED_BY_META_VALUE,
  SYNC_META_KEYS,
  splitQualifiedName,
} from '#mesh'
import { reservedServiceNames } from '../controller/pod-release.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import { AnnotationReader, invalidAnnotationError } from '../injection/annotations.ts'
import { checkReservedServiceName } from '../registration/pod-authorization.ts'
import { MAX_SYNC_ANNOTATION_BYTES, type TrimmedKubeService } from '../registration/trimmed-objects.ts'

const SERVICE_NAME = /^[A-Za-z0-9][\w.-]{0,127}$/
/** Together with the controller's own keys, these stay within an instance's limit of 64. */
const MAX_ANNOTATED_META = 32
const MAX_PORT_META = 24
const MAX_META_VALUE_BYTES = 512
/** The meta keys by which the servers and controllers recognize an instance's owner and pod. */
const RESERVED_META =
  /^(?:consul-|hanse-|external-k8s-)|^(?:external-source|managed-by|synthetic-node|pod-(?:name|uid)|k8s-(?:hostname|namespace|service-name))$/i

/** The part of a registration that is the same for all instances of a Service. */
export interface SyncedDefinition {
  readonly Service: string
  readonly Tags: readonly string[]
  readonly Meta: Readonly<Record<string, string>>
  readonly Weights: { readonly Passing: number; readonly Warning: number }
}

const nameDenied = (reason: string) => kubernetesError('SYNC_NAME_DENIED', { reason })

/**
 * Returns a Service's name in the catalog; undefined if it is not to be synced.
 * @throws ANNOTATION_INVALID, SYNC_NAME_DENIED
 */
export function syncedNameOf({ metadata, spec }: TrimmedKubeService, settings: ControllerSettings): string | undefined {
  const { catalogSync: sync, injection } = settings
  const { type = 'ClusterIP' } = spec ?? {}
  if (type === 'ExternalName' || (type === 'ClusterIP' && !sync.syncClusterIPServices)) return undefined
  const annotations = new AnnotationReader(metadata.annotations)
  if (!annotations.bool('service-sync', sync.default)) return undefined
  const chosen = annotations.text('service-name')
  if (chosen !== '' && !SERVICE_NAME.test(chosen))
    throw invalidAnnotationError('service-name', chosen, 'at most 128 letters, digits, "-", "_" and "."')
  const isQualified = resolveNaming(injection).hasQualifiedNames && chosen.includes(NAMESPACE_SEPARATOR)
  if (isQualified && splitQualifiedName(foldCase(chosen)).namespace !== metadata.namespace)
    throw nameDenied(`the service name "${chosen}" belongs to another namespace`)
  const name =
    chosen || sync.consulPrefix + metadata.name + (sync.addK8SNamespaceSuffix ? `-${metadata.namespace}` : '')
  const reserved = checkReservedServiceName(name, reservedServiceNames(settings))
  if (reserved !== undefined) throw nameDenied(reserved)
  return name
}

/** A Service's right to its name. A `shared` name keeps the Service's instances in the catalog, but outside the mesh. */
export type NameHold = 'none' | 'held' | 'shared'

/**
 * Decides whether a Service has a name. The mesh's use of a name keeps new Services out, and removes no instance.
 *
 * Only instances of the mesh make a held name a shared one: any Service without ready pods has a record, and an operator
 * may link a synced service to a terminating gateway. It stays shared for as long as it would be denied to a new Service,
 * so that the Service does not get the calls of a mesh service whose instances are gone for a while.
 */
export function decideNameHold(
  usage: ServiceNameUsage | undefined,
  namespace: string,
  before: NameHold,
): { readonly hold: NameHold; readonly problem?: Error } {
  const reason = usage && findNameConflict(usage, namespace)
  if (!usage || reason === undefined || (before === 'held' && !usage.IsInMesh)) return { hold: 'held' }
  const facts = { reason, entry: `${namespace}/${usage.Name}` }
  if (before === 'none')
    return {
      hold: 'none',
      problem: nameDenied(`${reason}; an operator can add "${facts.entry}" to syncCatalog.allowedNames`),
    }
  return { hold: 'shared', problem: kubernetesError('SYNC_NAME_SHARED', facts) }
}

function findNameConflict({ Name, IsInMesh, IsConfigured, Namespaces }: ServiceNameUsage, namespace: string) {
  if (IsInMesh) return `"${Name}" is a service of the mesh`
  if (Namespaces?.some((each) => each !== namespace))
    return `the mesh uses "${Name}" for a Service in another namespace`
  if (IsConfigured && !Name.endsWith(`-${namespace}`)) return `a config entry of the mesh uses "${Name}"`
  return undefined
}

/** Omits and reports invalid tags, meta and weights, which are no reason to deregister a working service. */
export function buildSyncedDefinition(
  { metadata, spec, hasOversizedAnnotations }: TrimmedKubeService,
  name: string,
  { catalogSync, cluster }: ControllerSettings,
  isOutsideMesh: boolean,
): { readonly definition: SyncedDefinition; readonly problem: unknown } {
  const annotations = new AnnotationReader(metadata.annotations)
  let problem: unknown
  const omit = (reason: string) => {
    problem ??= kubernetesError('SYNC_INCOMPLETE', { reason })
  }
  if (hasOversizedAnnotations) omit(`its tags and meta exceed ${MAX_SYNC_ANNOTATION_BYTES} bytes`)
  const meta: (readonly [string, string])[] = []
  for (const [key, value] of Object.entries(annotations.group('service-meta-'))) {
    if (RESERVED_META.test(key) || !/^[\w-]+$/.test(key)) omit(`the meta key "${key}" is reserved or invalid`)
    else if (Buffer.byteLength(value) > MAX_META_VALUE_BYTES)
      omit(`the meta "${key}" exceeds ${MAX_META_VALUE_BYTES} bytes`)
    else if (meta.length >= MAX_ANNOTATED_META) omit(`it has more than ${MAX_ANNOTATED_META} meta keys`)
    else meta.push([key, value])
  }
  let weight = 1
  try {
    weight = annotations.int('service-weight', 1, { min: 1 })
  } catch (error) {
    problem ??= error
  }
  const ports = (spec?.ports ?? []).slice(0, MAX_PORT_META).map((each) => [`port-${each.name ?? ''}`, `${each.port}`])
  const Meta = {
    ...Object.fromEntries([...ports, ...meta]),
    'external-source': 'kubernetes',
    'managed-by': SYNC_MANAGED_BY_META_VALUE,
    [SYNC_META_KEYS.namespace]: metadata.namespace ?? '',
    [SYNC_META_KEYS.name]: metadata.name,
    ...(cluster !== '' && { [CLUSTER_META_KEY]: cluster }),
    ...(isOutsideMesh && { [SYNC_META_KEYS.outsideMesh]: 'true' }),
  }
  const Tags = [...new Set([catalogSync.k8sTag, ...annotations.escapedWords('service-tags')])]
  return { definition: { Service: name, Tags, Meta, Weights: { Passing: weight, Warning: 1 } }, problem }
}

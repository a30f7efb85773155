/**
 * Converts ServiceExport objects to the records that the Hanse servers store, and computes their conditions. No I/O.
 */

import { type ExportedEndpointSlice, ExportedPort, encode, type MultiClusterServices, ServiceExport } from '#codec'
import { findServiceExportProblem, isValidEndpointAddress, SERVICE_EXPORT_LIMITS, serviceExportId } from '#mesh'
import { NamespaceQuota } from '../api/namespace-quota.ts'
import { namespacedNameOf } from '../registration/trimmed-objects.ts'
import type { Condition, EndpointSliceObject, ExportableService, PortSpec, ServiceExportObject } from './objects.ts'

/** The timeout of a session affinity if the Service sets none. */
const DEFAULT_AFFINITY_SECONDS = 10_800
export const EXPORT_CONDITION_TYPES = ['Valid', 'Ready', 'Conflict']

/** The plan for one ServiceExport: either a `record` to publish, or `refusal` conditions that explain its rejection. */
export type ServiceExportPlan = { readonly object: ServiceExportObject } & (
  | { readonly record: ServiceExport; readonly refusal?: undefined }
  | { readonly record?: undefined; readonly refusal: readonly Condition[] }
)

export interface ServiceExportContext {
  isInMesh(namespace: string): boolean
  /** In `serviceOf` and `slicesOf`, `key` is the Service's `namespace/name`. */
  serviceOf(key: string): ExportableService | undefined
  slicesOf(key: string): readonly EndpointSliceObject[]
}

const condition = (type: string, isTrue: boolean, reason: string, message: string): Condition => ({
  ...{ type, status: isTrue ? 'True' : 'False' },
  ...{ reason, message },
})
const VALID = condition('Valid', true, 'Valid', 'The Service can be exported.')

const portsOf = (ports: readonly PortSpec[] | null | undefined): readonly ExportedPort[] =>
  (ports ?? []).flatMap(({ name = '', protocol = 'TCP', port, appProtocol = '' }) =>
    port ? [ExportedPort.of({ Name: name, Protocol: protocol, Port: port, AppProtocol: appProtocol })] : [],
  )

const byText =
  <T>(textOf: (item: T) => string) =>
  (a: T, b: T) =>
    textOf(a) < textOf(b) ? -1 : 1

const endpointCount = (slices: readonly ExportedEndpointSlice[]): number =>
  slices.reduce((sum, { Endpoints }) => sum + (Endpoints?.length ?? 0), 0)

/** Returns the first slices and endpoints that fit within both limits. */
function truncated(all: readonly ExportedEndpointSlice[], maxSlices: number, maxEndpoints: number) {
  const kept: ExportedEndpointSlice[] = []
  for (const slice of all.slice(0, maxSlices)) {
    const Endpoints = (slice.Endpoints ?? []).slice(0, maxEndpoints - endpointCount(kept))
    if (Endpoints.length > 0) kept.push({ ...slice, Endpoints })
  }
  return kept
}

/** Groups the endpoints, in an order that does not depend on how Kubernetes has spread them over slices. */
function endpointsOf(
  slices: readonly EndpointSliceObject[],
  limit: number,
): Pick<ServiceExport, 'Slices' | 'EndpointsOmitted'> {
  const described = slices.map((slice) => ({
    AddressType: slice.addressType,
    Ports: portsOf(slice.ports).toSorted(byText(({ Name }) => Name)),
    Endpoints: (slice.endpoints ?? [])
      .map(({ addresses, hostname = '', zone = '' }) => ({
        Address: addresses[0] ?? '',
        Hostname: hostname,
        Zone: zone,
      }))
      .filter(({ Address }) => isValidEndpointAddress(Address, slice.addressType)),
  }))
  const groups = Map.groupBy(
    described.filter(({ AddressType, Endpoints }) => AddressType !== 'FQDN' && Endpoints.length > 0),
    ({ AddressType, Ports }) => JSON.stringify([AddressType, Ports]),
  )
  const all = [...groups].sort(byText(([key]) => key)).flatMap(([, group]) => {
    const distinct = new Map(group.flatMap(({ Endpoints }) => Endpoints.map((each) => [each.Address, each] as const)))
    return group[0] ? { ...group[0], Endpoints: [...distinct.values()].sort(byText(({ Address }) => Address)) } : []
  })
  const { IPv4 = [], IPv6 = [] } = Object.groupBy(all, ({ AddressType }) => AddressType)
  // Leave IPv6 up to half of each limit, so that the callers of both families get endpoints of a large Service.
  const { slices: sliceLimit } = SERVICE_EXPORT_LIMITS
  const reserved = truncated(IPv6, sliceLimit / 2, limit / 2)
  const first = truncated(IPv4, sliceLimit - reserved.length, limit - endpointCount(reserved))
  const Slices = [...first, ...truncated(IPv6, sliceLimit - first.length, limit - endpointCount(first))]
  return { Slices, EndpointsOmitted: endpointCount(Slices) < endpointCount(all) }
}

function planExport(object: ServiceExportObject, context: ServiceExportContext): ServiceExportPlan {
  const invalid = (reason: string, message: string): ServiceExportPlan => ({
    object,
    refusal: [condition('Valid', false, reason, message), condition('Ready', false, 'Failed', message)],
  })
  const { name, namespace = '', creationTimestamp = '' } = object.metadata
  if (!context.isInMesh(namespace)) return invalid('NotInMesh', `The mesh excludes the namespace "${namespace}".`)
  const service = context.serviceOf(namespacedNameOf(object))
  if (service === undefined) return invalid('NoService', `The namespace has no Service "${name}".`)
  const { spec = {} } = service
  if (spec.type === 'ExternalName') return invalid('InvalidServiceType', 'An ExternalName Service cannot be exported.')
  if (service.isIgnored) return invalid('NotInMesh', 'The Service has the label consul.hashicorp.com/service-ignore.')
  const affinity = spec.sessionAffinityConfig?.clientIP?.timeoutSeconds ?? DEFAULT_AFFINITY_SECONDS
  const bare = ServiceExport.of({
    Namespace: namespace,
    Name: name,
    CreatedAt: Math.floor(Date.parse(creationTimestamp) / 1000) || 0,
    Headless: spec.clusterIP === 'None',
    Ports: portsOf(spec.ports),
    IPFamilies: spec.ipFamilies ?? ['IPv4'],
    SessionAffinitySeconds: spec.sessionAffinity === 'ClientIP' ? affinity : 0,
    InternalTrafficPolicy: spec.internalTrafficPolicy ?? '',
    TrafficDistribution: spec.trafficDistribution ?? '',
    Labels: object.spec?.exportedLabels ?? null,
    Annotations: object.spec?.exportedAnnotations ?? null,
  })
  const problem = findServiceExportProblem(bare)
  if (problem !== undefined) return invalid('Invalid', `The Service cannot be exported: ${problem}.`)
  const whole = { ...bare, ...endpointsOf(context.slicesOf(namespacedNameOf(object)), SERVICE_EXPORT_LIMITS.endpoints) }
  // If a manually created EndpointSlice is invalid, export the Service anyway and omit the endpoints: its virtual IP
  // works without endpoints.
  return { object, record: findServiceExportProblem(whole) === undefined ? whole : { ...bare, EndpointsOmitted: true } }
}

const withoutEndpoints = (record: ServiceExport): ServiceExport =>
  record.Slices?.length ? { ...record, Slices: null, EndpointsOmitted: true } : record

/**
 * Plans all exports. If the size limit is reached, endpoints are omitted from the newest exports first. An export is
 * rejected only if it exceeds a limit even without endpoints.
 */
export function planServiceExports(
  objects: readonly ServiceExportObject[],
  context: ServiceExportContext,
): readonly ServiceExportPlan[] {
  const { exports: limit, exportsPerNamespace, totalBytes, bytesPerNamespace } = SERVICE_EXPORT_LIMITS
  const count = new NamespaceQuota(exportsPerNamespace, limit)
  const bytes = new NamespaceQuota(bytesPerNamespace, totalBytes)
  const oldestFirst = objects.toSorted(byText((each) => `${each.metadata.creationTimestamp} ${namespacedNameOf(each)}`))
  const plans = oldestFirst.map((object): ServiceExportPlan => {
    const plan = planExport(object, context)
    if (plan.record === undefined) return plan
    const refused = (message: string) => ({ object, refusal: [VALID, condition('Ready', false, 'Failed', message)] })
    if (!count.take(plan.record.Namespace, 1))
      return refused(
        `At most ${limit} Services can be exported per cluster, and at most ${exportsPerNamespace} per namespace.`,
      )
    if (!bytes.take(plan.record.Namespace, serializeExport(withoutEndpoints(plan.record)).length))
      return refused(
        `Exports are limited to ${totalBytes} bytes per cluster and ${bytesPerNamespace} bytes per namespace.`,
      )
    return plan
  })
  // Give headless Services the remaining space first, because they cannot be called without their endpoints.
  const headlessFirst = plans
    .flatMap(({ record }) => record ?? [])
    .sort((a, b) => Number(b.Headless) - Number(a.Headless))
  const whole = new Set(
    headlessFirst.filter((each) =>
      bytes.take(each.Namespace, serializeExport(each).length - serializeExport(withoutEndpoints(each)).length),
    ),
  )
  return plans.map((plan) =>
    plan.record === undefined || whole.has(plan.record) ? plan : { ...plan, record: withoutEndpoints(plan.record) },
  )
}

/** Serializes an export for comparison and size checks, treating an empty list and null as equal. */
export const serializeExport = (record: ServiceExport): string =>
  Buffer.from(encode(ServiceExport, { ...record, Ports: record.Ports ?? [] })).toString('latin1')

/** Whether two records differ at most in their endpoints. */
export function isEqualIgnoringEndpoints(a: ServiceExport, b: ServiceExport | undefined): boolean {
  const noEndpoints = { Slices: null, EndpointsOmitted: false }
  return b !== undefined && serializeExport({ ...a, ...noEndpoints }) === serializeExport({ ...b, ...noEndpoints })
}

const NOT_SHARED =
  'Only this cluster imports the Service so far. If this persists, the possible causes are: this datacenter has left the federation; the primary datacenter is unreachable; the primary runs Consul; or the exports exceed a size limit of the federation, which the servers log.'
const NOT_GRANTED =
  'Only this cluster imports the Service. This datacenter joined the federation by invitation, so other datacenters ignore the export until it is granted. To allow the export, run `hanse federation grant -dc DATACENTER -add NAMESPACE_` in the primary datacenter.'

/**
 * Returns a function that gives an export's conditions.
 * @param servers - the servers' state; undefined while they are unreachable, in which case `Ready=True` is retained
 */
export function createExportConditionBuilder(
  servers: MultiClusterServices | undefined,
): (plan: ServiceExportPlan) => readonly Condition[] {
  const stored = new Map(servers?.Exports?.map((each) => [serviceExportId(each), each]))
  const imports = new Map(servers?.Imports?.map((each) => [serviceExportId(each), each]))
  const [shared, partial] = [new Set(servers?.Shared), new Set(servers?.SharedWithoutEndpoints)]
  const notGranted = new Set(servers?.NotGranted)
  return ({ object, record, refusal }) => {
    if (record === undefined) return refusal
    const id = serviceExportId(record)
    const merged = imports.get(id)
    if (merged === undefined || !isEqualIgnoringEndpoints(record, stored.get(id))) {
      const last = (type: string) => object.status?.conditions?.filter((each) => each.type === type) ?? []
      const [ready] = servers === undefined ? last('Ready').filter(({ status }) => status === 'True') : []
      const pending = condition('Ready', false, 'Pending', 'The Hanse servers have not stored the export yet.')
      return [VALID, ready ?? pending, ...last('Conflict')]
    }
    const conflicts = merged.Conflicts ?? []
    const omitted = partial.has(id)
      ? ' Because of a size limit, endpoints are omitted from its EndpointSlices and DNS records.'
      : ''
    return [
      VALID,
      shared.has(id)
        ? condition('Ready', true, 'Exported', `The Service is exported to the cluster set.${omitted}`)
        : notGranted.has(id)
          ? condition('Ready', false, 'NotGranted', NOT_GRANTED)
          : condition('Ready', false, 'Pending', NOT_SHARED),
      conflicts.length === 0
        ? condition('Conflict', false, 'NoConflicts', 'All exports of the Service agree.')
        : condition(
            'Conflict',
            true,
            [...new Set(conflicts.map(({ Reason }) => Reason))].join(','),
            conflicts.map(({ Message }) => Message).join(' '),
          ),
    ]
  }
}

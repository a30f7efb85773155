/**
 * Generates the CRDs from the config entry schemas, so that every new entry field also appears in its custom resource.
 * No I/O.
 *
 * Source: structural schemas,
 * https://kubernetes.io/docs/tasks/extend-kubernetes/custom-resources/custom-resource-definitions/
 */
import { configEntryFields, JwtRequirement, type Kind } from '#codec'
import { isPerDatacenterKind } from '#mesh'
import type { KubeResourceType } from '../api/kube-api.ts'
import { GATEWAY_POLICIES, ROUTE_AUTH_FILTERS } from '../gateway-api/jwt-policies.ts'
import { CONSUL_API_GROUP, type CustomResourceKind } from './custom-resources.ts'
import { PEERING_ACCEPTORS, PEERING_KINDS } from './peering-resources.ts'
import { PORT_EXCEPTIONS } from './port-exceptions.ts'

type Schema = Readonly<Record<string, unknown>>

/** Entry fields that are omitted from the spec: the entry's identity and server-set fields. */
const NOT_IN_SPEC = new Set([
  ...['Kind', 'Name', 'Namespace', 'Partition', 'Meta', 'Hash', 'CreateIndex', 'ModifyIndex', 'RaftIndex'],
  ...['Status', 'EnterpriseMeta'],
])
/** Intention source fields that servers compute, or that only Consul's legacy intentions have. */
const COMPUTED = /^(?:Legacy.*|Precedence)$/

const PRESERVED: Schema = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true }
/** A number of nanoseconds, or text such as "30s". */
const DURATION: Schema = { 'x-kubernetes-int-or-string': true, description: 'A duration such as "30s" or "1m30s"' }

const SCALARS: Readonly<Record<string, Schema>> = {
  string: { type: 'string' },
  bool: { type: 'boolean' },
  int: { type: 'integer' },
  uint: { type: 'integer', minimum: 0 },
  int64: { type: 'integer', format: 'int64' },
  uint64: { type: 'integer', format: 'int64', minimum: 0 },
  float: { type: 'number' },
  float32: { type: 'number' },
  duration: DURATION,
  time: { type: 'string', format: 'date-time' },
}

/**
 * Enum fields that the CRDs must validate, because the servers do not. Otherwise, a misspelled value would be accepted
 * and have no effect.
 *
 * Source: Consul's documentation of the config entries.
 */
const ENUM_VALUES: Readonly<Record<string, readonly string[]>> = {
  'MeshGateway.Mode': ['none', 'local', 'remote'],
  'spec.Mode': ['direct', 'transparent'],
  'spec.MutualTLSMode': ['strict', 'permissive'],
}

/**
 * Config entry fields that list services. In Consul's CRDs, the items of these lists may have `namespace` and
 * `partition` fields. Kubernetes prunes fields that a CRD does not declare, so without those two fields a rule meant
 * for one partition would apply to all partitions.
 */
const TENANCY_LISTS = new Set(['Sources[]', 'Overrides[]', 'Services[]', 'Callers[]'])
const TENANCY_FIELDS = {
  namespace: { type: 'string', description: 'The namespace of the service. Requires global.enableConsulNamespaces' },
  partition: { type: 'string', description: 'There is only "default"' },
}

/**
 * Converts a field name to its spelling in Consul's CRDs: "MeshGateway" → "meshGateway", "TLS" → "tls", "CAFile" →
 * "caFile".
 */
export function toCrdFieldName(field: string): string {
  const [capitals = ''] = /^[A-Z]+(?![a-z])|^[A-Z]/.exec(field) ?? []
  return capitals.toLowerCase() + field.slice(capitals.length)
}

/** Converts a field's type to an OpenAPI schema. @param name - the field's name */
function schemaOf(kind: Kind<unknown>, name = ''): Schema {
  const { inside, kindName } = kind
  if (inside !== undefined) {
    if ('fields' in inside) return objectSchema(inside.fields, name)
    if ('list' in inside) return { type: 'array', items: schemaOf(inside.list, `${name}[]`) }
    return inside.map.kindName === 'any' ? PRESERVED : { type: 'object', additionalProperties: schemaOf(inside.map) }
  }
  return SCALARS[kindName] ?? { 'x-kubernetes-preserve-unknown-fields': true }
}

function objectSchema(
  fields: Readonly<Record<string, Kind<unknown>>>,
  name: string,
  leftOut: ReadonlySet<string> = new Set(),
): Schema {
  const properties = Object.entries(fields).flatMap(([field, kind]) => {
    if (leftOut.has(field) || COMPUTED.test(field)) return []
    const words = ENUM_VALUES[`${name}.${field}`]
    const schema = words === undefined ? schemaOf(kind, field) : { type: 'string', enum: ['', ...words] }
    return [[toCrdFieldName(kind.traits?.jsonName ?? field), schema]]
  })
  const places = TENANCY_LISTS.has(name) ? TENANCY_FIELDS : {}
  return { type: 'object', properties: { ...places, ...Object.fromEntries(properties) } }
}

function specSchema({ entryKind }: CustomResourceKind): Schema {
  const { properties, ...rest } = objectSchema(configEntryFields(entryKind), 'spec', NOT_IN_SPEC)
  if (entryKind !== 'service-intentions') return { ...rest, properties }
  const destination = {
    type: 'object',
    properties: { name: { type: 'string' }, ...TENANCY_FIELDS },
  }
  return { ...rest, properties: { destination, ...(typeof properties === 'object' ? properties : {}) } }
}

const CONDITION = {
  type: 'object',
  required: ['status', 'type'],
  properties: {
    ...Object.fromEntries(
      ['type', 'status', 'reason', 'message', 'lastTransitionTime'].map((name) => [name, { type: 'string' }]),
    ),
    // With this field, `kubectl wait` and `hanse connect status -wait` ignore the condition from before an edit.
    observedGeneration: { type: 'integer' },
  },
}

const ENFORCEABLE_COLUMN = {
  name: 'Enforceable',
  type: 'string',
  description: "Whether the destination's pods have sidecars",
  jsonPath: '.status.conditions[?(@.type=="Enforceable")].status',
}

/** Returns the CRD of one kind. */
export function crdManifest(kind: CustomResourceKind): object {
  return manifestOf(kind, {
    shortNames: [kind.entryKind],
    root: {
      description: `The config entry "${kind.entryKind}" of ${isPerDatacenterKind(kind.entryKind) ? 'this' : 'the primary'} datacenter`,
    },
    spec: specSchema(kind),
    columns: [
      {
        name: 'Synced',
        type: 'string',
        description: 'Whether the resource is in effect in this cluster',
        jsonPath: '.status.conditions[?(@.type=="Synced")].status',
      },
      {
        name: 'Last Synced',
        type: 'date',
        description: 'When a version of the resource last took effect in this cluster',
        jsonPath: '.status.lastSyncedTime',
      },
    ],
    lastColumns: [
      {
        name: 'Published',
        type: 'string',
        description: 'Whether the config entry is in the primary datacenter',
        jsonPath: '.status.conditions[?(@.type=="Published")].status',
      },
      ...(kind.entryKind === 'service-intentions' ? [ENFORCEABLE_COLUMN] : []),
    ],
  })
}

/** Returns the CRD of PortException. Its schema is all the validation that the resource needs. */
export const portExceptionManifest = (): object =>
  manifestOf(PORT_EXCEPTIONS, {
    shortNames: ['port-exception'],
    root: { description: 'Opens ports of pods in this namespace to clients outside the mesh', required: ['spec'] },
    spec: {
      type: 'object',
      required: ['service', 'ports'],
      properties: {
        service: {
          type: 'string',
          pattern: '^[a-z0-9][a-z0-9.-]{0,127}$',
          description: 'The identity of the pods, or a Service that selects them',
        },
        ports: {
          type: 'array',
          minItems: 1,
          maxItems: 64,
          items: { type: 'integer', minimum: 1, maximum: 65_535 },
          description: 'Container ports',
        },
      },
    },
    columns: [
      { name: 'Service', type: 'string', jsonPath: '.spec.service' },
      { name: 'Ports', type: 'string', jsonPath: '.spec.ports' },
      { name: 'Synced', type: 'string', jsonPath: '.status.conditions[?(@.type=="Synced")].status' },
    ],
  })

/** Returns the CRDs with which API gateways require JWTs. */
export function gatewayJwtManifests(): readonly object[] {
  const jwt = { type: 'object', properties: { jwt: schemaOf(JwtRequirement) } }
  const text = { type: 'string' }
  const columns = ['Accepted', 'ResolvedRefs'].map((name) => ({
    ...{ name, type: 'string', jsonPath: `.status.conditions[?(@.type=="${name}")].status` },
  }))
  const targetRef = {
    type: 'object',
    required: ['name'],
    properties: { group: text, kind: { ...text, enum: ['Gateway'] }, name: text, namespace: text, sectionName: text },
  }
  return [
    manifestOf(ROUTE_AUTH_FILTERS, {
      ...{ shortNames: ['route-auth-filter'], spec: jwt, columns },
      root: { description: 'Requires a JWT on the route rules that refer to it', required: ['spec'] },
    }),
    manifestOf(GATEWAY_POLICIES, {
      ...{ shortNames: ['gateway-policy'], columns },
      root: { description: "Requires a JWT on a Gateway's listeners", required: ['spec'] },
      spec: { type: 'object', required: ['targetRef'], properties: { targetRef, override: jwt, default: jwt } },
    }),
  ]
}

/** Returns the CRDs of PeeringAcceptor and PeeringDialer. */
export function peeringManifests(): readonly object[] {
  const text = { type: 'string' }
  const properties = { name: text, key: text, backend: { ...text, enum: ['kubernetes'] } }
  const secret = { type: 'object', required: ['name', 'key'], properties }
  const peer = { type: 'object', required: ['secret'], properties: { secret } }
  return PEERING_KINDS.map((kind) => {
    const [side, action] = kind === PEERING_ACCEPTORS ? ['acceptor', 'Writes'] : ['dialer', 'Redeems']
    return manifestOf(kind, {
      shortNames: [`peering-${side}`],
      root: { description: `${action} the token in a Secret, for the peering with this name`, required: ['spec'] },
      spec: { type: 'object', required: ['peer'], properties: { peer } },
      status: { state: text, latestPeeringVersion: { type: 'integer', format: 'int64' }, rejectedToken: text },
      columns: [
        { name: 'Synced', type: 'string', jsonPath: '.status.conditions[?(@.type=="Synced")].status' },
        { name: 'State', type: 'string', jsonPath: '.status.state' },
      ],
    })
  })
}

interface ManifestParts {
  readonly shortNames: readonly string[]
  readonly root: Schema
  readonly spec: Schema
  /** Further fields of the status. */
  readonly status?: Schema
  readonly columns: readonly object[]
  /** They follow `Age`, so that scripts find the columns of earlier releases in their positions. */
  readonly lastColumns?: readonly object[]
}

function manifestOf(
  kind: KubeResourceType,
  { shortNames, root, spec, status, columns, lastColumns = [] }: ManifestParts,
): object {
  const { plural, version } = kind
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: {
      name: `${plural}.${CONSUL_API_GROUP}`,
      labels: { component: 'crd' },
      // Deleting a CRD deletes all the users' custom resources of that kind. Argo CD honors Helm's annotation when it
      // deletes an application, but not when it prunes. A retained CRD must not keep the application out of sync.
      annotations: {
        'helm.sh/resource-policy': 'keep',
        'argocd.argoproj.io/sync-options': 'Prune=false',
        'argocd.argoproj.io/compare-options': 'IgnoreExtraneous',
      },
    },
    spec: {
      group: CONSUL_API_GROUP,
      scope: 'Namespaced',
      names: {
        kind: kind.kind,
        listKind: `${kind.kind}List`,
        plural,
        singular: kind.kind.toLowerCase(),
        shortNames,
      },
      versions: [
        {
          name: version,
          served: true,
          storage: true,
          subresources: { status: {} },
          additionalPrinterColumns: [
            ...columns,
            { name: 'Age', type: 'date', jsonPath: '.metadata.creationTimestamp' },
            ...lastColumns,
          ],
          schema: {
            openAPIV3Schema: {
              type: 'object',
              ...root,
              properties: {
                apiVersion: { type: 'string' },
                kind: { type: 'string' },
                metadata: { type: 'object' },
                spec,
                status: {
                  type: 'object',
                  properties: {
                    conditions: { type: 'array', items: CONDITION },
                    lastSyncedTime: { type: 'string', format: 'date-time' },
                    neverPublished: { type: 'boolean' },
                    ...status,
                  },
                },
              },
            },
          },
        },
      ],
    },
  }
}

/**
 * The definitions of the custom resources, made from the shapes of the config entries: a field that an entry gets is one of
 * its custom resource as well. Pure.
 *
 * Source: structural schemas, https://kubernetes.io/docs/tasks/extend-kubernetes/custom-resources/custom-resource-definitions/
 */
import { configEntryFields, type Kind } from '#codec'
import { type CustomResourceKind, GROUP } from './custom-resources.ts'

type Schema = Readonly<Record<string, unknown>>

/** Fields of an entry that its spec does not have: its identity, and what servers add. */
const NOT_IN_SPEC = new Set([
  ...['Kind', 'Name', 'Namespace', 'Partition', 'Meta', 'Hash', 'CreateIndex', 'ModifyIndex', 'RaftIndex'],
  ...['Status', 'EnterpriseMeta'],
])
/** Fields of an intention's sources that servers compute, or that only Consul's earlier intentions have. */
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
 * Fields with a fixed set of values that the servers do not check: a misspelt one would be taken, and have no effect.
 *
 * Source: Consul's documentation of the config entries.
 */
const WORDS: Readonly<Record<string, readonly string[]>> = {
  'MeshGateway.Mode': ['none', 'local', 'remote'],
  'spec.Mode': ['direct', 'transparent'],
  'spec.MutualTLSMode': ['strict', 'permissive'],
}

/**
 * Lists that name services, which Consul's custom resources let have a namespace and a partition. Kubernetes forgets fields that a
 * definition does not have: a rule for one partition would be in force for all.
 */
const PLACED = new Set(['Sources[]', 'Overrides[]', 'Services[]'])
const PLACE = { type: 'string', description: 'There is only "default"' }

/** "MeshGateway" → "meshGateway", "TLS" → "tls", "CAFile" → "caFile": the names that Consul's custom resources have. */
export function specName(field: string): string {
  const [capitals = ''] = /^[A-Z]+(?![a-z])|^[A-Z]/.exec(field) ?? []
  return capitals.toLowerCase() + field.slice(capitals.length)
}

/** @param name - of the field that has it */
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
    const words = WORDS[`${name}.${field}`]
    const schema = words === undefined ? schemaOf(kind, field) : { type: 'string', enum: ['', ...words] }
    return [[specName(kind.traits?.jsonName ?? field), schema]]
  })
  const places = PLACED.has(name) ? { namespace: PLACE, partition: PLACE } : {}
  return { type: 'object', properties: { ...places, ...Object.fromEntries(properties) } }
}

function specSchema({ entryKind }: CustomResourceKind): Schema {
  const { properties, ...rest } = objectSchema(configEntryFields(entryKind), 'spec', NOT_IN_SPEC)
  if (entryKind !== 'service-intentions') return { ...rest, properties }
  const destination = { type: 'object', properties: { name: { type: 'string' }, namespace: PLACE, partition: PLACE } }
  return { ...rest, properties: { destination, ...(typeof properties === 'object' ? properties : {}) } }
}

const CONDITION: Schema = {
  type: 'object',
  required: ['status', 'type'],
  properties: Object.fromEntries(
    ['type', 'status', 'reason', 'message', 'lastTransitionTime'].map((name) => [name, { type: 'string' }]),
  ),
}

/** The manifest of one kind. */
export function crdManifest(kind: CustomResourceKind): object {
  const { plural, version, entryKind } = kind
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: {
      name: `${plural}.${GROUP}`,
      labels: { component: 'crd' },
      // Kubernetes deletes all objects of a kind with its definition: this keeps what users wrote when the release goes.
      annotations: { 'helm.sh/resource-policy': 'keep' },
    },
    spec: {
      group: GROUP,
      scope: 'Namespaced',
      names: {
        kind: kind.kind,
        listKind: `${kind.kind}List`,
        plural,
        singular: kind.kind.toLowerCase(),
        shortNames: [entryKind],
      },
      versions: [
        {
          name: version,
          served: true,
          storage: true,
          subresources: { status: {} },
          additionalPrinterColumns: [
            {
              name: 'Synced',
              type: 'string',
              description: 'Whether the config entry is in the primary datacenter',
              jsonPath: '.status.conditions[?(@.type=="Synced")].status',
            },
            {
              name: 'Last Synced',
              type: 'date',
              description: 'When it was last written there',
              jsonPath: '.status.lastSyncedTime',
            },
            { name: 'Age', type: 'date', jsonPath: '.metadata.creationTimestamp' },
          ],
          schema: {
            openAPIV3Schema: {
              type: 'object',
              description: `The config entry "${entryKind}" of the primary datacenter`,
              properties: {
                apiVersion: { type: 'string' },
                kind: { type: 'string' },
                metadata: { type: 'object' },
                spec: specSchema(kind),
                status: {
                  type: 'object',
                  properties: {
                    conditions: { type: 'array', items: CONDITION },
                    lastSyncedTime: { type: 'string', format: 'date-time' },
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

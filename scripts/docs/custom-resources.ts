/**
 * Generates docs/reference/custom-resources.md. The fields and their types come from the CRD schemas, the descriptions
 * from custom-resource-table.ts.
 */
import { stringify } from 'yaml'
import { errorMessageOf } from '#base'
import { CUSTOM_RESOURCE_KINDS, crdManifest } from '#kubernetes'
import { getEntryKindDefinition } from '#mesh'
import { type CustomResourceKind, resourceToConfigEntry } from '../../src/kubernetes/definitions/custom-resources.ts'
import {
  COMMON_FIELDS,
  type FieldDescriptions,
  RESOURCES,
  type ResourceDescription,
  SHARED_TYPES,
} from './custom-resource-table.ts'
import { code, findDocMismatches, page, type ReferencePage, table } from './reference.ts'

const PEERING = `These kinds have no config entry. They need the Helm value \`global.peering.enabled\`, and take effect only in the release's namespace.
\`metadata.name\` is this datacenter's name for the peer. An acceptor writes a token to a new Secret, and a dialer reads it from one.
\`status.state\` is the peering's state, and deleting the resource ends the peering.

\`\`\`yaml
apiVersion: consul.hashicorp.com/v1alpha1
kind: PeeringAcceptor
metadata:
  name: partner
  namespace: consul
spec:
  peer:
    secret: { name: peering-token-partner, key: token, backend: kubernetes }
\`\`\``

const REASONS = [
  ['`InvalidSpecError`', 'The resource is invalid'],
  ['`DuplicateError`', 'An older resource in the cluster defines the same entry'],
  ['`ConsulAgentError`', 'The servers have rejected the entry, or do not respond'],
  [
    '`OverriddenError`',
    "The federation's restrictions override a part of it, or an entry from `-local` or from a cluster that shares the servers applies instead",
  ],
  ['`ExternallyManagedConfigError`', "The federation's entry differs, and belongs to another cluster or tool"],
  ['`TokenMissing`, `TokenRejected`', "A PeeringDialer's Secret has no token, or the peer has refused it"],
  ['`NotGrantedError`', 'The cluster lacks the grant to publish it'],
  ['`PrimaryUnreachable`, `Pending`', 'The primary does not respond, or has not yet'],
  [
    '`ClusterScope`',
    'It has the scope `cluster`, from the annotation `hanse/scope` or the Helm value `controller.routingScope`',
  ],
  ['`NotSynced`', "The cluster's own servers have not accepted this version, so it is not published"],
  [
    '`PodsWithoutSidecar`, `NarrowWildcard`, `DestinationNotFound`, `NotObserved`, `LimitNotApplied`',
    'Reasons of `Enforceable`: the resource [may protect nothing](local-entries.md#rules-that-protect-nothing)',
  ],
]

/** The subset of OpenAPI that the CRDs use. */
interface Schema {
  readonly type?: string
  readonly enum?: readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly items?: Schema
  readonly additionalProperties?: Schema
  readonly 'x-kubernetes-int-or-string'?: boolean
}

interface Crd {
  readonly spec: { readonly versions: readonly { readonly schema: { readonly openAPIV3Schema: Schema } }[] }
}

const specOf = (kind: CustomResourceKind): Schema =>
  (crdManifest(kind) as Crd).spec.versions[0]?.schema.openAPIV3Schema.properties?.['spec'] ?? {}

const link = (title: string): string => `[${title}](#${title.toLowerCase()})`

/**
 * Returns the text of a field's Type column, such as "list of string".
 *
 * @param object - the name to show for an object type
 */
function typeOf(schema: Schema, object = 'object'): string {
  if (schema.items) return `list of ${typeOf(schema.items, object)}`
  if (schema.additionalProperties) return `map of ${typeOf(schema.additionalProperties, object)}`
  if (schema.enum) return schema.enum.filter(Boolean).map(code).join(', ')
  if (schema['x-kubernetes-int-or-string']) return 'duration'
  return schema.type === 'object' ? object : (schema.type ?? 'any')
}

/** Collects the table rows of every resource and shared type while it walks the schemas. */
class FieldTables {
  /** Rows by owner (a resource or a shared type), then by field path. */
  readonly #rows = new Map<string, Map<string, readonly string[]>>()
  readonly #undescribed: string[] = []

  add(owner: string, fields: FieldDescriptions, schema: Schema, prefix = ''): void {
    const rows = this.#rows.get(owner) ?? new Map<string, readonly string[]>()
    this.#rows.set(owner, rows)
    for (const [name, field] of Object.entries(schema.properties ?? {})) {
      const path = prefix + name
      const element = field.items ?? field.additionalProperties ?? field
      const described = fields[path] ?? COMMON_FIELDS[name]
      if (typeof described === 'object') {
        const [type, text] = described
        rows.set(path, [code(path), typeOf(field, link(type)), text])
        this.add(type, SHARED_TYPES[type] ?? {}, element)
        continue
      }
      // An object that only groups other fields needs no row of its own.
      if (described !== undefined) rows.set(path, [code(path), typeOf(field), described])
      else if (!element.properties) this.#undescribed.push(`${owner}.${path}`)
      this.add(owner, fields, element, `${path}${field.items ? '[]' : field.additionalProperties ? '.*' : ''}.`)
    }
  }

  table(owner: string): string {
    return table(['Field', 'Type', 'Description'], [...(this.#rows.get(owner)?.values() ?? [])])
  }

  problems(tables: readonly (readonly [string, FieldDescriptions])[]): readonly string[] {
    const unused = tables.flatMap(([owner, fields]) =>
      Object.keys(fields).flatMap((path) => (this.#rows.get(owner)?.has(path) ? [] : [`${owner}.${path}`])),
    )
    return findDocMismatches(this.#undescribed, unused)
  }
}

const exampleOf = ({ group, version, kind }: CustomResourceKind, { name, spec }: ResourceDescription) => ({
  apiVersion: `${group}/${version}`,
  kind,
  metadata: { name },
  spec,
})

/** Validates an example with the conversion that the webhook uses. */
function exampleProblems(kind: CustomResourceKind, resource: ResourceDescription): readonly string[] {
  try {
    resourceToConfigEntry(kind, exampleOf(kind, resource), 'dc1')
    return []
  } catch (error) {
    return [`the example of ${kind.kind} is invalid: ${errorMessageOf(error)}`]
  }
}

function overviewRow(kind: CustomResourceKind, { named }: ResourceDescription): readonly string[] {
  const { read, write } = getEntryKindDefinition(kind.entryKind)
  const toRead = read === 'anyone' ? 'none' : code(`${read}:read`)
  return [link(kind.kind), code(kind.entryKind), named, toRead, code(`${write}:write`)]
}

export function customResourceReference(resources = RESOURCES): ReferencePage {
  const kinds = Object.entries(resources).flatMap(([name, resource]) =>
    CUSTOM_RESOURCE_KINDS.filter(({ kind }) => kind === name).map((kind) => ({ kind, resource })),
  )
  const tables = new FieldTables()
  for (const { kind, resource } of kinds) tables.add(kind.kind, resource.fields, specOf(kind))
  const text = page('Custom resources (CRDs)', 'custom-resource-table.ts', [
    `The controller stores each custom resource as a
[config entry](https://developer.hashicorp.com/consul/docs/fundamentals/config-entry). It [governs its own cluster](local-entries.md), and is published to the others. For worked examples, see
[Traffic management](traffic-management.md). Gateway and route resources are described in [Kubernetes Gateway API](../guides/gateway-api.md).`,
    table(
      ['Kind', 'Config entry', '`metadata.name`', 'ACL to read the entry', 'ACL to write it'],
      kinds.map(({ kind, resource }) => overviewRow(kind, resource)),
    ),
    `- [Identical resources in several clusters](local-entries.md) share one entry. The controller does not overwrite a different entry that another cluster or tool created, unless the resource
  has the annotation [\`migrate-entry\`](annotations.md#on-other-objects).
- The webhook [validates](data-planes.md#validation-on-write) a resource when you apply it. The \`Synced\` condition shows whether it is wholly in
  effect in its cluster, and \`Published\` whether the primary has it. \`status.lastSyncedTime\` is when a version last took effect, and equals the
  \`lastTransitionTime\` of a true \`Synced\`, as Argo Rollouts' Consul plugin requires.
- The tables list the fields of \`spec\`. In a path, \`[]\` is a list item and \`*\` is a map key. A duration is a string such as \`30s\` or \`1m30s\`.
  Regular expressions use RE2 syntax.`,
    table(['Reason', 'A condition is not `True`, because'], REASONS),
    ...kinds.flatMap(({ kind, resource }) => [
      `## ${kind.kind}`,
      resource.purpose,
      `\`\`\`yaml\n${stringify(exampleOf(kind, resource))}\`\`\``,
      tables.table(kind.kind),
    ]),
    '## PeeringAcceptor and PeeringDialer',
    PEERING,
    '## Shared types',
    ...Object.keys(SHARED_TYPES).flatMap((type) => [`### ${type}`, tables.table(type)]),
  ])
  const described = kinds.map(({ kind, resource }) => [kind.kind, resource.fields] as const)
  const problems = [
    ...findDocMismatches(
      CUSTOM_RESOURCE_KINDS.map(({ kind }) => kind),
      Object.keys(resources),
    ),
    ...tables.problems([...described, ...Object.entries(SHARED_TYPES)]),
    ...kinds.flatMap(({ kind, resource }) => exampleProblems(kind, resource)),
  ]
  return { text, problems }
}

/**
 * The render record lets a server recognize a reconnecting sidecar's own resources without rendering them. It is part of
 * one cluster's xDS version: Envoy keeps a cluster whose content is unchanged, whatever its version.
 *
 * That version is `<content hash>~rendered.<digest>.<list of resources>`. The digest covers the inputs of the render,
 * the list, and the versions of all own clusters and listeners. The inputs include the build, so no other build reads
 * the format. A client that forges a record only keeps its own resources from being sent, as a false ACK does.
 */
import { hash } from 'node:crypto'
import { CompactResource } from '../delta/compact-resource.ts'
import type { DeltaStream } from '../delta/delta-stream.ts'
import { BYTES_PER_RESOURCE } from '../delta/memory-budget.ts'
import { NO_REFERENCES, type References } from '../delta/references.ts'
import { EMPTY_TABLE } from '../delta/resource-table.ts'
import type { EncodedResource, EncodedResources } from '../delta/types.ts'
import { extractMessageBytes } from '../delta/wire.ts'
import { RESOURCE_KINDS, type ResourceKind } from '../resources/kinds.ts'
import { LANE_NAME } from '../revocation/lanes/ledger.ts'

const MARKER = '~rendered.'
/** Precedes a digest that covers the names of the known callers. */
const WITH_NAMES = '+'
/** A proxy with a longer list gets no record. A pod with one port needs about 1,000 characters. */
const MAX_RECORD_LENGTH = 16 * 1024
/** Adopted versions come from the client, but leave its memory budget. A pod with one port has about 8 kB. */
const MAX_ADOPTED_BYTES = 256 * 1024
const KINDS = Object.keys(RESOURCE_KINDS) as ResourceKind[]

/** A resource's name and version. */
export type NamedVersion = readonly [name: string, version: string]
/** The versions that an Envoy has. */
export type EnvoyVersions = Pick<DeltaStream, 'knownVersion'>

/** A hash of everything that resources were rendered from. */
export interface InputsKey {
  readonly key: string
  /** Whether that includes the known namespaces and services. */
  readonly readsCallerNames: boolean
}

/** One resource of the list. It has references if it enforces intentions, because the stream checks those. */
type Row = readonly [...NamedVersion, children?: readonly string[], extensionConfigs?: readonly string[]]

/** Envoy has reported all of these before a record is read. It reports others later, or never if it does not use them. */
const isReportedFirst = (kind: ResourceKind) => kind === 'clusters' || kind === 'listeners'

const digestOf = (inputs: InputsKey, list: string, versions: readonly NamedVersion[]) =>
  (inputs.readsCallerNames ? WITH_NAMES : '') +
  hash('sha256', [inputs.key, list, ...versions.map((each) => each.join('\0')).sort()].join('\0'), 'base64url')

const bytesOf = (versions: readonly NamedVersion[]) =>
  versions.reduce((sum, [name, version]) => sum + name.length + version.length, 0)

class RecordingCluster extends CompactResource {
  readonly #cluster: EncodedResource

  constructor(cluster: EncodedResource, version: string) {
    super(cluster.name, version, cluster)
    this.#cluster = cluster
  }

  protected get kind() {
    return 'clusters' as const
  }

  protected message(): readonly Uint8Array[] {
    return [extractMessageBytes(this.#cluster.bytes)]
  }
}

/** Adds the record to a proxy's own resources. */
export function withRenderRecord(own: EncodedResources, inputs: InputsKey): EncodedResources {
  // The application's cluster comes first. Lanes replace it for callers from the mesh, so only permissive filter chains
  // and exposed paths wait for its ACK, for up to 250 ms.
  const [cluster] = own.clusters.values()
  if (!cluster || cluster.children.length > 0 || LANE_NAME.test(cluster.name)) return own
  const rowsOf = (kind: ResourceKind) =>
    [...own[kind].values()]
      .filter(({ name }) => kind !== 'clusters' || !LANE_NAME.test(name))
      .map(({ name, version, enforces, children, extensionConfigs = [] }): Row => {
        const listed = isReportedFirst(kind) ? '' : version
        return enforces ? [name, listed, children, extensionConfigs] : [name, listed]
      })
  const list = JSON.stringify(KINDS.map(rowsOf))
  const versions = [...own.clusters, ...own.listeners].map(([name, { version }]) => [name, version] as const)
  const record = `${cluster.version}${MARKER}${digestOf(inputs, list, versions)}.${list}`
  if (record.length > MAX_RECORD_LENGTH) return own
  return { ...own, clusters: new Map(own.clusters).set(cluster.name, new RecordingCluster(cluster, record)) }
}

/** Finds the record among the cluster versions that an Envoy reports. */
export const findRenderRecord = (versions: Readonly<Record<string, string>>): string | undefined =>
  Object.values(versions).find((version) => version.length <= MAX_RECORD_LENGTH && version.includes(MARKER))

/** Whether a record's resources depend on the known namespaces and services. */
export const coversCallerNames = (record: string): boolean => record.includes(MARKER + WITH_NAMES)

/** Renders the resources that a record stands for, at most once. */
export class DeferredRender {
  #render: (() => EncodedResources) | EncodedResources

  constructor(render: () => EncodedResources) {
    this.#render = render
  }

  /** Undefined before run(). */
  get result(): EncodedResources | undefined {
    return typeof this.#render === 'function' ? undefined : this.#render
  }

  run(): EncodedResources {
    if (typeof this.#render === 'function') this.#render = this.#render()
    return this.#render
  }
}

/** A resource that Envoy has. A stream needs its content only to send it again, or after a NACK of its successor. */
class AdoptedResource implements EncodedResource {
  readonly name: string
  readonly version: string
  readonly #kind: ResourceKind
  readonly #recorded: References
  readonly #deferred: DeferredRender

  constructor(kind: ResourceKind, [name, version, children, extensionConfigs = []]: Row, deferred: DeferredRender) {
    this.name = name
    this.version = version
    this.#kind = kind
    this.#recorded = children ? { ...NO_REFERENCES, enforces: true, children, extensionConfigs } : NO_REFERENCES
    this.#deferred = deferred
  }

  get #references(): References {
    return this.#deferred.result?.[this.#kind].get(this.name) ?? this.#recorded
  }

  get enforces() {
    return this.#references.enforces
  }

  get children() {
    return this.#references.children
  }

  get clusters() {
    return this.#references.clusters
  }

  get extensionConfigs() {
    return this.#references.extensionConfigs ?? []
  }

  /** Empty for a resource that only a forged record lists. */
  get bytes(): Uint8Array {
    return this.#deferred.run()[this.#kind].get(this.name)?.bytes ?? new Uint8Array()
  }
}

const isText = (value: unknown) => typeof value === 'string'
const isRow = (row: unknown): row is Row =>
  Array.isArray(row) &&
  row.length >= 2 &&
  row.every((each, at) => (at < 2 ? isText(each) : Array.isArray(each) && each.every(isText)))

function parseList(list: string): readonly (readonly Row[])[] | undefined {
  try {
    const value: unknown = JSON.parse(list)
    return Array.isArray(value) && value.every((rows) => Array.isArray(rows) && rows.every(isRow)) ? value : undefined
  } catch {
    return undefined
  }
}

/** The state of a reconnecting Envoy. */
export interface ReportedState {
  readonly record: string
  readonly lanes: readonly NamedVersion[]
  readonly envoy: EnvoyVersions
}

/** Returns a proxy's own resources as Envoy has them; undefined unless `inputs` would render exactly those. */
export function adoptRecorded(
  { record, lanes, envoy }: ReportedState,
  inputs: InputsKey,
  deferred: DeferredRender,
): EncodedResources | undefined {
  const [, content = '', digest, list = ''] = /^(\w+)~rendered\.([\w+-]+)\.(.*)$/s.exec(record) ?? []
  const rows = parseList(list)
  // Until the ledger decodes its lanes, they count against the stream's memory allowance.
  if (!rows || bytesOf(lanes) > lanes.length * BYTES_PER_RESOURCE) return undefined
  const tableOf = (kind: ResourceKind, more: readonly Row[] = []) => {
    const listed = (rows[KINDS.indexOf(kind)] ?? []).map(
      ([name, version, ...references]): Row => [
        name,
        isReportedFirst(kind) ? (envoy.knownVersion(kind, name) ?? '') : version,
        ...references,
      ],
    )
    const table = new Map([...listed, ...more].map((row) => [row[0], new AdoptedResource(kind, row, deferred)]))
    return table.size === 0 ? EMPTY_TABLE : table
  }
  const own = {
    secrets: tableOf('secrets'),
    clusters: tableOf('clusters', lanes),
    endpoints: tableOf('endpoints'),
    listeners: tableOf('listeners'),
    extensionConfigs: tableOf('extensionConfigs'),
    routes: tableOf('routes'),
  }
  const versions = [...own.clusters, ...own.listeners].map(
    ([name, { version }]) => [name, version === record ? content : version] as const,
  )
  if (bytesOf(versions) > MAX_ADOPTED_BYTES) return undefined
  const isCurrent = digest === digestOf(inputs, list, versions) && !KINDS.some((kind) => lacksAny(envoy, own, kind))
  return isCurrent ? own : undefined
}

/** Whether Envoy subscribes to one of these resources, and does not have its version. */
export const lacksAny = (envoy: EnvoyVersions, own: EncodedResources, kind: ResourceKind): boolean =>
  [...own[kind].values()].some(({ name, version }) => (envoy.knownVersion(kind, name) ?? version) !== version)

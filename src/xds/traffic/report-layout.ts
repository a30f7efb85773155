/**
 * Finds the statistics that the server needs among the names in a metrics report. An Envoy sends the same names in the
 * same order until it uses or drops a statistic, so one layout serves many reports.
 */
import { internString } from '#base'
import { isCountedStatus, isGrpcStatus, type ProxyLimit } from '#traffic'
import { LOCAL_APP_CLUSTER } from '../resources/inbound/local-cluster.ts'
import {
  CERTIFICATE_EXPIRY_STAT,
  CLUSTER_LIMIT_STATS,
  CLUSTER_STAT_FIELDS,
  INBOUND_LIMIT_STATS,
  PROTOCOL_ERROR_STAT,
  SUPPLIED_CERTIFICATE_SCOPE,
} from './protocol.ts'

/** The numeric fields of `ClusterStats`. */
export type ClusterStatField = (typeof CLUSTER_STAT_FIELDS)[keyof typeof CLUSTER_STAT_FIELDS]

/** What a statistic counts. `name` is the last part of its name, or the whole name for the limit of a filter. */
type Statistic = { readonly name: string } & (
  | { readonly kind: 'field'; readonly key: ClusterStatField }
  | { readonly kind: 'status'; readonly key: number }
  | { readonly kind: 'limit'; readonly key: ProxyLimit }
  | { readonly kind: 'protocol-errors' | 'certificate'; readonly key: '' }
)

const STATISTICS: readonly Statistic[] = [
  ...Object.entries(CLUSTER_STAT_FIELDS).map(([name, key]): Statistic => ({ name, kind: 'field', key })),
  ...Array.from({ length: 600 }, (_, code) => code)
    .filter(isCountedStatus)
    .map((key): Statistic => ({ name: isGrpcStatus(key) ? `${key}` : `upstream_rq_${key}`, kind: 'status', key })),
  ...Object.entries({ ...CLUSTER_LIMIT_STATS, ...INBOUND_LIMIT_STATS }).map(
    ([name, key]): Statistic => ({ name, kind: 'limit', key }),
  ),
  { name: PROTOCOL_ERROR_STAT, kind: 'protocol-errors', key: '' },
  { name: CERTIFICATE_EXPIRY_STAT, kind: 'certificate', key: '' },
]
const INDEX_BY_NAME = new Map(STATISTICS.map(({ name }, index) => [name, index]))
const INDEX_BITS = Math.ceil(Math.log2(STATISTICS.length))
const UNUSED = -1

/** Maximum number of clusters in one report. */
export const MAX_CLUSTERS_PER_REPORT = 2_000
/** Roughly the memory of an empty layout, and of what is kept for an owner besides its name. */
const OVERHEAD_BYTES = { layout: 400, owner: 100 }

const CLUSTER_PREFIX = 'cluster.'
const UPSTREAM_PREFIX = 'http.upstream.'
/** The end of every trust domain, and so of the name of every upstream's cluster. */
const MESH_SUFFIX = '.consul'
/**
 * The grpc_stats filter counts calls in `<cluster>.grpc.<service>.<method>.<status>`. Applications control the last
 * three components, so a gRPC statistic can have the same suffix as any other statistic. This infix distinguishes them.
 */
const GRPC_INFIX = `${MESH_SUFFIX}.grpc.`
/** Matches the scope of a gRPC method in a cluster that is not an upstream, such as the application's cluster. */
const LOCAL_GRPC_SCOPE = /^[^.]+\.grpc\.(?!default\.)/
/** Matches the scope of one of the application's clusters, or of a gRPC method in it. */
const LOCAL_SCOPE = new RegExp(`^cluster\\.(${LOCAL_APP_CLUSTER}[^.]*)(\\.grpc\\.|$)`)

/**
 * Returns the cluster, upstream or secret that a statistic belongs to; undefined if its name only ends like a needed one.
 *
 * @param scope - the statistic's name without its last part
 */
function findOwner({ kind, key }: Statistic, scope: string, domainSuffix: string): string | undefined {
  if (kind === 'certificate') return SUPPLIED_CERTIFICATE_SCOPE.exec(scope)?.[1]
  if (kind === 'protocol-errors')
    return scope.startsWith(UPSTREAM_PREFIX) ? scope.slice(UPSTREAM_PREFIX.length) : undefined
  if (!scope.startsWith(CLUSTER_PREFIX)) return undefined
  const infix = scope.indexOf(GRPC_INFIX)
  const local = LOCAL_SCOPE.exec(scope)
  const cluster = local?.[1] ?? scope.slice(CLUSTER_PREFIX.length, infix < 0 ? undefined : infix + MESH_SUFFIX.length)
  const hasMethod = infix >= 0 || Boolean(local?.[2])
  if (hasMethod !== (kind === 'status' && isGrpcStatus(key))) return undefined
  if (kind === 'limit') return LOCAL_GRPC_SCOPE.test(cluster) ? undefined : cluster
  // This excludes the duplicates that Envoy keeps under `<cluster>.retry`, `.external` and others.
  return local || cluster.endsWith(MESH_SUFFIX) || cluster.endsWith(domainSuffix) ? cluster : undefined
}

function parseName(name: string, domainSuffix: string): { index: number; owner: string } | undefined {
  const dot = name.lastIndexOf('.')
  if (dot < 0) return undefined
  const index = INDEX_BY_NAME.get(name.slice(dot + 1))
  if (index === undefined) {
    const filterLimit = INDEX_BY_NAME.get(name)
    return filterLimit === undefined ? undefined : { index: filterLimit, owner: '' }
  }
  const owner = findOwner(STATISTICS[index]!, name.slice(0, dot), domainSuffix)
  return owner === undefined ? undefined : { index, owner }
}

/** The meaning of each position in the reports that have the same names. */
export class ReportLayout {
  readonly namesHash: number
  readonly domain: string
  /** The clusters and upstreams that the statistics belong to. The first `clusterCount` have traffic statistics. */
  readonly owners: readonly string[]
  readonly clusterCount: number
  /** An estimate of this layout's memory. */
  readonly bytes: number
  /** For each position, the index in `owners` above the index in `STATISTICS`. */
  readonly #entries: Int32Array

  /**
   * @param domain - clusters whose names end in it count like the mesh's
   * @throws Error if there are too many clusters
   */
  constructor(names: readonly string[], namesHash: number, domain: string) {
    const domainSuffix = `.${domain.replace(/\.+$/, '').toLowerCase()}`
    const parsed = names.map((name) => parseName(name, domainSuffix))
    const owners = new Map<string, number>()
    const indexOf = (owner: string) => owners.get(owner) ?? owners.set(owner, owners.size).size - 1
    // A status alone makes no cluster. Any caller can craft a gRPC method name that makes an inbound statistic look
    // like an upstream cluster's.
    for (const each of parsed) if (each && STATISTICS[each.index]?.kind === 'field') indexOf(each.owner)
    if (owners.size > MAX_CLUSTERS_PER_REPORT) throw new Error(`it has more than ${MAX_CLUSTERS_PER_REPORT} clusters`)
    this.clusterCount = owners.size
    this.#entries = new Int32Array(
      parsed.map((each) => (each ? (indexOf(each.owner) << INDEX_BITS) | each.index : UNUSED)),
    )
    this.owners = [...owners.keys()].map(internString)
    this.namesHash = namesHash
    this.domain = domain
    const nameBytes = this.owners.reduce((sum, { length }) => sum + length + OVERHEAD_BYTES.owner, 0)
    this.bytes = OVERHEAD_BYTES.layout + this.#entries.byteLength + nameBytes
  }

  /** Returns undefined if the server does not need the statistic. */
  statisticAt(position: number): Statistic | undefined {
    const entry = this.#entries[position] ?? UNUSED
    return entry === UNUSED ? undefined : STATISTICS[entry & ((1 << INDEX_BITS) - 1)]
  }

  /** Returns an index in `owners`. */
  ownerAt(position: number): number {
    return this.#entries[position]! >> INDEX_BITS
  }
}

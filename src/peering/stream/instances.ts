/**
 * The form in which an instance crosses between meshes. Both directions share most filters.
 */
import { type CheckServiceNode, DEFAULT_WEIGHTS, type PeerInstance } from '#codec'

/** The resource with this suffix lists the mesh gateways through which a service is called. */
export const GATEWAYS_SUFFIX = '-sidecar-proxy'

type Values<T> = Readonly<Record<string, T>> | null
type Checks = readonly { readonly Status: string }[] | null

export function filterValues<T>(values: Values<T>, keeps: (key: string, value: T) => boolean): Values<T> {
  const kept = Object.entries(values ?? {}).filter(([key, value]) => keeps(key, value))
  return kept.length > 0 ? Object.fromEntries(kept) : null
}

/** Other tags, such as those of virtual IPs, have a meaning only inside their own mesh. */
export const isSharedAddressTag = (tag: string): boolean => /^(lan|wan)(_ipv[46]|_\d{1,2})?$/.test(tag)

/** Removes the keys that change how a mesh treats an instance. */
export const sharedMeta = (meta: Values<string>): Values<string> =>
  filterValues(meta, (key) => !/^(hanse[-_./]|consul-wan-federation$)/i.test(key))

const CONSUL_META_LIMITS = { pairs: 64, key: /^[\w-]{1,128}$/, valueBytes: 512 }

/** Keeps what Consul accepts, because it rejects a whole service for the metadata of one instance. */
function exportedMeta(meta: Values<string>): Values<string> {
  const { pairs, key, valueBytes } = CONSUL_META_LIMITS
  const kept = Object.entries(sharedMeta(meta) ?? {})
    .filter(([name, value]) => key.test(name) && Buffer.byteLength(value) <= valueBytes)
    .slice(0, pairs)
  return kept.length > 0 ? Object.fromEntries(kept) : null
}

/** Returns the worst status. An unknown one counts as critical. */
export function overallStatus(checks: Checks): 'passing' | 'warning' | 'critical' {
  const failing = (checks ?? []).filter(({ Status }) => Status !== 'passing')
  if (failing.length === 0) return 'passing'
  return failing.every(({ Status }) => Status === 'warning') ? 'warning' : 'critical'
}

/** Returns the one check that stands for all checks of an instance. */
export const overallCheck = (node: string, service: { ID: string; Service: string }, Status: string) => ({
  Node: node,
  CheckID: `${service.ID}:overall-check`,
  Name: 'overall-check',
  Status,
  ServiceID: service.ID,
  ServiceName: service.Service,
})

const rank = ({ Checks }: { readonly Checks: Checks }) => Number(overallStatus(Checks) === 'critical')

export const criticalLast = <T extends { readonly Checks: Checks }>(items: readonly T[]): readonly T[] =>
  items.toSorted((one, other) => rank(one) - rank(other))

/** Returns the items that fit, in their order. If some do not, it prefers those that are not critical. */
export function thoseThatFit<T extends { readonly Checks: Checks }>(
  items: readonly T[],
  sizeOf: (item: T) => number,
  limit: { readonly bytes: number; readonly count: number },
): { readonly kept: readonly T[]; readonly bytes: number } {
  const kept = new Set<T>()
  let bytes = 0
  for (const item of criticalLast(items)) {
    const size = sizeOf(item)
    if (kept.size === limit.count || bytes + size > limit.bytes) break
    kept.add(item)
    bytes += size
  }
  return { kept: items.filter((item) => kept.has(item)), bytes }
}

/** Returns what a peer may see of a catalog instance. */
export function toPeerInstance({ Node, Service, Checks }: CheckServiceNode): readonly PeerInstance[] {
  if (!Node || !Service) return []
  const { Kind, ID, Tags, Address, Port } = Service
  return [
    {
      Node: {
        ID: Node.ID,
        Node: Node.Node,
        Address: Node.Address,
        Datacenter: Node.Datacenter,
        TaggedAddresses: filterValues(Node.TaggedAddresses, isSharedAddressTag),
        Meta: exportedMeta(Node.Meta),
      },
      Service: {
        Kind,
        ID,
        Service: Service.Service,
        Tags,
        Address,
        Meta: exportedMeta(filterValues(Service.Meta, (key) => !key.startsWith('consul-'))),
        Port,
        Weights: Service.Weights ?? DEFAULT_WEIGHTS,
        Proxy: null,
        Connect: null,
        TaggedAddresses: filterValues(Service.TaggedAddresses, isSharedAddressTag),
        EnterpriseMeta: {},
      },
      Checks: [{ ...overallCheck(Node.Node, Service, overallStatus(Checks)), EnterpriseMeta: {} }],
    },
  ]
}

/**
 * Syncs the service instances of injected pods to the catalog: registers changed instances and deregisters deleted
 * ones.
 *
 * The catalog is read once and cached, so a change to one pod costs only that pod's writes. It is reread periodically,
 * because other clients can write to it and servers can lose data. Each instance carries a hash of its registration in
 * its service meta.
 */
import { hash } from 'node:crypto'
import { messageOf } from '#base'
import { clientError, type HttpClient, listOf, segment } from '#client'
import { int, list, map, string, struct } from '#codec'
import { kubernetesError } from '../errors.ts'
import { SIDECAR_PORTS } from '../injection/injected-pod.ts'
import { InstanceIds, SIDECAR_SUFFIX } from './instance-ids.ts'
import { NODE_SUFFIX, POD_MANAGED_BY, type Registration } from './pod-instances.ts'

/** Service meta key with a hash of the registration, used to detect whether an update is needed. */
const CONTENT_HASH_META = 'hanse-content'
/** Maximum number of concurrent requests. */
const MAX_CONCURRENCY = 16
/**
 * Stop after the Hanse servers have rejected this many requests, because so many rejections indicate a problem with the
 * servers.
 */
const MAX_REJECTIONS = 64

/** The query that lists catalog nodes. Used to find the synthetic nodes on which pods are registered. */
const NODES = { path: '/v1/catalog/nodes', kind: listOf(struct('Node', { Node: string })) }
const SidecarProxy = struct('Proxy', { DestinationServiceID: string, DestinationServiceName: string })
const servicesOf = (node: string) => ({
  path: `/v1/catalog/node-services/${segment(node)}`,
  kind: struct('NodeServices', {
    Services: list(
      struct('NodeService', { ID: string, Kind: string, Port: int, Meta: map(string), Proxy: SidecarProxy }),
    ),
  }),
})

/** A registered instance and the hash of its registration. */
interface RegisteredInstance {
  readonly Node: string
  readonly ServiceID: string
  /** The hash of the registration; empty if unknown. */
  readonly content: string
}

const keyOf = (node: string, id: string): string => `${node}/${id}`

/** A cached view of the pod instances in the catalog. */
export class PodCatalog {
  /** The instance IDs assigned to pods. */
  readonly ids: InstanceIds
  readonly #registered: Map<string, RegisteredInstance>
  readonly #withContent = new WeakMap<Registration, Registration>()

  /** Nodes that had no services at the last read. */
  readonly #empty: ReadonlySet<string>

  private constructor(held: Map<string, RegisteredInstance>, ids: InstanceIds, empty: ReadonlySet<string>) {
    this.#registered = held
    this.ids = ids
    this.#empty = empty
  }

  /**
   * Reads the pod instances from the catalog. Also deregisters synthetic nodes that had no services in both this read
   * and the previous one, because Kubernetes clusters replace their nodes regularly.
   *
   * @param release - the Helm release's name prefix
   * @throws the servers' errors
   */
  static async read(client: HttpClient, release: string, before?: PodCatalog): Promise<PodCatalog> {
    const nodes = await client.get(NODES, { query: { filter: 'Meta["synthetic-node"] == "true"' } })
    const held = new Map<string, RegisteredInstance>()
    const ids = new InstanceIds(release)
    const empty = new Set<string>()
    const emptyBefore = before ? before.#empty : empty
    const rejections = await forEachConcurrently(nodes, async ({ Node }) => {
      const { Services } = await client.get(servicesOf(Node))
      if ((Services ?? []).length === 0 && Node.endsWith(NODE_SUFFIX)) {
        if (emptyBefore.has(Node)) await client.expect('PUT', '/v1/catalog/deregister', { body: { Node } })
        else empty.add(Node)
      }
      for (const { ID, Kind, Port, Meta, Proxy: proxy } of Services ?? []) {
        if (Meta?.['managed-by'] !== POD_MANAGED_BY) {
          ids.reserve(Node, ID)
          continue
        }
        held.set(keyOf(Node, ID), { Node, ServiceID: ID, content: Meta[CONTENT_HASH_META] ?? '' })
        // Earlier Hanse versions let a pod register under a sidecar's service name, and so take that sidecar's ID. Such
        // IDs are not retained.
        if (Kind !== 'connect-proxy' || proxy.DestinationServiceName.endsWith(SIDECAR_SUFFIX)) continue
        const index = Port - SIDECAR_PORTS.public
        ids.learn(proxy.DestinationServiceID, { node: Node, uid: Meta['pod-uid'] ?? '', index })
      }
    })
    // Fail if only part of the catalog could be read. Otherwise, the unread instances would be mistaken for deleted
    // instances.
    for (const { error } of rejections) throw error
    return new PodCatalog(held, ids, empty)
  }

  /**
   * Registers these instances and deregisters all other pod instances.
   *
   * @throws POD_REFUSED, after all other instances have been written; errors from reaching the servers
   */
  async reconcile(client: HttpClient, registrations: readonly Registration[]): Promise<void> {
    const held = this.#registered
    const wanted = new Map(registrations.map((each) => [keyOf(each.Node, each.Service.ID), this.#hashed(each)]))
    const gone = [...held].filter(([key]) => !wanted.has(key))
    const changed = [...wanted].filter(
      ([key, { Service }]) => held.get(key)?.content !== Service.Meta[CONTENT_HASH_META],
    )
    // Deregister first, because the IPs of deleted pods are reused.
    const left = await forEachConcurrently(gone, async ([key, { Node, ServiceID }]) => {
      await client.expect('PUT', '/v1/catalog/deregister', { body: { Node, ServiceID } })
      held.delete(key)
    })
    const refused = await forEachConcurrently(changed, async ([key, body]) => {
      const { Node, Service } = body
      // Clear the cached hash: until the response arrives, it is unknown which registration the catalog holds.
      held.set(key, { Node, ServiceID: Service.ID, content: '' })
      await client.expect('PUT', '/v1/catalog/register', { body })
      held.set(key, { Node, ServiceID: Service.ID, content: Service.Meta[CONTENT_HASH_META] ?? '' })
    })
    const [first] = [
      ...left.map(({ item: [, { ServiceID }], error }) => ({ id: ServiceID, error })),
      ...refused.map(({ item: [, { Service }], error }) => ({ id: Service.ID, error })),
    ]
    if (first !== undefined) throw kubernetesError('POD_REFUSED', { id: first.id, reason: messageOf(first.error) })
  }

  #hashed(registration: Registration): Registration {
    const known = this.#withContent.get(registration) ?? withContent(registration)
    this.#withContent.set(registration, known)
    return known
  }
}

function withContent(registration: Registration): Registration {
  const content = hash('sha256', JSON.stringify(registration)).slice(0, 16)
  const { Service } = registration
  return { ...registration, Service: { ...Service, Meta: { ...Service.Meta, [CONTENT_HASH_META]: content } } }
}

/** An item that the servers rejected. */
interface Rejection<T> {
  readonly item: T
  readonly error: unknown
}

/**
 * Runs `work` on all items with bounded concurrency. A rejected item does not stop the others.
 *
 * @returns the rejected items
 * @throws any other error, after the requests in flight have finished
 */
async function forEachConcurrently<T>(
  items: readonly T[],
  work: (item: T) => Promise<void>,
): Promise<readonly Rejection<T>[]> {
  const left = items.values()
  const rejections: Rejection<T>[] = []
  const writer = async () => {
    for (const item of left) {
      if (rejections.length >= MAX_REJECTIONS) return
      await work(item).catch((error: unknown) => {
        if (!clientError.is(error, 'API_STATUS')) throw error
        rejections.push({ item, error })
      })
    }
  }
  const ended = await Promise.allSettled(Array.from({ length: Math.min(MAX_CONCURRENCY, items.length) }, writer))
  for (const end of ended) if (end.status === 'rejected') throw end.reason
  return rejections
}

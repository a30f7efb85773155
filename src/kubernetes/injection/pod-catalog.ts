/**
 * Keeps the instances of injected pods in the catalog: what changed is written, what is gone is taken out.
 *
 * What stands there is read once and then known, so that a change of one pod costs its own writes alone; from time to time it is read
 * again, because others can write there too, and servers can lose it. Each instance says in its marks all that was registered.
 */
import { hash } from 'node:crypto'
import { messageOf } from '#base'
import { clientError, type HttpClient, listOf, segment } from '#client'
import { int, list, map, string, struct } from '#codec'
import { kubernetesError } from '../errors.ts'
import { SIDECAR_PORTS } from './injected-pod.ts'
import { InstanceIds, SIDECAR_SUFFIX } from './instance-ids.ts'
import { MANAGED, NODE_SUFFIX, type Registration } from './pod-instances.ts'

/** Says what was registered, so that a look at the catalog tells whether anything is to be done. */
const CONTENT = 'hanse-content'
/** Writes at a time. */
const WRITERS = 16
/** Servers that refuse so many are not right themselves. */
const MOST_REFUSALS = 64

/** Asks for the nodes that the controller registers pods at. */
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

/** An instance in the catalog: where it is, and what was registered. */
interface Held {
  readonly Node: string
  readonly ServiceID: string
  /** Empty where that is not known. */
  readonly content: string
}

const keyOf = (node: string, id: string): string => `${node}/${id}`

/** The instances of pods in the catalog, as far as they are known here. */
export class PodCatalog {
  /** Which IDs the pods have there. */
  readonly ids: InstanceIds
  readonly #held: Map<string, Held>
  readonly #withContent = new WeakMap<Registration, Registration>()

  /** Nodes on which nothing was. */
  readonly #empty: ReadonlySet<string>

  private constructor(held: Map<string, Held>, ids: InstanceIds, empty: ReadonlySet<string>) {
    this.#held = held
    this.ids = ids
    this.#empty = empty
  }

  /**
   * Reads what stands there, and takes out nodes that have been empty since the last time: clusters replace theirs again and again.
   *
   * @param release - the prefix of the release's objects
   * @throws what the servers refuse with
   */
  static async read(client: HttpClient, release: string, before?: PodCatalog): Promise<PodCatalog> {
    const nodes = await client.get(NODES, { query: { filter: 'Meta["synthetic-node"] == "true"' } })
    const held = new Map<string, Held>()
    const ids = new InstanceIds(release)
    const empty = new Set<string>()
    const emptyBefore = before ? before.#empty : empty
    const refusals = await all(nodes, async ({ Node }) => {
      const { Services } = await client.get(servicesOf(Node))
      if ((Services ?? []).length === 0 && Node.endsWith(NODE_SUFFIX)) {
        if (emptyBefore.has(Node)) await client.expect('PUT', '/v1/catalog/deregister', { body: { Node } })
        else empty.add(Node)
      }
      for (const { ID, Kind, Port, Meta, Proxy: proxy } of Services ?? []) {
        if (Meta?.['managed-by'] !== MANAGED) {
          ids.reserve(Node, ID)
          continue
        }
        held.set(keyOf(Node, ID), { Node, ServiceID: ID, content: Meta[CONTENT] ?? '' })
        // Earlier releases let a pod take the name of a sidecar, and with it the ID.
        if (Kind !== 'connect-proxy' || proxy.DestinationServiceName.endsWith(SIDECAR_SUFFIX)) continue
        const index = Port - SIDECAR_PORTS.public
        ids.learn(proxy.DestinationServiceID, { node: Node, uid: Meta['pod-uid'] ?? '', index })
      }
    })
    // What is not known must not be taken for gone.
    for (const { error } of refusals) throw error
    return new PodCatalog(held, ids, empty)
  }

  /**
   * Makes the catalog have these instances, and no other of a pod.
   *
   * @throws POD_REFUSED when all others are right; what keeps the servers from being asked
   */
  async keep(client: HttpClient, registrations: readonly Registration[]): Promise<void> {
    const held = this.#held
    const wanted = new Map(registrations.map((each) => [keyOf(each.Node, each.Service.ID), this.#marked(each)]))
    const gone = [...held].filter(([key]) => !wanted.has(key))
    const changed = [...wanted].filter(([key, { Service }]) => held.get(key)?.content !== Service.Meta[CONTENT])
    // First those that nobody may call any more: their addresses are given to others.
    const left = await all(gone, async ([key, { Node, ServiceID }]) => {
      await client.expect('PUT', '/v1/catalog/deregister', { body: { Node, ServiceID } })
      held.delete(key)
    })
    const refused = await all(changed, async ([key, body]) => {
      const { Node, Service } = body
      // Nobody knows what stands there while the answer is not here.
      held.set(key, { Node, ServiceID: Service.ID, content: '' })
      await client.expect('PUT', '/v1/catalog/register', { body })
      held.set(key, { Node, ServiceID: Service.ID, content: Service.Meta[CONTENT] ?? '' })
    })
    const [first] = [
      ...left.map(({ item: [, { ServiceID }], error }) => ({ id: ServiceID, error })),
      ...refused.map(({ item: [, { Service }], error }) => ({ id: Service.ID, error })),
    ]
    if (first !== undefined) throw kubernetesError('POD_REFUSED', { id: first.id, reason: messageOf(first.error) })
  }

  #marked(registration: Registration): Registration {
    const known = this.#withContent.get(registration) ?? withContent(registration)
    this.#withContent.set(registration, known)
    return known
  }
}

function withContent(registration: Registration): Registration {
  const content = hash('sha256', JSON.stringify(registration)).slice(0, 16)
  const { Service } = registration
  return { ...registration, Service: { ...Service, Meta: { ...Service.Meta, [CONTENT]: content } } }
}

/** Something that the servers refuse. */
interface Refusal<T> {
  readonly item: T
  readonly error: unknown
}

/**
 * Does the same for each of many, some at a time. One that is refused does not keep the others.
 *
 * @returns those that were refused
 * @throws what keeps all of them from being done, when those under way have ended
 */
async function all<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<readonly Refusal<T>[]> {
  const left = items.values()
  const refusals: Refusal<T>[] = []
  const writer = async () => {
    for (const item of left) {
      if (refusals.length >= MOST_REFUSALS) return
      await work(item).catch((error: unknown) => {
        if (!clientError.is(error, 'API_STATUS')) throw error
        refusals.push({ item, error })
      })
    }
  }
  const ended = await Promise.allSettled(Array.from({ length: Math.min(WRITERS, items.length) }, writer))
  for (const end of ended) if (end.status === 'rejected') throw end.reason
  return refusals
}

/**
 * Syncs the service instances of injected pods to the catalog: registers changed instances and deregisters deleted
 * ones. Each pod is written in one transaction, so that Envoy never sees only some of a multi-service pod's
 * registrations.
 *
 * The catalog is read once and cached, so a change to one pod costs only that pod's writes. It is reread periodically,
 * because other clients can write to it and servers can lose data. Each instance carries a hash of its registration in
 * its service meta. Instances without one may be from Consul's controller (inherited-pods.ts).
 */

import { hash } from 'node:crypto'
import { SIDECAR_PORTS } from '#base'
import { clientError, type HttpClient, nonNullList } from '#client'
import { string, struct } from '#codec'
import { isAgentNode, POD_CONTENT_HASH_META_KEY, POD_MANAGED_BY_META_VALUE, POD_UID_META_KEY, podFactsIn } from '#mesh'
import { isRefusal } from '../api/rejections.ts'
import { TXN_REQUEST, transact } from './catalog-transactions.ts'
import { forEachConcurrently, type RejectedWrite } from './concurrent-writes.ts'
import { earlierFieldOf, isProxy, type NamedInstance, withEarlierIdentities } from './earlier-identities.ts'
import { InheritedPods } from './inherited-pods.ts'
import { InstanceIdAllocator, SIDECAR_SUFFIX } from './instance-ids.ts'
import { NodeInstanceReader } from './node-instances.ts'
import { type CatalogRegistration, USES_QUALIFIED_NAMES_META_KEY } from './pod-instances.ts'

/** Maximum JSON size of one pod's registrations: the servers' default size limit for a transaction. */
const MAX_POD_CHARACTERS = 512 * 1024
const TOO_LARGE = 413

/** The query that lists catalog nodes. Used to find the synthetic nodes on which pods are registered. */
const NODES = {
  path: '/v1/catalog/nodes',
  kind: nonNullList(struct('Node', { ID: string, Node: string, Address: string })),
}

/** A registered instance and the hash of its registration. */
interface RegisteredInstance extends NamedInstance {
  readonly node: string
  /** The hash of the registration; empty if unknown. */
  readonly content: string
  /** True for an application instance (not a sidecar) of a pod that was injected without Consul namespaces. */
  readonly isFlat: boolean
  /** True for a sidecar of a pod with Consul namespaces, unless it only stands by for its service. */
  readonly isEndpoint: boolean
}

const isSameInstance = (a: RegisteredInstance) => (b: RegisteredInstance) => a.id === b.id && a.node === b.node
const isUnchanged = (a: RegisteredInstance) => (b: RegisteredInstance) =>
  a.content === b.content && isSameInstance(a)(b)

const instanceOf = (
  node: string,
  {
    ID,
    Kind,
    Service,
    Meta,
    Proxy: proxy,
  }: Omit<CatalogRegistration['Service'], 'Meta'> & { readonly Meta: CatalogRegistration['Service']['Meta'] | null },
): RegisteredInstance => ({
  ...{ node, id: String(ID), content: Meta?.[POD_CONTENT_HASH_META_KEY] ?? '' },
  ...{ service: String(Service), isFlat: !Kind && !Meta?.[USES_QUALIFIED_NAMES_META_KEY] },
  isEndpoint:
    isProxy(proxy) && !!Kind && !!Meta?.[USES_QUALIFIED_NAMES_META_KEY] && !podFactsIn(proxy.Config).isStandby,
  ...earlierFieldOf(proxy),
})

const deletionOf = ({ node, id }: RegisteredInstance) => ({
  Service: { Verb: 'delete', Node: node, Service: { ID: id } },
})

/** A cached view of the pod instances in the catalog. */
export class PodCatalogCache {
  /** The instance IDs assigned to pods. */
  readonly ids: InstanceIdAllocator
  /** The instances in the catalog, by pod UID. */
  #registered = new Map<string, readonly RegisteredInstance[]>()
  /** Nodes that had no services at the last read. */
  #empty: ReadonlySet<string> = new Set()
  /** The UIDs of the pods whose last write was rejected, least recently rejected first. */
  readonly #rejected = new Set<string>()

  readonly #inherited: InheritedPods
  readonly #reader: NodeInstanceReader

  /** @param release - the Helm release's name prefix */
  constructor(release: string, inherited = new InheritedPods(), reader = new NodeInstanceReader()) {
    this.#reader = reader
    this.ids = new InstanceIdAllocator(release)
    this.#inherited = inherited
  }

  /** Returns a pod's instance of a service. */
  readonly instanceOf = (uid: string, name: string) =>
    this.#registered.get(uid)?.find(({ service }) => service === name)

  /** Returns the services of which a pod is an endpoint; undefined if the pod is not registered. */
  publishedNamesOf(uid: string): readonly string[] | undefined {
    return this.#registered
      .get(uid)
      ?.flatMap(({ isEndpoint, service }) => (isEndpoint ? service.slice(0, -SIDECAR_SUFFIX.length) : []))
  }

  readonly flatNamesOf = (uid: string): readonly string[] =>
    (this.#registered.get(uid) ?? []).filter(({ isFlat }) => isFlat).map(({ service }) => service)

  /**
   * Reads this cluster's pod instances. Also deregisters synthetic nodes that had no services in both this read
   * and the previous one, because Kubernetes clusters replace their nodes regularly.
   *
   * @returns the UIDs of the pods whose instances differ from the cache
   * @throws the servers' errors
   */
  async read(client: HttpClient): Promise<readonly string[]> {
    const synthetic = await client.get(NODES, { query: { filter: 'Meta["synthetic-node"] == "true"' } })
    const nodes = synthetic.filter((node) => !isAgentNode(node))
    const held = new Map<string, RegisteredInstance[]>()
    const foreign: { readonly node: string; readonly id: string }[] = []
    const learned: Parameters<InstanceIdAllocator['learn']>[] = []
    const empty = new Set<string>()
    const inherited = this.#inherited.beginRead()
    const isInherited = (each: Parameters<typeof inherited.uidOf>[0]) => inherited.uidOf(each) !== undefined
    const firstWritten = new Map<string, number>()
    const rejections = await forEachConcurrently(nodes, async (listedNode) => {
      const node = listedNode.Node
      const { own = [], adoptedByOthers = [], isUnused } = await this.#reader.read(client, listedNode, isInherited)
      if (isUnused) {
        if (this.#empty.has(node)) await client.expect('PUT', '/v1/catalog/deregister', { body: { Node: node } })
        else empty.add(node)
      }
      // Exclude API gateways that run outside the Helm release's namespace. Their instances have the same service meta
      // as injected pods, but another task manages them.
      const { ofPods = [], others = [] } = Object.groupBy(own, ({ Kind, Meta }) =>
        Meta?.['managed-by'] === POD_MANAGED_BY_META_VALUE && Kind !== 'api-gateway' ? 'ofPods' : 'others',
      )
      for (const { ID } of [...others, ...adoptedByOthers]) foreign.push({ node, id: ID })
      // Key each sidecar's list of additional proxies by its pod UID. Any service can register a sidecar that lists
      // another pod's proxy IDs, and such a list must not affect that other pod.
      const listed = new Set(
        ofPods.flatMap(({ Meta, Proxy: { Config } }) =>
          (podFactsIn(Config).additionalProxyIds ?? []).map((id) => `${Meta?.[POD_UID_META_KEY]}/${id}`),
        ),
      )
      await inherited.add(
        client,
        node,
        ofPods.filter(({ Meta }) => Meta?.[POD_CONTENT_HASH_META_KEY] === undefined),
      )
      for (const service of ofPods) {
        const { ID, Kind, Port, Meta, Proxy: proxy } = service
        const uid = Meta?.[POD_UID_META_KEY] ?? inherited.uidOf(service) ?? ''
        const instance = instanceOf(node, service)
        if (instance.content !== '')
          firstWritten.set(uid, Math.min(service.CreateIndex, firstWritten.get(uid) ?? Infinity))
        // Reuse the cached object if it is unchanged, so that the new copy is short-lived and cheap to garbage-collect.
        held.set(uid, [...(held.get(uid) ?? []), this.#registered.get(uid)?.find(isUnchanged(instance)) ?? instance])
        // Earlier Hanse versions let a pod register under a sidecar's service name, and so take that sidecar's ID. Such
        // IDs are not retained.
        if (Kind !== 'connect-proxy' || proxy.DestinationServiceName.endsWith(SIDECAR_SUFFIX)) continue
        const additional = listed.has(`${uid}/${ID}`) ? proxy.DestinationServiceName : undefined
        learned.push([proxy.DestinationServiceID, { node, uid, index: Port - SIDECAR_PORTS.public, additional }])
      }
    })
    // Fail if only part of the catalog could be read. Otherwise, the unread instances would be mistaken for deleted
    // instances.
    for (const { error } of rejections) throw error
    for (const each of learned) this.ids.learn(...each)
    this.ids.reserve(foreign)
    const outdated = inherited.finish(firstWritten)
    // The controller would never update an inherited pod's instances with a hash, so they count as those of no pod.
    for (const uid of outdated) {
      const { kept = [], stray } = Object.groupBy(held.get(uid) ?? [], ({ content }) => (content ? 'stray' : 'kept'))
      held.set(uid, kept)
      if (stray) held.set('', [...(held.get('') ?? []), ...stray])
    }
    const before = this.#registered
    this.#registered = held
    this.#empty = empty
    return [...new Set([...before.keys(), ...held.keys()])].filter((uid) => {
      const [was, is] = [before.get(uid) ?? [], held.get(uid) ?? []]
      return outdated.has(uid) || was.length !== is.length || !was.every((instance) => is.some(isUnchanged(instance)))
    })
  }

  /**
   * Writes the pods, and removes each from `pending` once it is written.
   *
   * @param pending - pod UIDs
   * @param restrictingOf - the names whose restrictions a pod keeps, if it has had them
   * @returns the pods that the servers rejected
   * @throws errors from reaching the servers
   */
  async write(
    client: HttpClient,
    pending: Set<string>,
    isDeleted: (uid: string) => boolean,
    registrationsOf: (uid: string) => readonly CatalogRegistration[],
    restrictingOf: (uid: string) => readonly string[] = () => [],
  ): Promise<readonly RejectedWrite<string>[]> {
    // Write previously rejected pods last. A run stops after too many rejections, so they could starve the other pods.
    const rejected = this.#rejected
    const uids = [
      ...[...pending].filter((uid) => !rejected.has(uid)),
      ...[...rejected].filter((uid) => pending.has(uid)),
    ]
    // Deregister first, because the IPs and instance IDs of deleted pods are reused.
    const left = await forEachConcurrently(uids.filter(isDeleted), async (uid) => {
      await this.#writePod(client, uid, [])
      this.ids.release(uid)
      pending.delete(uid)
    })
    const existing = uids.filter((uid) => !isDeleted(uid))
    const refused = await forEachConcurrently(existing, async (uid) => {
      if (await this.#inherited.mirrorReadiness(uid, (operations) => transact(client, operations)))
        return void pending.delete(uid)
      const registrations = withEarlierIdentities(
        registrationsOf(uid),
        this.#registered.get(uid) ?? [],
        restrictingOf(uid),
      )
      try {
        await this.#writePod(client, uid, withContents(registrations))
      } catch (error) {
        if (isRefusal(error)) await this.#deleteOtherServices(client, uid, registrations)
        throw error
      }
      pending.delete(uid)
    })
    const rejections = [...left, ...refused]
    for (const uid of rejected) if (!pending.has(uid)) rejected.delete(uid)
    for (const { item: uid } of rejections) {
      rejected.delete(uid)
      rejected.add(uid)
    }
    return rejections
  }

  /**
   * Deregisters a rejected pod from the services that it no longer belongs to. Otherwise, a pod with an invalid
   * annotation would continue to receive those services' traffic and certificates.
   */
  async #deleteOtherServices(client: HttpClient, uid: string, wanted: readonly CatalogRegistration[]): Promise<void> {
    const { kept = [], other = [] } = Object.groupBy(this.#registered.get(uid) ?? [], ({ service }) =>
      wanted.some(({ Service }) => Service.Service === service) ? 'kept' : 'other',
    )
    if (other.length === 0) return
    await transact(client, other.map(deletionOf))
    this.#registered.set(uid, kept)
  }

  async #writePod(client: HttpClient, uid: string, registrations: readonly CatalogRegistration[]): Promise<void> {
    const held = this.#registered.get(uid) ?? []
    const wanted = registrations.map(({ Node, Service }) => instanceOf(Node, Service))
    const gone = held.filter((instance) => !wanted.some(isSameInstance(instance)))
    const changed = registrations.filter(({ Node, Service }) => !held.some(isUnchanged(instanceOf(Node, Service))))
    const operations = [
      ...gone.map(deletionOf),
      ...changed
        .slice(0, 1)
        .map(({ Node, Address, NodeMeta }) => ({ Node: { Verb: 'set', Node: { Node, Address, Meta: NodeMeta } } })),
      ...changed.flatMap(({ Node, Service, Check }) => [
        { Service: { Verb: 'set', Node, Service } },
        { Check: { Verb: 'set', Check } },
      ]),
    ]
    if (operations.length === 0) return
    // Clear the cached hashes: until the response arrives, it is unknown which registrations the catalog holds.
    const replaced = held.filter(
      (old) => !wanted.some((now) => isSameInstance(old)(now) && old.service === now.service),
    )
    this.#registered.set(
      uid,
      [...replaced, ...wanted].map((instance) => ({ ...instance, content: '' })),
    )
    await transact(client, operations)
    if (wanted.length === 0) this.#registered.delete(uid)
    else this.#registered.set(uid, wanted)
    this.ids.releaseAdditional(uid, (id) => wanted.some((instance) => instance.id === id))
  }
}

/**
 * Adds each registration's hash to its meta.
 *
 * @throws API_STATUS if the registrations are too large, just as the servers would. Checking here protects the
 *   controller's memory, because every registration repeats the pod's tags and meta.
 */
function withContents(registrations: readonly CatalogRegistration[]): readonly CatalogRegistration[] {
  let characters = 0
  return registrations.map((registration) => {
    const text = JSON.stringify(registration)
    characters += text.length
    if (characters > MAX_POD_CHARACTERS) {
      const body = `the pod's registrations exceed ${MAX_POD_CHARACTERS} bytes; shorten its tags, meta or upstreams`
      throw clientError('API_STATUS', { ...TXN_REQUEST, statusCode: TOO_LARGE, body })
    }
    const { Service } = registration
    const Meta = { ...Service.Meta, [POD_CONTENT_HASH_META_KEY]: hash('sha256', text).slice(0, 16) }
    return { ...registration, Service: { ...Service, Meta } }
  })
}

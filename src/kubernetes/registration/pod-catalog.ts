/**
 * Syncs the service instances of injected pods to the catalog: registers changed instances and deregisters deleted
 * ones. Each pod is written in one transaction, so that Envoy never sees a primary registration without its additional
 * ones.
 *
 * The catalog is read once and cached, so a change to one pod costs only that pod's writes. It is reread periodically,
 * because other clients can write to it and servers can lose data. Each instance carries a hash of its registration in
 * its service meta.
 */
import { hash } from 'node:crypto'
import { clientError, type HttpClient, listOf, segment } from '#client'
import { any, int, list, map, string, struct } from '#codec'
import { ADDITIONAL_PROXIES_CONFIG, POD_MANAGED_BY, POD_NODE_SUFFIX, POD_UID_META } from '#mesh'
import { SIDECAR_PORTS } from '../injection/injected-pod.ts'
import { forEachConcurrently, type Rejection } from './concurrent-writes.ts'
import { InstanceIds, SIDECAR_SUFFIX } from './instance-ids.ts'
import { NAMESPACED_POD_META, type Registration } from './pod-instances.ts'

/** Service meta key with a hash of the registration, used to detect whether an update is needed. */
const CONTENT_HASH_META = 'hanse-content'
/** The servers' limit. Only a pod with dozens of names in `connect-service` needs more than one transaction. */
const MAX_TXN_OPERATIONS = 128
const CONFLICT = 409

/** The query that lists catalog nodes. Used to find the synthetic nodes on which pods are registered. */
const NODES = { path: '/v1/catalog/nodes', kind: listOf(struct('Node', { Node: string })) }
const SidecarProxy = struct('Proxy', { DestinationServiceID: string, DestinationServiceName: string, Config: map(any) })
const NodeServices = struct('NodeServices', {
  Services: list(
    struct('NodeService', {
      ID: string,
      Kind: string,
      Service: string,
      Port: int,
      Meta: map(string),
      Proxy: SidecarProxy,
    }),
  ),
})
const TxnErrors = struct('TxnResponse', { Errors: list(struct('TxnError', { What: string })) })

/** A registered instance and the hash of its registration. */
interface RegisteredInstance {
  readonly node: string
  readonly id: string
  /** The hash of the registration; empty if unknown. */
  readonly content: string
  /** The service name if the instance is the application of a pod that is not namespaced, or else empty. */
  readonly flatName: string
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
  }: Omit<Registration['Service'], 'Meta'> & { readonly Meta: Registration['Service']['Meta'] | null },
): RegisteredInstance => ({
  ...{ node, id: String(ID), content: Meta?.[CONTENT_HASH_META] ?? '' },
  flatName: Kind || Meta?.[NAMESPACED_POD_META] ? '' : String(Service),
})

/** A cached view of the pod instances in the catalog. */
export class PodCatalog {
  /** The instance IDs assigned to pods. */
  readonly ids: InstanceIds
  /** By pod UID. */
  #registered = new Map<string, readonly RegisteredInstance[]>()
  /** Nodes that had no services at the last read. */
  #empty: ReadonlySet<string> = new Set()

  /** @param release - the Helm release's name prefix */
  constructor(release: string) {
    this.ids = new InstanceIds(release)
  }

  readonly flatNamesOf = (uid: string): readonly string[] =>
    (this.#registered.get(uid) ?? []).map(({ flatName }) => flatName).filter((name) => name !== '')

  /**
   * Reads the pod instances from the catalog. Also deregisters synthetic nodes that had no services in both this read
   * and the previous one, because Kubernetes clusters replace their nodes regularly.
   *
   * @returns the UIDs of the pods whose instances differ from the cache
   * @throws the servers' errors
   */
  async read(client: HttpClient): Promise<readonly string[]> {
    const nodes = await client.get(NODES, { query: { filter: 'Meta["synthetic-node"] == "true"' } })
    const held = new Map<string, RegisteredInstance[]>()
    const foreign: { readonly node: string; readonly id: string }[] = []
    const learned: Parameters<InstanceIds['learn']>[] = []
    const empty = new Set<string>()
    const rejections = await forEachConcurrently(nodes, async ({ Node: node }) => {
      const path = `/v1/catalog/node-services/${segment(node)}`
      const services = (await client.get({ path, kind: NodeServices })).Services ?? []
      if (services.length === 0 && node.endsWith(POD_NODE_SUFFIX)) {
        if (this.#empty.has(node)) await client.expect('PUT', '/v1/catalog/deregister', { body: { Node: node } })
        else empty.add(node)
      }
      const ofPods = services.filter(({ Meta }) => Meta?.['managed-by'] === POD_MANAGED_BY)
      for (const { ID, Meta } of services) if (Meta?.['managed-by'] !== POD_MANAGED_BY) foreign.push({ node, id: ID })
      const listed = new Set(ofPods.flatMap((each) => each.Proxy.Config?.[ADDITIONAL_PROXIES_CONFIG] ?? []))
      for (const service of ofPods) {
        const { ID, Kind, Port, Meta, Proxy: proxy } = service
        const uid = Meta?.[POD_UID_META] ?? ''
        const instance = instanceOf(node, service)
        // Keep the cached object, so that the new one dies young.
        held.set(uid, [...(held.get(uid) ?? []), this.#registered.get(uid)?.find(isUnchanged(instance)) ?? instance])
        // Earlier Hanse versions let a pod register under a sidecar's service name, and so take that sidecar's ID. Such
        // IDs are not retained.
        if (Kind !== 'connect-proxy' || proxy.DestinationServiceName.endsWith(SIDECAR_SUFFIX)) continue
        const additional = listed.has(ID) ? proxy.DestinationServiceName : undefined
        learned.push([proxy.DestinationServiceID, { node, uid, index: Port - SIDECAR_PORTS.public, additional }])
      }
    })
    // Fail if only part of the catalog could be read. Otherwise, the unread instances would be mistaken for deleted
    // instances.
    for (const { error } of rejections) throw error
    for (const each of learned) this.ids.learn(...each)
    this.ids.reserve(foreign)
    const before = this.#registered
    this.#registered = held
    this.#empty = empty
    return [...new Set([...before.keys(), ...held.keys()])].filter((uid) => {
      const [was, is] = [before.get(uid) ?? [], held.get(uid) ?? []]
      return was.length !== is.length || !was.every((instance) => is.some(isUnchanged(instance)))
    })
  }

  /**
   * Writes the pods, and removes each from `pending` once it is written.
   *
   * @param pending - pod UIDs
   * @returns the pods that the servers rejected
   * @throws errors from reaching the servers
   */
  async write(
    client: HttpClient,
    pending: Set<string>,
    isDeleted: (uid: string) => boolean,
    registrationsOf: (uid: string) => readonly Registration[],
  ): Promise<readonly Rejection<string>[]> {
    const uids = [...pending]
    // Deregister first, because the IPs and instance IDs of deleted pods are reused.
    const left = await forEachConcurrently(uids.filter(isDeleted), async (uid) => {
      await this.#writePod(client, uid, [])
      this.ids.release(uid)
      pending.delete(uid)
    })
    const existing = uids.filter((uid) => !isDeleted(uid))
    const refused = await forEachConcurrently(existing, async (uid) => {
      await this.#writePod(client, uid, registrationsOf(uid).map(withContent))
      pending.delete(uid)
    })
    return [...left, ...refused]
  }

  async #writePod(client: HttpClient, uid: string, registrations: readonly Registration[]): Promise<void> {
    const held = this.#registered.get(uid) ?? []
    const wanted = registrations.map(({ Node, Service }) => instanceOf(Node, Service))
    const gone = held.filter((instance) => !wanted.some(isSameInstance(instance)))
    const changed = registrations.filter(({ Node, Service }) => !held.some(isUnchanged(instanceOf(Node, Service))))
    const operations = [
      ...gone.map(({ node, id }) => ({ Service: { Verb: 'delete', Node: node, Service: { ID: id } } })),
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
    this.#registered.set(
      uid,
      [...gone, ...wanted].map((instance) => ({ ...instance, content: '' })),
    )
    for (let at = 0; at < operations.length; at += MAX_TXN_OPERATIONS) {
      await transact(client, operations.slice(at, at + MAX_TXN_OPERATIONS))
    }
    if (wanted.length === 0) this.#registered.delete(uid)
    else this.#registered.set(uid, wanted)
    this.ids.releaseAdditional(uid, (id) => wanted.some((instance) => instance.id === id))
  }
}

/** @throws API_STATUS with the reason of the first failed operation; errors from reaching the servers */
async function transact(client: HttpClient, body: readonly object[]): Promise<void> {
  const request = { method: 'PUT', path: '/v1/txn' }
  const { status: statusCode, body: answer } = await client.request(request.method, request.path, { body })
  if (statusCode === 200) return
  const text = answer.toString('utf8')
  const { Errors } = TxnErrors.fromJson(statusCode === CONFLICT ? JSON.parse(text) : {}, '', { unknownKeys: 'skip' })
  throw clientError('API_STATUS', { ...request, statusCode, body: Errors?.[0]?.What ?? text.trim() })
}

function withContent(registration: Registration): Registration {
  const content = hash('sha256', JSON.stringify(registration)).slice(0, 16)
  const { Service } = registration
  return { ...registration, Service: { ...Service, Meta: { ...Service.Meta, [CONTENT_HASH_META]: content } } }
}

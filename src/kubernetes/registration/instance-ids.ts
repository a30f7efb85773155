/**
 * Allocates catalog IDs for pods' service instances. The default is `pod-service`, as in Consul.
 *
 * Envoy is bootstrapped with its ID and uses it for the pod's lifetime, so an ID never changes, even if a Service is
 * created later or another pod is deleted. Two pods with the same name from different namespaces can run on one node;
 * the second pod's ID then includes its namespace. A pod never gets the ID of another instance, sidecar or gateway,
 * because a registration overwrites any instance with the same ID on the node.
 */
import { foldCase } from '#base'

/** Suffix that turns a service's name or ID into its sidecar's name or ID. */
export const SIDECAR_SUFFIX = '-sidecar-proxy'
/** Matches a gateway pod's name: no dots, and the random suffix that Kubernetes generates. */
const GENERATED_NAME = /^[^.]*[bcdfghjklmnpqrstvwxz2456789]{5}$/

/** Identifies one service of a pod. */
export interface PodServiceRef {
  /** The catalog node. */
  readonly node: string
  readonly namespace: string
  readonly pod: string
  readonly uid: string
  /** Index of the Envoy within the pod. */
  readonly index: number
  /** The service name of an additional instance. Absent for the primary instance, whose name may change. */
  readonly additional?: string | undefined
}

type KnownOwner = Omit<PodServiceRef, 'namespace' | 'pod'>

const slotOf = ({ index, additional = '' }: KnownOwner): string => `${index}/${additional}`

/** The default instance ID, used unless it is already taken. */
const defaultInstanceId = ({ pod }: PodServiceRef, service: string): string => `${pod}-${service}`

const nodeKey = (node: string, id: string): string => foldCase(`${node}/${id}`)
const nodeKeys = (node: string, id: string): readonly string[] => [
  nodeKey(node, id),
  nodeKey(node, id + SIDECAR_SUFFIX),
]

/** Assigns each service instance its previous ID or, if it had none, an unused ID. */
export class InstanceIdAllocator {
  /** The IDs of each pod, by pod UID. */
  readonly #ids = new Map<string, readonly { readonly slot: string; readonly node: string; readonly id: string }[]>()
  /** The `node/ID` of every pod's application instance. Each entry implicitly reserves the matching sidecar ID too. */
  readonly #taken = new Set<string>()
  #foreign: ReadonlySet<string> = new Set()
  readonly #gatewayPrefix: string

  /** @param release - the release's name prefix; gateway IDs are pod names with this prefix */
  constructor(release: string) {
    this.#gatewayPrefix = `${release}-`
  }

  /** Records an ID that is already in the catalog. */
  learn(id: string, owner: KnownOwner): void {
    const { uid, node } = owner
    if (uid === '' || this.#known(owner) !== undefined || this.#isTaken(node, id)) return
    this.#ids.set(uid, [...(this.#ids.get(uid) ?? []), { slot: slotOf(owner), node, id }])
    this.#taken.add(nodeKey(node, id))
  }

  /** Reserves the IDs of non-pod instances, so that no pod is assigned one. Replaces any earlier reservations. */
  reserve(instances: readonly { readonly node: string; readonly id: string }[]): void {
    this.#foreign = new Set(instances.map(({ node, id }) => nodeKey(node, id)))
  }

  /** Releases the IDs of a deleted pod. */
  release(uid: string): void {
    for (const { node, id } of this.#ids.get(uid) ?? []) this.#taken.delete(nodeKey(node, id))
    this.#ids.delete(uid)
  }

  /** Releases the IDs of a pod's additional instances that are no longer registered. */
  releaseAdditional(uid: string, isRegistered: (id: string) => boolean): void {
    const ids = this.#ids.get(uid) ?? []
    const unused = ids.filter(({ slot, id }) => !slot.endsWith('/') && !isRegistered(id))
    if (unused.length === 0) return
    for (const { node, id } of unused) this.#taken.delete(nodeKey(node, id))
    this.#ids.set(
      uid,
      ids.filter((each) => !unused.includes(each)),
    )
  }

  #known(owner: KnownOwner): string | undefined {
    return this.#ids.get(owner.uid)?.find(({ slot }) => slot === slotOf(owner))?.id
  }

  /** Whether the ID or its sidecar's ID belongs to a pod's instance or sidecar. */
  #isTaken(node: string, id: string): boolean {
    const key = nodeKey(node, id)
    const ofSidecar = key.endsWith(SIDECAR_SUFFIX) && this.#taken.has(key.slice(0, -SIDECAR_SUFFIX.length))
    return ofSidecar || nodeKeys(node, id).some((place) => this.#taken.has(place))
  }

  readonly idOf = (owner: PodServiceRef, service: string): string => {
    const known = this.#known(owner)
    if (known !== undefined) return known
    const qualified = `${owner.pod}.${owner.namespace}.${service}`
    const unique = `${qualified}.${owner.uid}`
    const id =
      [defaultInstanceId(owner, service), qualified, unique].find((each) => this.#isFree(owner.node, each)) ??
      `${unique}.${owner.index}${owner.additional === undefined ? '' : '.additional'}`
    this.learn(id, owner)
    return id
  }

  #isFree(node: string, id: string): boolean {
    // Avoid any ID that looks like a gateway pod's name, since a gateway may have been registered after the catalog was
    // read.
    const folded = foldCase(id)
    if (folded.startsWith(this.#gatewayPrefix) && GENERATED_NAME.test(folded)) return false
    return !this.#isTaken(node, id) && !nodeKeys(node, id).some((place) => this.#foreign.has(place))
  }
}

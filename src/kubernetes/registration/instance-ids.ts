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
export interface InstanceOwner {
  /** The catalog node. */
  readonly node: string
  readonly namespace: string
  readonly pod: string
  readonly uid: string
  /** Index of the service within the pod. */
  readonly index: number
}

const keyOf = ({ uid, index }: Pick<InstanceOwner, 'uid' | 'index'>): string => `${uid}/${index}`

/** The default instance ID, used unless it is already taken. */
export const defaultInstanceId = ({ pod }: InstanceOwner, service: string): string => `${pod}-${service}`

const nodeKey = (node: string, id: string): string => foldCase(`${node}/${id}`)
const nodeKeys = (node: string, id: string): readonly string[] => [
  nodeKey(node, id),
  nodeKey(node, id + SIDECAR_SUFFIX),
]

/** Assigns each service instance its previous ID or, if it had none, an unused ID. */
export class InstanceIds {
  /** `#ids` maps each owner to its ID. `#owners` maps each pair of node and ID to its owner. */
  readonly #ids = new Map<string, string>()
  readonly #owners = new Map<string, { readonly uid: string; readonly key: string }>()
  readonly #foreign = new Set<string>()
  readonly #gatewayPrefix: string

  /** @param release - the release's name prefix; gateway IDs are pod names with this prefix */
  constructor(release: string) {
    this.#gatewayPrefix = `${release}-`
  }

  /** Records an ID that is already in the catalog. */
  learn(id: string, owner: Pick<InstanceOwner, 'node' | 'uid' | 'index'>): void {
    const places = nodeKeys(owner.node, id)
    if (owner.uid === '' || this.#ids.has(keyOf(owner)) || places.some((place) => this.#owners.has(place))) return
    this.#ids.set(keyOf(owner), id)
    for (const place of places) this.#owners.set(place, { uid: owner.uid, key: keyOf(owner) })
  }

  /** Reserves the ID of an instance that does not belong to a pod. */
  reserve(node: string, id: string): void {
    this.#foreign.add(nodeKey(node, id))
  }

  /**
   * Releases the IDs of deleted pods.
   * @param uids - the UIDs of all existing pods
   */
  retainOnly(uids: ReadonlySet<string>): void {
    for (const [place, { uid, key }] of this.#owners) {
      if (uids.has(uid)) continue
      this.#owners.delete(place)
      this.#ids.delete(key)
    }
  }

  readonly idOf = (owner: InstanceOwner, service: string): string => {
    const known = this.#ids.get(keyOf(owner))
    if (known !== undefined) return known
    const qualified = `${owner.pod}.${owner.namespace}.${service}`
    const id =
      [defaultInstanceId(owner, service), qualified].find((each) => this.#isFree(owner.node, each)) ??
      `${qualified}.${owner.uid}`
    this.learn(id, owner)
    return id
  }

  #isFree(node: string, id: string): boolean {
    // Avoid any ID that looks like a gateway pod's name, since a gateway may have been registered after the catalog was
    // read.
    const folded = foldCase(id)
    if (folded.startsWith(this.#gatewayPrefix) && GENERATED_NAME.test(folded)) return false
    return nodeKeys(node, id).every((place) => !this.#owners.has(place) && !this.#foreign.has(place))
  }
}

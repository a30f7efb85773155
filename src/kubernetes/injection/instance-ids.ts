/**
 * The IDs of pods' services in the catalog: `pod-service`, as Consul has them.
 *
 * Envoy is started with its ID and asks for that one as long as its pod lives. So a pod keeps what it has, though a Service is made
 * after it, or another pod goes. Two pods of one name, in two namespaces, can run on one node: the second has its namespace in its ID.
 * A registration replaces whatever has its ID on the node, so a pod never gets the ID of another instance, sidecar or gateway.
 */
import { foldCase } from '#base'

/** Follows the name and the ID of a service in those of its sidecar. */
export const SIDECAR_SUFFIX = '-sidecar-proxy'
/** The name of a gateway's pod: without dots, and with the random end that Kubernetes generates. */
const GENERATED_NAME = /^[^.]*[bcdfghjklmnpqrstvwxz2456789]{5}$/

/** One of the services of a pod. */
export interface InstanceOwner {
  /** The catalog's node. */
  readonly node: string
  readonly namespace: string
  readonly pod: string
  readonly uid: string
  /** Which of the pod's services it is. */
  readonly index: number
}

const keyOf = ({ uid, index }: Pick<InstanceOwner, 'uid' | 'index'>): string => `${uid}/${index}`

/** The ID of an instance, as long as no other has it. */
export const usualId = ({ pod }: InstanceOwner, service: string): string => `${pod}-${service}`

const placeOf = (node: string, id: string): string => foldCase(`${node}/${id}`)
const placesOf = (node: string, id: string): readonly string[] => [
  placeOf(node, id),
  placeOf(node, id + SIDECAR_SUFFIX),
]

/** Says which ID an instance has: the one it had, or a free one. */
export class InstanceIds {
  /** The IDs by whose they are, and the other way round by node and ID. */
  readonly #ids = new Map<string, string>()
  readonly #owners = new Map<string, { readonly uid: string; readonly key: string }>()
  readonly #foreign = new Set<string>()
  readonly #gatewayPrefix: string

  /** @param release - the prefix of the release's objects, and so of the pod names that are the IDs of its gateways */
  constructor(release: string) {
    this.#gatewayPrefix = `${release}-`
  }

  /** Takes up what stands in the catalog. */
  learn(id: string, owner: Pick<InstanceOwner, 'node' | 'uid' | 'index'>): void {
    const places = placesOf(owner.node, id)
    if (owner.uid === '' || this.#ids.has(keyOf(owner)) || places.some((place) => this.#owners.has(place))) return
    this.#ids.set(keyOf(owner), id)
    for (const place of places) this.#owners.set(place, { uid: owner.uid, key: keyOf(owner) })
  }

  /** Records the ID of an instance that is not a pod's. */
  reserve(node: string, id: string): void {
    this.#foreign.add(placeOf(node, id))
  }

  /** Lets others have the IDs of pods that are no more. @param uids - of all pods that there are */
  keepOnly(uids: ReadonlySet<string>): void {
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
      [usualId(owner, service), qualified].find((each) => this.#isFree(owner.node, each)) ?? `${qualified}.${owner.uid}`
    this.learn(id, owner)
    return id
  }

  #isFree(node: string, id: string): boolean {
    // A gateway may have been registered since the catalog was read.
    const folded = foldCase(id)
    if (folded.startsWith(this.#gatewayPrefix) && GENERATED_NAME.test(folded)) return false
    return placesOf(node, id).every((place) => !this.#owners.has(place) && !this.#foreign.has(place))
  }
}

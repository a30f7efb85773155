/**
 * The state of one resource type on one stream: what Envoy subscribes to, what it was sent, and what it has ACKed or
 * NACKed. Pure.
 */

import type { ResourceKind } from '../resources/kinds.ts'
import { versionSuffixOf } from '../stability/chain-history.ts'
import type { NackIsolationProbe } from './isolation.ts'
import type { DeltaRequest, DeltaResponse, EncodedResource } from './types.ts'

const WILDCARD = '*'
/** The placeholder version for a resource whose state is unknown: Envoy may have any version of it, or none. */
const UNCERTAIN = ''
/** Memory overhead of a set or map entry, excluding its strings. */
const ENTRY_BYTES = 64

/** The resource types that route to clusters and can enforce intentions. */
export const TRAFFIC_KINDS: readonly ResourceKind[] = ['listeners', 'extensionConfigs', 'routes']

/** A version of a resource that Envoy has NACKed. */
export interface NackedVersion {
  readonly version: string
  readonly reason: string
  /** Whether a retry is due. The rejection is reported until Envoy ACKs the version. */
  isDue: boolean
}

/** A response that Envoy has neither ACKed nor NACKed. */
export interface InFlightResponse {
  readonly response: DeltaResponse
  readonly sentMs: number
  /** The names of the resources in this response that Envoy cannot use, in any version, until it ACKs the response. */
  readonly fresh: ReadonlySet<string>
  readonly trial?: NackIsolationProbe
}

export class Subscription {
  isWildcard = false
  readonly names = new Set<string>()
  /** The version of each resource that was sent to Envoy, or that Envoy reported having from an earlier stream. */
  readonly known = new Map<string, string>()
  /** Subscribed names for which Envoy waits for a response. */
  readonly awaited = new Set<string>()
  /**
   * The resources of TRAFFIC_KINDS that Envoy has ACKed. For a resource from an earlier stream, the value is
   * undefined until recognize() supplies the content.
   */
  readonly accepted = new Map<string, EncodedResource | undefined>()
  /**
   * The last sent version of each resource that Envoy may still be using, although the resource is now removed or its
   * endpoints are pending.
   */
  readonly leaving = new Map<string, EncodedResource>()
  readonly rejections = new Map<string, readonly NackedVersion[]>()
  /**
   * Names from a NACKed response, for bisection. Each group is sent in its own response until the invalid resource is
   * isolated.
   */
  readonly #suspects: ReadonlySet<string>[] = []
  /** The responses that Envoy has neither ACKed nor NACKed, oldest first. */
  readonly inFlight: InFlightResponse[] = []
  /** Whether Envoy has received a response, even an empty one. */
  hasResponded = false
  #nameBytes = 0
  /** The `initial_resource_versions` entries that are still in `known`, with their sizes in bytes. */
  #initial: Map<string, number> | undefined
  /**
   * The last accepted version of each listener that has a chain history. A listener with closed parts has none, but its
   * other filter chains must keep their names.
   */
  readonly histories = new Map<string, string>()
  /** The sizes of the entries of `histories` that the client sent. */
  readonly #historyBytes = new Map<string, number>()

  constructor({ kind, subscribe, initialVersions }: DeltaRequest) {
    this.isWildcard = subscribe.length === 0
    for (const [name, version] of Object.entries(initialVersions)) {
      this.known.set(name, version)
      if (TRAFFIC_KINDS.includes(kind)) this.accepted.set(name, undefined)
      if (kind === 'listeners' && versionSuffixOf(version)) {
        this.histories.set(name, version)
        this.#historyBytes.set(name, name.length + version.length)
        this.#nameBytes += name.length + version.length
      }
      const bytes = name.length + version.length + ENTRY_BYTES
      this.#initial ??= new Map()
      this.#initial.set(name, bytes)
      this.#nameBytes += bytes
    }
  }

  /** Memory used by the resource names and versions that the client sent. */
  get clientBytes(): number {
    return this.#nameBytes
  }

  get isBisecting(): boolean {
    return this.#suspects.length > 0
  }

  /** Whether Envoy is known to have some version of a resource. */
  has(name: string): boolean {
    return (this.known.get(name) ?? UNCERTAIN) !== UNCERTAIN
  }

  /** The names of the resources that Envoy received on an earlier stream and that have not been updated since. */
  get initialNames(): Iterable<string> {
    return this.#initial?.keys() ?? []
  }

  /**
   * Records that Envoy has this version of a resource. Versions are content hashes, so if Envoy reported the same
   * version from an earlier stream, the content of Envoy's resource is now known too.
   */
  recognize(resource: EncodedResource): void {
    if (this.#initial?.has(resource.name)) this.#accept(resource)
  }

  isRejected({ name, version }: EncodedResource): boolean {
    return this.rejections.get(name)?.some((each) => each.version === version && !each.isDue) ?? false
  }

  /**
   * Applies a request's subscription changes. `isFirst` is true for the first request, which also carries the initial
   * versions
   */
  subscribe({ subscribe, unsubscribe }: DeltaRequest, isFirst: boolean): void {
    for (const name of subscribe) {
      if (name === WILDCARD) {
        this.isWildcard = true
        continue
      }
      if (!this.names.has(name)) this.#nameBytes += name.length + ENTRY_BYTES
      this.names.add(name)
      if (!isFirst || !this.known.has(name)) this.expect(name)
    }
    for (const name of unsubscribe) {
      if (name === WILDCARD) this.isWildcard = false
      if (this.names.delete(name)) this.#nameBytes -= name.length + ENTRY_BYTES
      this.#drop(name)
      this.accepted.delete(name)
      this.rejections.delete(name)
    }
  }

  /** Records that Envoy is waiting for a resource, regardless of what it was sent before. */
  expect(name: string): void {
    if (!this.names.has(name)) return
    this.#forgetVersion(name)
    this.awaited.add(name)
  }

  send(response: DeltaResponse, sentMs: number, trial?: NackIsolationProbe): void {
    const { resources, removed } = response
    // Other resources wait for the ACK of an updated EDS cluster, because such a cluster warms within one round trip.
    // They do not wait for an updated DNS cluster: its new version may never finish warming, and its old version keeps
    // serving.
    const fresh = resources.filter(({ name, children }) => !this.has(name) || children.length > 0)
    for (const { name, version } of resources) {
      this.#forgetVersion(name)
      this.known.set(name, version)
      this.awaited.delete(name)
    }
    for (const name of removed) this.#drop(name)
    this.hasResponded = true
    this.inFlight.push({ response, sentMs, fresh: new Set(fresh.map(({ name }) => name)), ...(trial ? { trial } : {}) })
  }

  /** Removes a response from the in-flight list and returns it. */
  settled(nonce: string): InFlightResponse | undefined {
    const index = this.inFlight.findIndex(({ response }) => response.nonce === nonce)
    return index < 0 ? undefined : this.inFlight.splice(index, 1)[0]
  }

  acked({ kind, resources, removed }: DeltaResponse): void {
    for (const resource of resources) {
      const { name, version } = resource
      if (TRAFFIC_KINDS.includes(kind) && this.known.has(name)) this.#accept(resource)
      this.keepRejections(name, (each) => each !== version)
    }
    for (const name of removed) this.accepted.delete(name)
  }

  /**
   * Records a NACK.
   * @returns the rejected resource, if the response contained no other resource and the rejection is new
   */
  nacked({ resources, removed }: DeltaResponse, reason: string): EncodedResource | undefined {
    // Treat the state of these resources as uncertain, because Envoy may have applied any part of the NACKed response.
    for (const name of removed) {
      if (!this.known.has(name) && (this.isWildcard || this.names.has(name))) this.known.set(name, UNCERTAIN)
    }
    for (const { name, version } of resources) if (this.known.get(name) === version) this.known.set(name, UNCERTAIN)
    const [first, ...others] = resources
    if (!first) return undefined
    if (others.length > 0) {
      const names = resources.map(({ name }) => name)
      const middle = names.length >> 1
      this.#suspects.push(new Set(names.slice(0, middle)), new Set(names.slice(middle)))
      return undefined
    }
    const { name, version } = first
    const before = this.rejections.get(name) ?? []
    const rest = before.filter((each) => each.version !== version)
    this.rejections.set(name, [...rest, { version, reason, isDue: false }])
    return rest.length === before.length ? first : undefined
  }

  keepRejections(name: string, isKept: (version: string) => boolean): void {
    const kept = this.rejections.get(name)?.filter(({ version }) => isKept(version))
    if (kept?.length) this.rejections.set(name, kept)
    else this.rejections.delete(name)
  }

  /**
   * Selects the unsent resources for the next response. Intention updates take priority over bisecting a NACK of other
   * resources.
   */
  nextBatch(unsent: readonly EncodedResource[]): readonly EncodedResource[] {
    if (!this.isBisecting) return unsent
    const urgent = unsent.filter(({ name, enforces }) => enforces && !this.#suspects.some((group) => group.has(name)))
    if (urgent.length > 0) return urgent
    for (let group = this.#suspects.shift(); group; group = this.#suspects.shift()) {
      const names = group
      const found = unsent.filter(({ name }) => names.has(name))
      if (found.length > 0) return found
    }
    return unsent
  }

  #accept(resource: EncodedResource): void {
    const { name, version } = resource
    this.accepted.set(name, resource)
    if (!versionSuffixOf(version)) return
    this.#forgetHistory(name)
    this.histories.set(name, version)
  }

  #forgetHistory(name: string): void {
    this.#nameBytes -= this.#historyBytes.get(name) ?? 0
    this.#historyBytes.delete(name)
    this.histories.delete(name)
  }

  #drop(name: string): void {
    this.#forgetHistory(name)
    this.#forgetVersion(name)
    this.awaited.delete(name)
    this.leaving.delete(name)
  }

  #forgetVersion(name: string): void {
    this.known.delete(name)
    this.#nameBytes -= this.#initial?.get(name) ?? 0
    this.#initial?.delete(name)
  }
}

/**
 * The state of one resource type on one stream: what Envoy subscribes to, what it was sent, and what it has ACKed or NACKed. Pure.
 */
import { isDivisible } from './divided.ts'
import type { DeltaRequest, DeltaResponse, EncodedResource } from './exchange.ts'
import type { Trial } from './isolation.ts'

const WILDCARD = '*'
/** The version of a resource that Envoy may have in any version, or not at all. */
const UNCERTAIN = ''
/** The memory that an entry of a set or map takes besides its text. */
const ENTRY_BYTES = 64

/** A version of a resource that Envoy has NACKed. */
export interface Rejection {
  readonly version: string
  readonly reason: string
  /** Whether it is to be sent again. It is reported until Envoy ACKs it. */
  isDue: boolean
}

/** A response that Envoy has neither ACKed nor NACKed. */
export interface InFlight {
  readonly response: DeltaResponse
  readonly sentMs: number
  /** Those of its resources that Envoy cannot use in any version before it ACKs. */
  readonly fresh: ReadonlySet<string>
  readonly trial?: Trial
}

export class Subscription {
  isWildcard = false
  readonly names = new Set<string>()
  /** The versions that Envoy was sent, or reported from an earlier stream. */
  readonly known = new Map<string, string>()
  /** Subscribed names for which Envoy waits for a response. */
  readonly awaited = new Set<string>()
  /** Listeners and route tables that Envoy has ACKed. The content of those from an earlier stream is not known until recognize(). */
  readonly accepted = new Map<string, EncodedResource | undefined>()
  /** The last version of resources that are gone or not known now, while Envoy may still use them. */
  readonly leaving = new Map<string, EncodedResource>()
  readonly rejections = new Map<string, readonly Rejection[]>()
  /** Names from a NACKed response. Each group gets a response of its own, until the one at fault is alone. */
  readonly #suspects: ReadonlySet<string>[] = []
  /** The oldest first. */
  readonly inFlight: InFlight[] = []
  /** Whether Envoy has had a response, so that it knows even that there is nothing. */
  isAnswered = false
  #nameBytes = 0
  /** The initial versions that are still in `known`, with their sizes. */
  #initial: Map<string, number> | undefined

  constructor({ kind, subscribe, initialVersions }: DeltaRequest) {
    this.isWildcard = subscribe.length === 0
    for (const [name, version] of Object.entries(initialVersions)) {
      this.known.set(name, version)
      if (isDivisible(kind)) this.accepted.set(name, undefined)
      const bytes = name.length + version.length + ENTRY_BYTES
      this.#initial ??= new Map()
      this.#initial.set(name, bytes)
      this.#nameBytes += bytes
    }
  }

  /** The memory of the names and versions that came from the client. */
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

  /** The resources that Envoy still has as it reported them from an earlier stream. */
  get initialNames(): Iterable<string> {
    return this.#initial?.keys() ?? []
  }

  /** Envoy has this version. If it is from an earlier stream, its content is known now, since a version is a hash. */
  recognize(resource: EncodedResource): void {
    if (this.#initial?.has(resource.name)) this.accepted.set(resource.name, resource)
  }

  isRejected({ name, version }: EncodedResource): boolean {
    return this.rejections.get(name)?.some((each) => each.version === version && !each.isDue) ?? false
  }

  /** @param isFirst - whether the request also has the initial versions */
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

  /** Envoy waits for a resource, whatever it was sent before. */
  expect(name: string): void {
    if (!this.names.has(name)) return
    this.#forgetVersion(name)
    this.awaited.add(name)
  }

  send(response: DeltaResponse, sentMs: number, trial?: Trial): void {
    const { resources, removed } = response
    // A cluster of EDS that replaces another one is warm within a round trip; one of DNS may never be, and the old one serves.
    const fresh = resources.filter(({ name, children }) => !this.has(name) || children.length > 0)
    for (const { name, version } of resources) {
      this.#forgetVersion(name)
      this.known.set(name, version)
      this.awaited.delete(name)
    }
    for (const name of removed) this.#drop(name)
    this.isAnswered = true
    this.inFlight.push({ response, sentMs, fresh: new Set(fresh.map(({ name }) => name)), ...(trial ? { trial } : {}) })
  }

  /** Takes a response out of those in flight. */
  settled(nonce: string): InFlight | undefined {
    const index = this.inFlight.findIndex(({ response }) => response.nonce === nonce)
    return index < 0 ? undefined : this.inFlight.splice(index, 1)[0]
  }

  acked({ kind, resources, removed }: DeltaResponse): void {
    for (const resource of resources) {
      const { name, version } = resource
      if (isDivisible(kind) && this.known.has(name)) this.accepted.set(name, resource)
      this.keepRejections(name, (each) => each !== version)
    }
    for (const name of removed) this.accepted.delete(name)
  }

  /** @returns the resource at fault, if it was alone in the response and its rejection is news */
  nacked({ resources, removed }: DeltaResponse, reason: string): EncodedResource | undefined {
    // Envoy may have applied any part of the response.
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

  /** Those of the unsent resources that go into the next response. Intentions come before the search for a fault elsewhere. */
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

  #drop(name: string): void {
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

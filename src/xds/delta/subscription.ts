/**
 * The state of one resource type on one stream: what Envoy subscribes to, what it was sent, and what it has ACKed or
 * NACKed. All of it is stored as exceptions to the desired table, so an Envoy that is current costs almost nothing. Pure.
 */

import type { ResourceKind } from '../resources/kinds.ts'
import { isAddressTable } from '../resources/outbound/table-chains.ts'
import { versionSuffixOf } from '../stability/chain-history.ts'
import type { NackIsolationProbe } from './isolation.ts'
import { changedNames, EMPTY_TABLE, type ResourceTable } from './resource-table.ts'
import { TableRelativeMap } from './table-relative-map.ts'
import type { DeltaRequest, DeltaResponse, EncodedResource, ImpliedEntries } from './types.ts'

const WILDCARD = '*'
/** The placeholder version for a resource whose state is unknown: Envoy may have any version of it, or none. */
const UNCERTAIN = ''
/** Stands for an accepted resource from an earlier stream, of which only the version is known. */
const UNSEEN = 'unseen'

const always = () => true
const versionOf = ({ version }: EncodedResource) => version
const itself = (resource: EncodedResource) => resource

const NO_NAMES: readonly string[] = []

/** A map that is nearly always empty, and is therefore created by the first withEntry(). */
type RareEntries<V> = ReadonlyMap<string, V> & { delete(name: string): boolean }
const NO_ENTRIES: RareEntries<never> = new Map<string, never>()
const withEntry = <V>(map: RareEntries<V>, name: string, value: V): RareEntries<V> =>
  (map.size > 0 && map instanceof Map ? map : new Map<string, V>()).set(name, value)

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
  /** For each cluster or EDS resource in this response, whether Envoy cannot use it, in any version, until its ACK. */
  readonly fresh: Pick<TableRelativeMap<boolean>, 'get' | 'has'>
  readonly trial?: NackIsolationProbe
}

export class Subscription {
  readonly #kind: ResourceKind
  #table = EMPTY_TABLE
  isWildcard = false
  readonly names = new TableRelativeMap(always)
  /** The version of each resource that was sent to Envoy, or that Envoy reported having from an earlier stream. */
  readonly known = new TableRelativeMap(versionOf)
  /** Subscribed names for which Envoy waits for a response. */
  readonly awaited = new TableRelativeMap(always)
  /** The resources of TRAFFIC_KINDS that Envoy has ACKed. */
  readonly #accepted = new TableRelativeMap<EncodedResource | typeof UNSEEN>(itself)
  /**
   * The last sent version of each resource that Envoy may still be using, although the resource is now removed or its
   * endpoints are pending.
   */
  leaving: RareEntries<EncodedResource> = NO_ENTRIES
  rejections: RareEntries<readonly NackedVersion[]> = NO_ENTRIES
  /**
   * Names from a NACKed response, for bisection. Each group is sent in its own response until the invalid resource is
   * isolated.
   */
  readonly #suspects: ReadonlySet<string>[] = []
  /** The responses that Envoy has neither ACKed nor NACKed, oldest first. */
  readonly inFlight: InFlightResponse[] = []
  /** Whether Envoy has received a response, even an empty one. */
  hasResponded = false
  /** The `initial_resource_versions` entries that are still in `known`, and have not been recognized. */
  readonly initial = new TableRelativeMap(versionOf)
  /**
   * The last accepted version of each listener that has a chain history, with its size if the client sent it. A
   * listener with closed parts has no history, but its other filter chains must keep their names.
   */
  #histories: Map<string, { readonly version: string; readonly clientBytes: number }> | undefined
  #historyBytes = 0

  /** Starts with Envoy's first request of this type. */
  constructor(request: DeltaRequest) {
    const { kind, subscribe, initialVersions, implied } = request
    this.#kind = kind
    this.isWildcard = subscribe.length === 0 && !implied?.subscribesExcept
    if (implied) this.#startWith(implied)
    for (const name of Object.keys(initialVersions)) {
      const version = initialVersions[name]!
      this.known.set(name, version)
      this.awaited.delete(name)
      this.initial.set(name, version)
      if (TRAFFIC_KINDS.includes(kind)) this.#accepted.set(name, UNSEEN)
      this.#recordHistory(name, version, name.length + version.length)
    }
    this.subscribe(request, true)
  }

  #startWith({ table, subscribesExcept, hasExcept }: ImpliedEntries): void {
    this.rebase(table)
    if (hasExcept) {
      this.known.fill(hasExcept)
      // The table supplies the content, so these resources need no call of recognize().
      if (TRAFFIC_KINDS.includes(this.#kind)) this.#accepted.fill(hasExcept)
      else this.initial.fill(hasExcept)
    }
    if (!subscribesExcept) return
    this.names.fill(subscribesExcept)
    if (hasExcept) for (const name of hasExcept) this.expect(name)
    else this.awaited.fill(subscribesExcept)
  }

  /** Sets the desired table. @returns the names of the resources that differ from the previous table */
  rebase(table: ResourceTable): readonly string[] {
    if (table === this.#table) return []
    const changed = changedNames(this.#table, table)
    this.#moveTo(table, changed)
    return changed
  }

  /**
   * Returns the resources to which a table gives new versions. Undefined unless that is all that Envoy would lack: it has
   * ACKed the whole desired table, and no resource is added or removed.
   */
  replacementsIn(table: ResourceTable): readonly EncodedResource[] | undefined {
    if (this.inFlight.length + this.initial.size > 0 || !this.isCurrent) return undefined
    if (!(this.isWildcard || this.names.matchesTable) || table.size !== this.#table.size) return undefined
    const resources: EncodedResource[] = []
    for (const name of changedNames(this.#table, table)) {
      const resource = table.get(name)
      if (!resource) return undefined
      resources.push(resource)
    }
    return resources
  }

  /** Like rebase() and send() for the resources from replacementsIn(), but stores no exceptions in between. */
  replace(table: ResourceTable, sent: InFlightResponse | undefined): void {
    this.#moveTo(table, NO_NAMES)
    if (!sent) return
    this.hasResponded = true
    this.inFlight.push(sent)
  }

  #moveTo(table: ResourceTable, changed: readonly string[]): void {
    this.#table = table
    for (const map of [this.names, this.known, this.awaited, this.#accepted, this.initial]) map.rebase(table, changed)
  }

  /**
   * Lists the names that may need a response. Envoy has been sent the desired version of all other resources.
   *
   * @param others - further names to include
   */
  unsettledNames(others: readonly string[]): readonly string[] {
    const names = this.known.deviations()
    const unrecognized = TRAFFIC_KINDS.includes(this.#kind) ? this.initial.keys() : []
    if (unrecognized.length + this.leaving.size + this.rejections.size + others.length === 0) return names
    return [...new Set([...names, ...unrecognized, ...this.leaving.keys(), ...this.rejections.keys(), ...others])]
  }

  /** True only if Envoy has been sent exactly the desired table, and nothing is left to examine. */
  get isCurrent(): boolean {
    const open = this.awaited.size + this.leaving.size + this.rejections.size + this.#suspects.length
    return open === 0 && this.known.matchesTable && !(this.initial.size > 0 && TRAFFIC_KINDS.includes(this.#kind))
  }

  /** Memory used by the resource names and versions that the client sent. */
  get clientBytes(): number {
    return this.names.storedBytes + this.initial.storedBytes + this.#historyBytes
  }

  /** A snapshot of each listener's last accepted version with a chain history. */
  get histories(): ReadonlyMap<string, string> {
    return new Map(Array.from(this.#histories ?? [], ([name, { version }]) => [name, version]))
  }

  /** Whether Envoy is starting: it has no resource of this type, and has received no response. */
  get isStarting(): boolean {
    return !this.hasResponded && this.known.size === 0
  }

  get isBisecting(): boolean {
    return this.#suspects.length > 0
  }

  /** Whether Envoy is known to have some version of a resource. */
  has(name: string): boolean {
    return (this.known.get(name) ?? UNCERTAIN) !== UNCERTAIN
  }

  /** Whether Envoy has ACKed some version of a resource of TRAFFIC_KINDS, on any stream. */
  hasAccepted(name: string): boolean {
    return this.#accepted.has(name)
  }

  /** Returns the last ACKed version. For one from an earlier stream, that needs a call of recognize(). */
  accepted(name: string): EncodedResource | undefined {
    const resource = this.#accepted.get(name)
    return resource === UNSEEN ? undefined : resource
  }

  /** Whether Envoy uses a resource of TRAFFIC_KINDS whose content, and so whose clusters, this stream does not know. */
  get hasUnseenResources(): boolean {
    // Only retained chains have the address tables that are no longer wanted, and they get no new connections.
    const isUsed = (name: string) => !isAddressTable(name) || this.#table.has(name)
    return this.#accepted.deviations().some((name) => this.#accepted.get(name) === UNSEEN && isUsed(name))
  }

  /**
   * Records that Envoy has this version of a resource. Versions are content hashes, so if Envoy reported the same
   * version from an earlier stream, the content of Envoy's resource is now known too.
   */
  recognize(resource: EncodedResource): void {
    if (!this.initial.has(resource.name)) return
    this.initial.delete(resource.name)
    this.#accept(resource)
  }

  isRejected({ name, version }: EncodedResource): boolean {
    return this.rejections.get(name)?.some((each) => each.version === version && !each.isDue) ?? false
  }

  /**
   * Applies a request's subscription changes. `isFirst` is true for the first request, which also carries the initial
   * versions
   */
  subscribe({ subscribe, unsubscribe }: DeltaRequest, isFirst = false): void {
    for (const name of subscribe) {
      if (name === WILDCARD) {
        this.isWildcard = true
        continue
      }
      this.names.set(name, true)
      if (!isFirst || !this.known.has(name)) this.expect(name)
    }
    for (const name of unsubscribe) {
      if (name === WILDCARD) this.isWildcard = false
      this.names.delete(name)
      this.#drop(name)
      this.#accepted.delete(name)
      this.rejections.delete(name)
    }
  }

  /** Records that Envoy is waiting for a resource, regardless of what it was sent before. */
  expect(name: string): void {
    if (!this.names.has(name)) return
    this.#forgetVersion(name)
    this.awaited.set(name, true)
  }

  send(response: DeltaResponse, sentMs: number, trial?: NackIsolationProbe): void {
    const { resources, removed } = response
    // Other resources wait for the ACK of an updated EDS cluster, because such a cluster warms within one round trip.
    // They do not wait for an updated DNS cluster: its new version may never finish warming, and its old version keeps
    // serving.
    const warms = this.#kind === 'clusters' || this.#kind === 'endpoints'
    // A small response that is never ACKed must not keep a whole table in memory.
    const fresh = new TableRelativeMap(always, 2 * resources.length > this.#table.size ? this.#table : EMPTY_TABLE)
    const isWholeTable = this.known.size === 0 && this.#isWholeTable(resources)
    if (isWholeTable) {
      const others = this.awaited.keys().filter((name) => !this.#table.has(name))
      this.awaited.clear()
      for (const name of others) this.awaited.set(name, true)
      this.known.fill()
      fresh.fill()
    }
    for (const { name, version, children } of isWholeTable ? [] : resources) {
      if (warms) fresh.set(name, children.length > 0 || !this.has(name))
      this.initial.delete(name)
      this.known.set(name, version)
      this.awaited.delete(name)
    }
    for (const name of removed) this.#drop(name)
    this.hasResponded = true
    this.inFlight.push({ response, sentMs, fresh, ...(trial ? { trial } : {}) })
  }

  /** Recognizes the response to a starting Envoy, which is recorded at once instead of name by name. */
  #isWholeTable(resources: readonly EncodedResource[]): boolean {
    return resources.length === this.#table.size && resources.every((each) => this.#table.get(each.name) === each)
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
      if (this.rejections.size > 0) this.keepRejections(name, (each) => each !== version)
    }
    for (const name of removed) this.#accepted.delete(name)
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
    this.rejections = withEntry(this.rejections, name, [...rest, { version, reason, isDue: false }])
    return rest.length === before.length ? first : undefined
  }

  addLeaving(name: string, resource: EncodedResource): void {
    this.leaving = withEntry(this.leaving, name, resource)
  }

  keepRejections(name: string, isKept: (version: string) => boolean): void {
    const kept = this.rejections.get(name)?.filter(({ version }) => isKept(version))
    if (kept?.length) this.rejections = withEntry(this.rejections, name, kept)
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
    const desired = this.#table.get(name)
    this.#accepted.set(name, desired?.version === version ? desired : resource)
    this.#recordHistory(name, version, 0)
  }

  #recordHistory(name: string, version: string, clientBytes: number): void {
    if (this.#kind !== 'listeners' || !versionSuffixOf(version)) return
    this.#forgetHistory(name)
    this.#histories ??= new Map()
    this.#histories.set(name, { version, clientBytes })
    this.#historyBytes += clientBytes
  }

  #forgetHistory(name: string): void {
    this.#historyBytes -= this.#histories?.get(name)?.clientBytes ?? 0
    this.#histories?.delete(name)
  }

  #drop(name: string): void {
    this.#forgetHistory(name)
    this.#forgetVersion(name)
    this.awaited.delete(name)
    this.leaving.delete(name)
  }

  #forgetVersion(name: string): void {
    this.known.delete(name)
    this.initial.delete(name)
  }
}

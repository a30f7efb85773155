/**
 * Holds a peer's services until they can be stored. Pure.
 *
 * Resources arrive in any order: a service waits here for the list that names it, and its gateways for the trust
 * domain. Only the list deletes, so a new stream starts from what is stored.
 */
import { foldCase } from '#base'
import { hasMoreFieldsThan, type ImportedService, PeerServiceList } from '#codec'
import {
  confinedTo,
  emptyPart,
  type ImportedPart,
  type ImportSite,
  isImportableName,
  type PartName,
  parsePart,
  storedBytesOf,
} from './imported-resources.ts'
import { GATEWAYS_SUFFIX } from './instances.ts'
import { PEER_LIMITS } from './limits.ts'
import { quoted } from './protocol.ts'

/** A change of one record. Without `fields`, the record is deleted. */
export interface ImportChange {
  readonly name: string
  readonly fields?: Partial<ImportedService>
}

interface KnownService {
  readonly name: string
  readonly bytes: Record<PartName, number>
  readonly problems: Partial<Record<PartName, string | undefined>>
  unwritten: Partial<Record<PartName, ImportedPart>>
}

/** etcd allows 128 operations in a transaction, and a record takes more than one. */
const BATCH = { records: 24, bytes: 512 * 1024 }
const MAX_DECODED_NAMES = 20 * PEER_LIMITS.services
const TOO_MANY_SERVICES = `the peer has more than ${PEER_LIMITS.services} services`
const NO_PARTS = { Instances: 0, Gateways: 0 }

export class ImportQueue {
  readonly #site: ImportSite
  /** Like the three sets, by name in folded case. */
  readonly #known = new Map<string, KnownService>()
  readonly #ready = new Set<string>()
  readonly #deleted = new Set<string>()
  #listed: ReadonlySet<string>
  #trustDomain: string
  #totalBytes = 0

  constructor(site: ImportSite, trustDomain: string, stored: readonly ImportedService[]) {
    this.#site = site
    this.#trustDomain = trustDomain
    const bytesOf = (all: ImportedService['Instances']) => (all ?? []).reduce((sum, one) => sum + storedBytesOf(one), 0)
    for (const { Name, Instances, Gateways } of stored) {
      const bytes = { Instances: bytesOf(Instances), Gateways: bytesOf(Gateways) }
      this.#known.set(foldCase(Name), { name: Name, bytes, problems: {}, unwritten: {} })
      this.#totalBytes += bytes.Instances + bytes.Gateways
    }
    this.#listed = new Set(this.#known.keys())
  }

  get totalBytes(): number {
    return this.#totalBytes
  }

  /** Describes the first service whose latest resource has a problem. */
  get problem(): string | undefined {
    for (const { name, problems } of this.#known.values()) {
      const problem = problems.Gateways ?? problems.Instances
      if (problem) return `Cannot import all of service ${quoted(name)}: ${problem}`
    }
    return undefined
  }

  /** Returns a problem, if there is one. `isRecorded` tells whether the `problem` property reports it too. */
  putService(id: string, value: Buffer): { readonly problem: string | undefined; readonly isRecorded: boolean } {
    const part = id.endsWith(GATEWAYS_SUFFIX) ? 'Gateways' : 'Instances'
    const name = part === 'Gateways' ? id.slice(0, -GATEWAYS_SUFFIX.length) : id
    if (!isImportableName(name)) return { problem: `the name ${quoted(id)} is invalid`, isRecorded: false }
    const key = foldCase(name)
    // Unlisted services cannot keep a listed one out.
    if (!this.#known.has(key) && !this.#listed.has(key) && this.#known.size >= PEER_LIMITS.services)
      return { problem: TOO_MANY_SERVICES, isRecorded: false }
    const service = this.#known.get(key) ?? { name, bytes: { ...NO_PARTS }, problems: {}, unwritten: {} }
    this.#known.set(key, service)
    this.#setPart(service, part, parsePart(part, name, value, this.#site))
    return { problem: service.problems[part], isRecorded: true }
  }

  #setPart(service: KnownService, part: PartName, given: ImportedPart): void {
    const otherBytes = this.#totalBytes - service.bytes[part]
    let checked = part === 'Gateways' && this.#trustDomain ? confinedTo(this.#trustDomain, service.name, given) : given
    if (otherBytes + checked.bytes > PEER_LIMITS.totalBytes)
      checked = emptyPart(part, `the peer's services exceed ${PEER_LIMITS.totalBytes} bytes`)
    this.#totalBytes = otherBytes + checked.bytes
    service.bytes[part] = checked.bytes
    service.problems[part] = checked.problem
    service.unwritten[part] = checked
    this.#markIfReady(foldCase(service.name))
  }

  #markIfReady(key: string): void {
    const { Instances, Gateways } = this.#known.get(key)?.unwritten ?? {}
    if (this.#listed.has(key) && (Instances || (Gateways && this.#trustDomain))) this.#ready.add(key)
  }

  /**
   * Applies the valid names even if there is a problem, which it returns, so that the other exports can still end.
   *
   * @throws HanseError PROTOBUF_TRUNCATED, PROTOBUF_INVALID
   */
  putList(value: Buffer): string | undefined {
    if (hasMoreFieldsThan(value, MAX_DECODED_NAMES)) return TOO_MANY_SERVICES
    const all = PeerServiceList.decode(value).Names ?? []
    const names = all.slice(0, PEER_LIMITS.services)
    const listed = new Set(names.filter(isImportableName).map((name) => foldCase(name)))
    for (const key of this.#listed) {
      const service = this.#known.get(key)
      if (!service || listed.has(key)) continue
      this.#totalBytes -= service.bytes.Instances + service.bytes.Gateways
      this.#known.delete(key)
      this.#ready.delete(key)
      this.#deleted.add(key)
    }
    this.#listed = listed
    for (const key of listed) this.#markIfReady(key)
    if (all.length > names.length) return TOO_MANY_SERVICES
    const invalid = names.find((name) => !isImportableName(name))
    return invalid === undefined ? undefined : `the name ${quoted(invalid)} is invalid`
  }

  /** Releases the gateways that have waited for the peer's trust domain. */
  pin(trustDomain: string): void {
    if (this.#trustDomain) return
    this.#trustDomain = trustDomain
    for (const service of this.#known.values())
      if (service.unwritten.Gateways) this.#setPart(service, 'Gateways', service.unwritten.Gateways)
  }

  /** Whether the deletions are so far behind that the reader must wait for them. */
  get isBacklogged(): boolean {
    return this.#deleted.size > PEER_LIMITS.services
  }

  /** Removes and returns the changes for one transaction. Deletions go first. */
  takeBatch(): { readonly changes: readonly ImportChange[]; readonly bytes: number } {
    const changes: ImportChange[] = [...this.#deleted].slice(0, BATCH.records).map((name) => ({ name }))
    for (const { name } of changes) this.#deleted.delete(name)
    let bytes = 0
    if (changes.length > 0) return { changes, bytes }
    for (const key of this.#ready) {
      const service = this.#known.get(key)
      if (!service) continue
      const size = service.bytes.Instances + service.bytes.Gateways
      if (changes.length === BATCH.records || (changes.length > 0 && bytes + size > BATCH.bytes)) break
      const { Instances, Gateways } = service.unwritten
      const waits = Gateways && !this.#trustDomain
      changes.push({ name: service.name, fields: { ...Instances?.fields, ...(!waits && Gateways?.fields) } })
      service.unwritten = waits ? { Gateways } : {}
      this.#ready.delete(key)
      bytes += size
    }
    return { changes, bytes }
  }
}

/**
 * The layout of a datacenter's keys in etcd, under a prefix that defaults to `hanse/dc1/`. A generation is one complete
 * set of records; each snapshot restore creates a new generation.
 *
 * - `id`: JSON with the layout version, the datacenter and a unique store name
 * - `generation`: the number of the current generation; any other generation is being written by a restore, or is being
 *   deleted
 * - `draft/<generation>`: exists while a restore is writing that generation, and is attached to an etcd lease
 * - `g/<generation>/r/<key>`: the records
 * - `g/<generation>/w/<writer>`: each server's fencing token, updated by each of its commits (see committer.ts); the
 *   highest revision among the tokens is the revision of the latest commit
 * - `lease/<name>`: the holder of a lease, rewritten on each renewal
 *
 * One watch on `g/<generation>/` therefore sees every change.
 */

export class Keyspace {
  readonly prefix: string

  /** @param prefix - ends with a slash */
  constructor(prefix: string) {
    this.prefix = prefix
  }

  get id(): string {
    return `${this.prefix}id`
  }

  get generation(): string {
    return `${this.prefix}generation`
  }

  lease(name: string): string {
    return `${this.prefix}lease/${name}`
  }

  get drafts(): string {
    return `${this.prefix}draft/`
  }

  draft(number: number): string {
    return this.drafts + number
  }

  get generations(): string {
    return `${this.prefix}g/`
  }

  /**
   * Returns the generation segment of a key, or undefined if the key is not under `generations`. Validate the segment
   * with parseGenerationNumber(), because other applications may have put keys there.
   */
  generationSegment(stored: string): string | undefined {
    return stored.startsWith(this.generations) ? stored.slice(this.generations.length).split('/')[0] : undefined
  }

  of(place: GenerationRef): GenerationKeys {
    return new GenerationKeys(`${this.generations}${place.number}/`, place)
  }
}

/** The current generation's number, and the revision at which it became current. */
export interface GenerationRef {
  readonly number: number
  /**
   * The revision at which the generation became current. Records that a restore wrote before this revision are reported
   * as if they had been written at this revision.
   */
  readonly floor: number
}

export class GenerationKeys {
  readonly number: number
  readonly floor: number
  /** The prefix of all keys of the generation. */
  readonly prefix: string
  readonly writers: string
  readonly #records: string

  /**
   * The real etcd mod revisions of restored records, by key. A restore writes these records before revision `floor`,
   * but they are reported with revision `floor`. An entry is removed when its record changes.
   */
  readonly #early = new Map<string, number>()

  constructor(prefix: string, { number, floor }: GenerationRef) {
    this.number = number
    this.floor = floor
    this.prefix = prefix
    this.writers = `${prefix}w/`
    this.#records = `${prefix}r/`
  }

  get records(): string {
    return this.#records
  }

  record(key: string): string {
    return this.#records + key
  }

  /** Saves the real etcd mod revision of a restored record, which the engine reports as written at `floor`. */
  noteEarly(key: string, modRevision: number): void {
    if (modRevision < this.floor) this.#early.set(key, modRevision)
  }

  forgetEarly(key: string): void {
    this.#early.delete(key)
  }

  /** Translates a record's reported revision to its real mod revision in etcd. */
  etcdRevision(key: string, revision: number): number {
    return revision === this.floor ? (this.#early.get(key) ?? revision) : revision
  }

  /** Returns the record key for an etcd key, or undefined if the etcd key is not a record. */
  keyOf(stored: string): string | undefined {
    return stored.startsWith(this.#records) ? stored.slice(this.#records.length) : undefined
  }

  writer(name: string): string {
    return this.writers + name
  }
}

/**
 * Parses a generation number from a key segment. Returns undefined unless the segment is a number in canonical form.
 */
export function parseGenerationNumber(part: string): number | undefined {
  const number = Number(part)
  return Number.isSafeInteger(number) && String(number) === part ? number : undefined
}

/** Returns the exclusive range end for all keys under a prefix that ends in a slash. */
export function prefixRangeEnd(prefix: string): string {
  return `${prefix.slice(0, -1)}0`
}

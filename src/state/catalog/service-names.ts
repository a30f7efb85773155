/**
 * The list of service names and their tags, maintained incrementally so that watches fire only when a name or tag
 * changes.
 *
 * The order of a service's tags depends on the order of its instances, so the tags are recomputed and compared whenever
 * an instance changes. To make that cheap, each service's distinct tags and name spellings (letter case variants) are
 * counted. The scan of the instances stops once it has found them all, usually after one instance.
 */
import { foldCase } from '#base'
import type { NodeService } from '#codec'

import type { Row, Table } from '../table.ts'
import type { WatchTopic } from '../watches.ts'

type Names = ReadonlyMap<string, readonly string[]>

export const SERVICE_NAMES_TOPIC = 'service-names'

export class ServiceNameIndex {
  readonly #services: Table<NodeService>
  /** Maps a case-folded service name to the letter-case variants of that name that are in use, each with its tags. */
  readonly #tags = new Map<string, Names>()
  /**
   * For each case-folded service name, the number of instances that use each letter-case variant of the name and each
   * tag.
   */
  readonly #counts = new Map<string, Map<string, number>>()
  readonly #dirty = new Set<string>()
  #list: Names | undefined
  #index = 0

  constructor(services: Table<NodeService>) {
    this.#services = services
  }

  /** Records that an instance has changed, so that the next update() recomputes the tags of its service. */
  markDirty(old: Row<NodeService> | undefined, next: Row<NodeService> | undefined): void {
    const sameList =
      old && next && old.value.Service === next.value.Service && sameTags(old.value.Tags ?? [], next.value.Tags ?? [])
    if (sameList) return
    if (old) this.#count(old.value, -1)
    if (next) this.#count(next.value, 1)
  }

  #count({ Service, Tags }: NodeService, by: number): void {
    const name = foldCase(Service)
    this.#dirty.add(name)
    const counts = this.#counts.get(name) ?? new Map<string, number>()
    this.#counts.set(name, counts)
    for (const one of [Service, ...(Tags ?? []).map((tag) => `${Service}\0${tag}`)]) {
      const count = (counts.get(one) ?? 0) + by
      if (count === 0) counts.delete(one)
      else counts.set(one, count)
    }
    if (counts.size === 0) this.#counts.delete(name)
  }

  /**
   * Recomputes the services that are marked dirty. Call it after all changes have been applied to the table. @returns
   * whether the list changed
   */
  update(index: number): boolean {
    if (this.#dirty.size === 0) return false
    let changed = false
    for (const name of this.#dirty) {
      const tags = this.#tagsOf(name, this.#counts.get(name)?.size)
      if (sameNames(this.#tags.get(name), tags)) continue
      changed = true
      if (tags === undefined) this.#tags.delete(name)
      else this.#tags.set(name, tags)
    }
    this.#dirty.clear()
    if (changed) {
      this.#list = undefined
      this.#index = Math.max(this.#index, index)
    }
    return changed
  }

  /** Raises the list's index to at least `index`. */
  raise(index: number): void {
    this.#index = Math.max(this.#index, index)
  }

  /**
   * Collects a service's tags from its instances, for each spelling of its name.
   * @param total - the number of distinct spellings and tags, if known; the scan stops once it has found them all
   */
  #tagsOf(name: string, total = Number.POSITIVE_INFINITY): Names | undefined {
    const rows = this.#services.bucket('name', name)
    if (rows === undefined || rows.size === 0) return undefined
    const tags = new Map<string, Set<string>>()
    let found = 0
    for (const { value } of rows) {
      const own = tags.get(value.Service) ?? new Set()
      found -= own.size
      if (!tags.has(value.Service)) found++
      for (const tag of value.Tags ?? []) own.add(tag)
      tags.set(value.Service, own)
      found += own.size
      if (found >= total) break
    }
    return new Map([...tags].map(([spelling, own]) => [spelling, Object.freeze([...own])]))
  }

  /** Returns the services and their tags, sorted by service name. */
  list(): Names {
    this.#list ??= sortedList(this.#tags.values())
    return this.#list
  }

  /** Computes the list from the table, including a write's tentative changes. */
  tentativeList(): Names {
    const names = new Set([...this.#services.rows].map(({ value }) => foldCase(value.Service)))
    return sortedList([...names].map((name) => this.#tagsOf(name) ?? new Map()))
  }

  topic(): WatchTopic {
    return { id: SERVICE_NAMES_TOPIC, index: () => this.#index }
  }
}

function sortedList(parts: Iterable<Names>): Names {
  return new Map([...parts].flatMap((names) => [...names]).sort(([a], [b]) => (a < b ? -1 : 1)))
}

function sameTags(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((tag, position) => tag === b[position])
}

function sameNames(a: Names | undefined, b: Names | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  const entries = [...b]
  return (
    a.size === b.size &&
    [...a].every(([name, tags], at) => entries[at]?.[0] === name && sameTags(tags, entries[at]?.[1] ?? []))
  )
}

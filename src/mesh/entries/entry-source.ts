/**
 * Read access to config entries, from a server's state store or from an in-memory set in tests. Either source can be
 * viewed with one pending write applied.
 */
import {
  type ConfigEntry,
  type ConfigEntryKind,
  type ConfigEntryOfKind,
  configEntryName,
  type KubernetesServicePort,
} from '#codec'

/** Finds config entries by kind and name. */
export interface ConfigEntrySource {
  get<K extends ConfigEntryKind>(kind: K, name: string): ConfigEntryOfKind<K> | undefined
  /** Sorted by name. */
  all<K extends ConfigEntryKind>(kind: K): readonly ConfigEntryOfKind<K>[]
  /** Absent if only config entries decide protocols. */
  readonly kubernetes?: KubernetesPortSource | undefined
  /** Set by `withoutInheritedProtocols()`. */
  readonly inheritsNoProtocol?: boolean
  /** For a write: the servers that replicate it, and may read a service-defaults without `Protocol` as `tcp`. */
  readonly serversWithoutInheritance?: readonly string[] | undefined
  /** Whether a subset exists only in a local entry, and is unknown to the gateways of the datacenter that has the target. */
  readonly isUnroutable?:
    | ((target: Readonly<Record<'service' | 'subset' | 'datacenter', string>>) => boolean)
    | undefined
}

/** The Kubernetes Services of all datacenters. */
interface KubernetesPortSource {
  portsOf(service: string): readonly KubernetesServicePort[]
  /** Whether any cluster derives protocols from port names. */
  readsPortNames(): boolean
}

/** A single write. `entry` is undefined for a deletion. */
export interface ConfigEntryChange {
  readonly kind: ConfigEntryKind
  readonly name: string
  readonly entry: ConfigEntry | undefined
}

/** An immutable set of entries. */
export class ConfigEntrySet implements ConfigEntrySource {
  readonly #byKind = new Map<ConfigEntryKind, Map<string, ConfigEntry>>()

  constructor(entries: Iterable<ConfigEntry> = []) {
    for (const entry of entries) {
      const names = this.#byKind.get(entry.Kind) ?? new Map<string, ConfigEntry>()
      names.set(configEntryName(entry), entry)
      this.#byKind.set(entry.Kind, names)
    }
  }

  get<K extends ConfigEntryKind>(kind: K, name: string): ConfigEntryOfKind<K> | undefined {
    const entry = this.#byKind.get(kind)?.get(name)
    return entry !== undefined && isOf(kind, entry) ? entry : undefined
  }

  all<K extends ConfigEntryKind>(kind: K): readonly ConfigEntryOfKind<K>[] {
    return sortedByName([...(this.#byKind.get(kind)?.values() ?? [])].filter((entry) => isOf(kind, entry)))
  }

  /** Returns all entries, sorted by kind and name. */
  entries(): readonly ConfigEntry[] {
    return [...this.#byKind.keys()].sort().flatMap((kind) => this.all(kind))
  }

  with({ kind, name, entry }: ConfigEntryChange): ConfigEntrySet {
    const others = this.entries().filter((other) => other.Kind !== kind || configEntryName(other) !== name)
    return new ConfigEntrySet(entry === undefined ? others : [...others, entry])
  }
}

function isOf<K extends ConfigEntryKind>(kind: K, entry: ConfigEntry): entry is ConfigEntryOfKind<K> & ConfigEntry {
  return entry.Kind === kind
}

function sortedByName<E extends ConfigEntry>(entries: E[]): E[] {
  return entries.sort((a, b) => (configEntryName(a) < configEntryName(b) ? -1 : 1))
}

/** Returns a view of `source` with the change applied. The entries are not copied. */
export function overlayConfigEntryChange(source: ConfigEntrySource, change: ConfigEntryChange): ConfigEntrySource {
  return {
    ...source,
    get: (kind, name) => {
      if (kind !== change.kind || name !== change.name) return source.get(kind, name)
      return change.entry !== undefined && isOf(kind, change.entry) ? change.entry : undefined
    },
    all: (kind) => {
      const before = source.all(kind)
      if (kind !== change.kind) return before
      const others = before.filter((entry) => configEntryName(entry) !== change.name)
      return change.entry !== undefined && isOf(kind, change.entry) ? sortedByName([...others, change.entry]) : others
    },
  }
}

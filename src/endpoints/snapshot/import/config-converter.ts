/**
 * Converts the config entries of a Consul snapshot, and the intentions of releases before 1.9.
 *
 * Source: docs/protocol/snapshot.md §2, §4.
 */
import { errorMessageOf, foldCase } from '#base'
import {
  type ConfigEntry,
  configEntryFields,
  configEntryName,
  decode,
  decodeConfigEntry,
  Intention,
  isConfigEntryKind,
  MsgpackReader,
  ServiceIntentions,
  SourceIntention,
} from '#codec'
import {
  bindApiGateway,
  ConfigEntrySet,
  findProblemInUse,
  findUnenforceableProtections,
  normalizeAndHashEntry,
  validateEntry,
} from '#mesh'
import type { ImportWriters } from '#state'
import { isDefaultsEntry } from '../../config/unchanged-defaults.ts'
import { type ImportFindings, named } from './findings.ts'
import { findUnknownFields, unknownFieldsReason } from './unknown-fields.ts'

/** These kinds only choose among destinations, each of which applies its own intentions. */
const ROUTING_KINDS = ['service-resolver', 'service-splitter', 'service-router']

/** Whether the mesh would admit more without an entry. */
function restrictsAccess(entry: ConfigEntry): boolean {
  if (entry.Kind === 'mesh' || entry.Kind === 'jwt-provider') return true
  const restricts = ([name, value]: [string, unknown]): boolean =>
    (name === 'Action' && value !== 'allow' && value !== '') ||
    (name === 'MutualTLSMode' && value === 'strict') ||
    (name === 'JWT' && value !== null) ||
    // An extension can be an external authorization filter.
    (name === 'EnvoyExtensions' && Array.isArray(value) && value.length > 0) ||
    (typeof value === 'object' && value !== null && Object.entries(value).some(restricts))
  return Object.entries(entry).some(restricts)
}

/** Returns the kind and the encoded entry of a ConfigEntryRequest. */
function unwrap(value: Buffer): { readonly kind: string; readonly encoded: Buffer } {
  const reader = new MsgpackReader(value).nestedReader()
  const kind = reader.string()
  for (let left = reader.mapHeader(); left > 0; left--) {
    const isEntry = reader.string() === 'Entry'
    if (isEntry && kind === 'proxy-defaults') return { kind, encoded: reader.raw() }
    const from = reader.offset
    reader.skip()
    if (isEntry) return { kind, encoded: reader.buffer.subarray(from, reader.offset) }
  }
  throw new Error('it has no entry')
}

const describe = (entry: ConfigEntry) => named(entry.Kind, configEntryName(entry))

/** Defaults keep Consul's hash. With another, replication would rewrite them, which resets the checks of proxies. */
function normalizeImported(entry: ConfigEntry): ConfigEntry {
  const normalized = normalizeAndHashEntry(entry)
  return isDefaultsEntry(entry) ? { ...normalized, Hash: entry.Hash } : normalized
}

export class ConfigConverter {
  /** Set if Consul has moved its intentions to config entries, and ignores any others. */
  hasMigratedIntentions = false
  readonly #write: ImportWriters
  readonly #findings: ImportFindings
  readonly #entries: ConfigEntry[] = []
  readonly #intentions: Intention[] = []

  constructor(write: ImportWriters, findings: ImportFindings) {
    this.#write = write
    this.#findings = findings
  }

  /** Includes the invalid ones. */
  get defaultsCount(): number {
    return this.#entries.filter(isDefaultsEntry).length
  }

  addEntry(value: Buffer): void {
    const { kind, encoded } = unwrap(value)
    if (kind === 'bound-api-gateway') return
    if (!isConfigEntryKind(kind)) {
      this.#findings.refuse(
        named('a config entry of kind', kind),
        'Hanse does not know the kind, which may restrict access',
      )
      return
    }
    const entry = decodeConfigEntry(kind, encoded)
    const unknown = findUnknownFields(configEntryFields(kind), encoded)
    if (unknown.length > 0 && ROUTING_KINDS.includes(kind))
      this.#findings.explain(describe(entry), `Hanse ignores ${unknown.join(', ')}`)
    else if (unknown.length > 0) this.#findings.refuse(describe(entry), unknownFieldsReason(unknown))
    this.#entries.push(entry)
  }

  addIntention(value: Buffer): void {
    const intention = decode(Intention, value)
    const unknown = findUnknownFields(Intention.fields, value)
    if (unknown.length > 0) this.#findings.refuse(named('intention', intention.ID), unknownFieldsReason(unknown))
    this.#intentions.push(intention)
  }

  /** Call after the last record, because entries refer to each other. */
  finish(datacenter: string): void {
    const valid = this.#withIntentions()
      .map(normalizeImported)
      .filter((entry) => this.#isValid(entry))
    const all = new ConfigEntrySet(valid)
    for (const entry of valid) {
      const problem = findProblemInUse(all, entry, datacenter)
      if (problem !== undefined && restrictsAccess(entry)) this.#findings.refuse(describe(entry), problem)
      else if (problem !== undefined) this.#findings.explain(`a part of ${describe(entry)}`, problem)
      for (const conflict of findUnenforceableProtections(entry))
        this.#findings.explain(`the traffic that ${describe(entry)} protects`, conflict)
      this.#write.configEntry(entry)
      this.#findings.count('config entries')
    }
    for (const gateway of all.all('api-gateway'))
      this.#write.configEntry(normalizeAndHashEntry(bindApiGateway(all, gateway)))
  }

  #isValid(entry: ConfigEntry): boolean {
    try {
      validateEntry(entry)
      return true
    } catch (error) {
      // A source with permissions hides the wildcard intentions, which may allow every request.
      const hasPermissions =
        entry.Kind === 'service-intentions' && entry.Sources?.some((each) => each?.Permissions?.length)
      if (hasPermissions || restrictsAccess(entry)) this.#findings.refuse(describe(entry), errorMessageOf(error))
      else this.#findings.explain(describe(entry), errorMessageOf(error))
      return false
    }
  }

  /** Returns the entries, with the legacy intentions as sources of service-intentions. */
  #withIntentions(): readonly ConfigEntry[] {
    const others = this.#entries.filter(({ Kind }) => Kind !== 'service-intentions')
    const entries = this.#entries.filter((entry) => entry.Kind === 'service-intentions')
    const byName = new Map(entries.map((entry) => [foldCase(entry.Name), entry]))
    for (const [key, all] of Map.groupBy(this.#effectiveIntentions(), (each) => foldCase(each.DestinationName))) {
      const known = byName.get(key)
      const indexes = [...all, ...(known ? [known] : [])]
      const merged = ServiceIntentions.of({
        ...known,
        Name: all[0]?.DestinationName ?? '',
        Sources: [...(known?.Sources ?? []), ...all.map(sourceOf)],
        CreateIndex: indexes.reduce((least, { CreateIndex }) => Math.min(least, CreateIndex), Number.MAX_SAFE_INTEGER),
        ModifyIndex: indexes.reduce((most, { ModifyIndex }) => Math.max(most, ModifyIndex), 0),
      })
      byName.set(key, merged)
    }
    return [...others, ...byName.values()]
  }

  /**
   * Returns the legacy intentions that can decide a call. Those for all namespaces rank below those for `default`, but
   * become the same wildcard. Each must therefore be dropped if another shadows it, or it could outrank a deny.
   */
  #effectiveIntentions(): readonly Intention[] {
    const isInMesh = ({ SourceNS, DestinationNS }: Intention) =>
      [SourceNS, DestinationNS].every((namespace) => ['', 'default', '*'].includes(namespace))
    const decided = new Set<string>()
    const idOf = (source: string, destination: string) => JSON.stringify([foldCase(source), foldCase(destination)])
    return this.#intentions
      .toSorted((a, b) => b.Precedence - a.Precedence)
      .filter((intention) => {
        const { SourceName, DestinationName } = intention
        const isShadowed = [SourceName, '*'].some((source) => decided.has(idOf(source, DestinationName)))
        if (this.hasMigratedIntentions || isShadowed || !isInMesh(intention)) {
          this.#findings.skip('legacy intentions that decide no call', intention.ID)
          return false
        }
        decided.add(idOf(SourceName, DestinationName))
        return true
      })
  }
}

const sourceOf = (intention: Intention): SourceIntention =>
  SourceIntention.of({
    Name: intention.SourceName,
    Action: intention.Action,
    Type: intention.SourceType,
    Description: intention.Description,
    LegacyID: intention.ID,
    LegacyMeta: intention.Meta,
    LegacyCreateTime: intention.CreatedAt,
    LegacyUpdateTime: intention.UpdatedAt,
  })

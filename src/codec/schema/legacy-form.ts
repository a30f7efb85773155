/**
 * Backward-compatible encoding of intention lists whose items have fields unknown to Consul and to earlier Hanse
 * versions.
 *
 * An older decoder skips unknown fields, so it would apply an intention that is restricted to one source datacenter to
 * all datacenters. The standard field therefore carries a conservative version of the list that is safe on its own. An
 * extra field, which older decoders skip, carries the full list.
 */
import { jsonOmitEmpty, type Struct, struct, wireOmitEmpty } from './schema.ts'

export interface LegacyForm<T> {
  /** The field that all versions decode. */
  readonly field: keyof T & string
  /** The name of the extra field that carries the full list. */
  readonly fullField: string
  /**
   * Returns a conservative version of the value for older decoders, or undefined if they can already interpret the
   * value correctly.
   */
  downgrade(value: T): T | undefined
}

/**
 * Wraps a struct so that msgpack and JSON carry both the downgraded and the full value whenever a downgrade is needed.
 * Decoding always yields the full value.
 */
export function withLegacyForm<T extends object>(
  plain: Struct<T>,
  { field, fullField, downgrade }: LegacyForm<T>,
): Struct<T> {
  const kind = plain.fields[field]!
  const both = struct(plain.kindName, { ...plain.fields, [fullField]: wireOmitEmpty(jsonOmitEmpty(kind)) })
  const split = (value: T, older: T) => ({ ...older, [fullField]: value[field] })
  const joined = ({ [fullField]: whole, ...known }: Readonly<Record<string, unknown>>): T =>
    (kind.isEmpty(whole) ? known : { ...known, [field]: whole }) as T
  return {
    ...plain,
    write(writer, value) {
      const older = downgrade(value)
      if (older === undefined) plain.write(writer, value)
      else both.write(writer, split(value, older))
    },
    read: (reader, depth) => joined(both.read(reader, depth)),
    toJson(value) {
      const older = downgrade(value)
      return older === undefined ? plain.toJson(value) : both.toJson(split(value, older))
    },
    fromJson: (json, path, options) => joined(both.fromJson(json, path, options)),
  }
}

export interface IntentionSourceAccessors<T> {
  /** Returns the source datacenter that an intention is restricted to, or empty for all datacenters. */
  datacenterOf(item: T): string
  /** Returns a key that identifies an intention's source, ignoring the source datacenter. */
  callersOf(item: T): string
  /** Returns a version of the intention that denies its source in all datacenters. */
  denied(item: T): T
}

/**
 * Downgrades intentions for a decoder that does not support source datacenters. If a source has any datacenter-specific
 * intention, all intentions of that source are replaced by one deny for all datacenters.
 *
 * @returns undefined if no intention specifies a datacenter
 */
export function downgradeDatacenterIntentions<T>(
  items: readonly (T | null)[] | null,
  { datacenterOf, callersOf, denied }: IntentionSourceAccessors<T>,
): readonly T[] | undefined {
  const rules = (items ?? []).filter((item) => item !== null)
  const named = new Set(rules.flatMap((item) => (datacenterOf(item) === '' ? [] : callersOf(item))))
  if (named.size === 0) return undefined
  const downgrade = new Set<string>()
  return rules.flatMap((item) => {
    const callers = callersOf(item)
    if (!named.has(callers)) return [item]
    if (downgrade.has(callers)) return []
    downgrade.add(callers)
    return [denied(item)]
  })
}

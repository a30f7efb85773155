/**
 * Backward-compatible encoding of lists that carry fields unknown to earlier releases and to Consul.
 *
 * An older decoder skips unknown fields, so it would apply a rule meant for some callers to all of them. The well-known
 * field therefore carries a conservative version that is safe on its own, and an extra field, which older decoders
 * skip, carries the full list.
 */
import { jsonOmitEmpty, type Struct, struct, wireOmitEmpty } from './schema.ts'

export interface LegacyForm<T> {
  /** The field that all versions decode. */
  readonly field: keyof T & string
  /** The name of the extra field that carries the full list. */
  readonly fullField: string
  /** Returns the conservative version for older decoders, or undefined if they understand the value as it is. */
  downgrade(value: T): T | undefined
}

/**
 * Wraps a struct so that it is encoded in both forms when necessary, in msgpack and in JSON. Decoding always yields the
 * full value.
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

export interface CallerRuleAccessors<T> {
  /** Returns the caller datacenter that an item is restricted to, or empty for all datacenters. */
  datacenterOf(item: T): string
  /** Returns a key that identifies an item's callers, ignoring their datacenter. */
  callersOf(item: T): string
  /** Returns a version of the item that denies its callers in all datacenters. */
  denied(item: T): T
}

/**
 * Downgrades caller rules for a decoder that does not know caller datacenters. Any caller that has a
 * datacenter-specific rule gets a single deny rule for all datacenters.
 *
 * @returns undefined if no rule specifies a datacenter
 */
export function withoutDatacenters<T>(
  items: readonly (T | null)[] | null,
  { datacenterOf, callersOf, denied }: CallerRuleAccessors<T>,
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

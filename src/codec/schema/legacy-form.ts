/**
 * Backward-compatible encoding of intention lists whose items have fields unknown to Consul and to earlier Hanse
 * versions.
 *
 * An older decoder skips unknown fields, so it would apply an intention that is restricted to one source datacenter to
 * all datacenters. The standard field therefore carries a conservative version of the list that is safe on its own. An
 * extra field, which older decoders skip, carries the full list.
 */
import { jsonOmitEmpty, type Struct, struct, wireOmitEmpty } from './schema.ts'

export interface FieldDowngrade<T> {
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
 *
 * @param forms - one downgrade per feature, newest feature first. The downgrades are applied in sequence and every
 *   intermediate result is sent, so each software version reads the most complete value that it supports.
 */
export function withFieldDowngrades<T extends object>(
  plain: Struct<T>,
  ...forms: readonly FieldDowngrade<T>[]
): Struct<T> {
  const kindOf = ({ field }: FieldDowngrade<T>) => plain.fields[field]!
  const extra = forms.map((form) => [form.fullField, wireOmitEmpty(jsonOmitEmpty(kindOf(form)))] as const)
  const both = struct(plain.kindName, { ...plain.fields, ...Object.fromEntries(extra) })
  const split = (value: T) => {
    let oldest = value
    let full: Record<string, unknown> | undefined
    for (const { field, fullField, downgrade } of forms) {
      const older = downgrade(oldest)
      if (older === undefined) continue
      full = { ...full, [fullField]: oldest[field] }
      oldest = older
    }
    return full && { ...both.zero(), ...oldest, ...full }
  }
  const joined = (decoded: Readonly<Record<string, unknown>>): T =>
    forms.reduceRight((value, form) => {
      const { [form.fullField]: whole, ...known } = value
      return kindOf(form).isEmpty(whole) ? known : { ...known, [form.field]: whole }
    }, decoded) as T
  return {
    ...plain,
    write(writer, value) {
      const all = split(value)
      if (all === undefined) plain.write(writer, value)
      else both.write(writer, all)
    },
    read: (reader, depth) => joined(both.read(reader, depth)),
    toJson(value) {
      const all = split(value)
      return all === undefined ? plain.toJson(value) : both.toJson(all)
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

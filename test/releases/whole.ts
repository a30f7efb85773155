/**
 * Compares the API responses of two releases for the same data. The later release must return everything that the earlier one
 * did, and may add fields.
 */
import { inspect } from 'node:util'

/** Store indexes, which may differ without a change to the record. */
const OF_THE_STORE = new Set(['CreateIndex', 'ModifyIndex', 'LockIndex'])

/** Nobody has stored these keys: servers of 0.3.0 to 0.6.0 add them to each proxy's config, as the bootstrap's defaults. */
const OF_THE_BOOTSTRAP = new Set(['envoy_short_stats', 'envoy_shared_server_connection', 'envoy_reads_server_names'])

/** Lists the missing or changed fields, each as "path field: before → now". */
export function missing(before: ReadonlyMap<string, unknown>, now: ReadonlyMap<string, unknown>): string[] {
  return [...before].flatMap(([question, answer]) => differences(question, answer, now.get(question)))
}

/** A check's first run has a random delay, so it may happen only after the upgrade. */
const isUnprobed = (field: string, value: unknown): boolean => field === 'Output' && value === ''

/** Not JSON, because a response can have a 64-bit integer. */
const show = (value: unknown): string => inspect(value, { depth: null, breakLength: Infinity })

function differences(place: string, before: unknown, now: unknown): string[] {
  if (typeof before !== 'object' || before === null) {
    return before === now ? [] : [`${place}: ${show(before)} → ${show(now)}`]
  }
  if (typeof now !== 'object' || now === null || Array.isArray(before) !== Array.isArray(now)) {
    return [`${place}: ${show(before)} → ${show(now)}`]
  }
  return Object.entries(before).flatMap(([field, value]) =>
    OF_THE_STORE.has(field) || OF_THE_BOOTSTRAP.has(field) || isUnprobed(field, value)
      ? []
      : differences(`${place} ${field}`, value, Reflect.get(now, field)),
  )
}

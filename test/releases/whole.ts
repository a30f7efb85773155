/**
 * Compares what two releases show of the same data: whatever the earlier one shows must be there in the later one, which may
 * show more.
 */

/** Fields that say when a record was stored, and not what it is. */
const OF_THE_STORE = new Set(['CreateIndex', 'ModifyIndex', 'LockIndex'])

/** The answers, or parts of them, that are not there or other than before: "question field: before → now". */
export function missing(before: ReadonlyMap<string, unknown>, now: ReadonlyMap<string, unknown>): string[] {
  return [...before].flatMap(([question, answer]) => differences(question, answer, now.get(question)))
}

/** The first probe of a check comes at a moment of chance, maybe only after the upgrade. */
const isUnprobed = (field: string, value: unknown): boolean => field === 'Output' && value === ''

function differences(place: string, before: unknown, now: unknown): string[] {
  if (typeof before !== 'object' || before === null) {
    return before === now ? [] : [`${place}: ${JSON.stringify(before)} → ${JSON.stringify(now)}`]
  }
  if (typeof now !== 'object' || now === null || Array.isArray(before) !== Array.isArray(now)) {
    return [`${place}: ${JSON.stringify(before)} → ${JSON.stringify(now)}`]
  }
  return Object.entries(before).flatMap(([field, value]) =>
    OF_THE_STORE.has(field) || isUnprobed(field, value)
      ? []
      : differences(`${place} ${field}`, value, Reflect.get(now, field)),
  )
}

/**
 * Test fixture: a measure of work that does not depend on the machine.
 */

const SCANS = [
  [
    Array.prototype,
    'map flatMap filter forEach reduce some every find findIndex findLast includes indexOf join sort toSorted',
  ],
  [Object, 'keys values entries'],
] as const

/** Counts the items of the lists and maps that `run` scans. That is repeatable, unlike time, but misses plain loops. */
export async function countScans(run: () => Promise<void>): Promise<number> {
  let items = 0
  const originals = SCANS.flatMap(([owner, names]) =>
    names.split(' ').map((name) => ({ owner, name, original: Reflect.get(owner, name) })),
  )
  for (const { owner, name, original } of originals) {
    Reflect.set(owner, name, function (this: unknown[], ...args: unknown[]) {
      const result = Reflect.apply(original, this, args)
      items += owner === Object ? (result as unknown[]).length : this.length
      return result
    })
  }
  try {
    await run()
  } finally {
    for (const { owner, name, original } of originals) Reflect.set(owner, name, original)
  }
  return items
}

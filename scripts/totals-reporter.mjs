/**
 * A `node --test` reporter that writes one JSON line for each finished test and suite, so that test-results.mjs does not
 * have to parse human-readable output. A skipped test or suite has not passed.
 */

import { resolve } from 'node:path'

export default async function* totals(events) {
  for await (const { type, data } of events) {
    if (type !== 'test:pass' && type !== 'test:fail') continue
    const { nesting, details, name, file, skip, todo } = data
    const isPassed = type === 'test:pass' && skip === undefined && todo === undefined
    // Node reports a failed process as a test with the name of its file.
    const { exitCode, signal } = (nesting === 0 && file === resolve(name) && details.error) || {}
    yield `${JSON.stringify({ suite: details.type === 'suite' ? name : undefined, isPassed, exitCode, signal })}\n`
  }
}

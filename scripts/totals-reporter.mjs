/**
 * A `node --test` reporter that writes one JSON line per finished test. When files share a process (test-folder.mjs),
 * it also writes a line for each file, after that file's tests.
 *
 * It runs alongside the spec reporter, so that test-runs.mjs does not have to parse human-readable output.
 */

/**
 * @typedef {{ suite?: string, isPassed: boolean, ms: number }} Ended - `suite` is set on the line that closes a file;
 *   `ms` is 0 for nested tests
 */

export default async function* totals(events) {
  for await (const { type, data } of events) {
    if (type !== 'test:pass' && type !== 'test:fail') continue
    const { nesting, details, name, skip, todo } = data
    const isSuite = details.type === 'suite'
    if (isSuite && nesting > 0) continue
    const isPassed = type === 'test:pass' && skip === undefined && todo === undefined
    const ended = { ...(isSuite ? { suite: name } : {}), isPassed, ms: nesting === 0 ? details.duration_ms : 0 }
    yield `${JSON.stringify(ended)}\n`
  }
}

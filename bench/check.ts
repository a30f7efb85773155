/**
 * `npm run test:bench`: the short benchmarks, whose ratios to yardsticks of the same run are compared with those that were kept, and with
 * their goals. One that has fallen behind both by half, three times in a row, fails.
 */
import { askRelease } from './release.ts'
import { asText, keptResults } from './report.ts'
import type { BenchResult } from './result.ts'

const BENCHMARKS: Readonly<Record<string, () => Promise<{ run(): Promise<readonly BenchResult[]> }>>> = {
  http: () => import('./http.ts'),
  dns: () => import('./dns.ts'),
  writes: () => import('./writes.ts'),
}
const TRIES = 3
const BEHIND = 2

/**
 * How many times worse a result is than the one that was kept, or than its goal where that is easier; undefined where there is
 * nothing to compare.
 */
function timesWorse({ question, ratio, goal }: BenchResult, kept: readonly BenchResult[]): number | undefined {
  const before = kept.find((result) => result.question === question)?.ratio
  if (ratio === undefined || before === undefined || goal === undefined) return undefined
  if ('ratioAtMost' in goal) return ratio / Math.max(before, goal.ratioAtMost)
  return 'ratioAtLeast' in goal ? Math.min(before, goal.ratioAtLeast) / ratio : undefined
}

await askRelease()
const all = keptResults()
let [passed, failed] = [0, 0]
for (const [name, load] of Object.entries(BENCHMARKS)) {
  const kept = all[name]?.results ?? []
  const { run } = await load()
  let behind: readonly BenchResult[] = []
  let results: readonly BenchResult[] = []
  for (let tries = 0; tries === 0 || (behind.length > 0 && tries < TRIES); tries++) {
    results = await run()
    process.stdout.write(`\n${name}\n${asText(results)}`)
    const still = (result: BenchResult) => tries === 0 || behind.some(({ question }) => question === result.question)
    behind = results.filter((result) => still(result) && (timesWorse(result, kept) ?? 0) > BEHIND)
  }
  for (const result of behind) {
    process.stdout.write(
      `✖ ${result.question}: ${timesWorse(result, kept)?.toFixed(1)} times worse than it has to be\n`,
    )
  }
  failed += behind.length
  passed += results.filter((result) => timesWorse(result, kept) !== undefined).length - behind.length
}
process.stdout.write(`\n${passed} passed, ${failed} failed\n`)
process.exit(failed === 0 ? 0 : 1)

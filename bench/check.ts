/**
 * `npm run test:bench`: runs the short benchmarks and compares their ratios to the baselines with the recorded ratios
 * and with the goals. A benchmark fails if it is more than twice as bad as both, three times in a row.
 */
import { useReleaseBuild } from './support/release.ts'
import { asText, recordedResults } from './support/report.ts'
import type { BenchResult } from './support/result.ts'

const BENCHMARKS: Readonly<Record<string, () => Promise<{ run(): Promise<readonly BenchResult[]> }>>> = {
  http: () => import('./reads/http.ts'),
  dns: () => import('./reads/dns.ts'),
  writes: () => import('./storage/writes.ts'),
}
const TRIES = 3
const BEHIND = 2

/**
 * Returns how many times worse a result is than the recorded result or its goal, whichever is more lenient; undefined
 * if there is nothing to compare with.
 */
function timesWorse({ question, ratio, goal }: BenchResult, kept: readonly BenchResult[]): number | undefined {
  const before = kept.find((result) => result.question === question)?.ratio
  if (ratio === undefined || before === undefined || goal === undefined) return undefined
  if ('ratioAtMost' in goal) return ratio / Math.max(before, goal.ratioAtMost)
  return 'ratioAtLeast' in goal ? Math.min(before, goal.ratioAtLeast) / ratio : undefined
}

await useReleaseBuild()
const all = recordedResults()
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
    process.stdout.write(`✖ ${result.question}: ${timesWorse(result, kept)?.toFixed(1)} times worse than expected\n`)
  }
  failed += behind.length
  passed += results.filter((result) => timesWorse(result, kept) !== undefined).length - behind.length
}
process.stdout.write(`\n${passed} passed, ${failed} failed\n`)
process.exit(failed === 0 ? 0 : 1)

/**
 * `npm run bench`: runs the named benchmarks (`npm run bench -- http dns`), or all but those in ONLY_BY_NAME.
 * Prints the results and records them in bench/results/: latest.json for comparisons, README.md for readers.
 *
 * A missed goal is marked but does not fail the run, because the machine may be busy. A benchmark that throws fails the
 * run.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { arch, cpus, loadavg, platform, release, totalmem } from 'node:os'
import { BENCHMARKS, ON_CLUSTERS } from './benchmarks.ts'
import { releaseOf } from './support/provenance.ts'
import { useReleaseBuild } from './support/release.ts'
import { asMarkdown, asText, FOLDER, type Results, recordedResults } from './support/report.ts'
import { IS_SMOKE } from './support/smoke.ts'

/** Benchmarks that need Kubernetes' programs or clusters, or most of an hour. */
const ONLY_BY_NAME = ['catalog-sync', 'k8s-commands', ...ON_CLUSTERS, 'soak']

/** Describes the machine and its load average just before the run. */
function machine(): string {
  const model = cpus()[0]?.model.trim() ?? 'unknown'
  const memoryGb = Math.round(totalmem() / 2 ** 30)
  const system = `${platform()} ${release().split('-')[0]} ${arch()}`
  return `${cpus().length} × ${model}, ${memoryGb} GB, ${system}, Node ${process.versions.node}, load before ${loadavg()[0]?.toFixed(1)}`
}

function record(fresh: Results): void {
  const all = { ...recordedResults(), ...fresh }
  const inOrder = Object.fromEntries(Object.keys(BENCHMARKS).flatMap((name) => (all[name] ? [[name, all[name]]] : [])))
  mkdirSync(FOLDER, { recursive: true })
  writeFileSync(new URL('latest.json', FOLDER), `${JSON.stringify(inOrder, undefined, 2)}\n`)
  writeFileSync(new URL('README.md', FOLDER), asMarkdown(inOrder))
}

async function main(names: readonly string[]): Promise<number> {
  const unknown = names.filter((name) => !Object.hasOwn(BENCHMARKS, name))
  if (unknown.length > 0) {
    process.stderr.write(
      `unknown benchmark "${unknown.join('", "')}"; available: ${Object.keys(BENCHMARKS).join(', ')}\n`,
    )
    return 2
  }
  const version = releaseOf(await useReleaseBuild())
  let failures = 0
  for (const [name, load] of Object.entries(BENCHMARKS)) {
    if (names.length > 0 ? !names.includes(name) : ONLY_BY_NAME.includes(name)) continue
    process.stdout.write(`\n${name}\n`)
    const measuredOn = machine()
    try {
      const results = await (await load()).run()
      process.stdout.write(asText(results))
      if (IS_SMOKE) {
        // For test/bench-smoke/.
        process.stdout.write(`  not recorded: ${JSON.stringify(results)}\n`)
        continue
      }
      const day = new Date().toISOString().slice(0, 10)
      record({ [name]: { machine: measuredOn, day, release: version, results } })
      process.stdout.write(`  recorded in bench/results/ for release ${version}\n`)
    } catch (error) {
      failures++
      process.stdout.write(`  FAILED: ${error instanceof Error ? error.stack : String(error)}\n`)
    }
  }
  return failures === 0 ? 0 : 1
}

process.exit(await main(process.argv.slice(2)))

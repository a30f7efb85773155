/**
 * `npm run xds:diff`: checks that this checkout sends proxies the same configuration as another commit, byte for byte.
 *
 *   npm run xds:diff -- COMMIT                the recorded and hand-written scenarios, and 50 generated ones
 *   npm run xds:diff -- DIRECTORY             the same, against another checkout
 *   npm run xds:diff -- COMMIT --seeds 300    more generated scenarios
 *   npm run xds:diff -- COMMIT --seed 42      only this generated scenario
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { unpackRelease } from '../releases/released.ts'
import { rareScenarios } from './rare-scenarios.ts'
import { recordWith } from './record.ts'
import { report } from './report.ts'
import { generatedScenario, recordedScenarios } from './scenarios.ts'

const options = { seeds: { type: 'string', default: '50' }, seed: { type: 'string' } } as const
const { values, positionals } = parseArgs({ options, allowPositionals: true })
const [baseline] = positionals
if (baseline === undefined || !/^\d+$/.test(values.seed ?? values.seeds)) {
  console.error('usage: npm run xds:diff -- COMMIT|DIRECTORY [--seeds COUNT | --seed NUMBER]')
  process.exit(2)
}
const scenarios = values.seed
  ? [generatedScenario(Number(values.seed))]
  : [
      ...recordedScenarios(),
      ...rareScenarios(),
      ...Array.from({ length: Number(values.seeds) }, (_, at) => generatedScenario(at + 1)),
    ]

const folder = mkdtempSync(join(tmpdir(), 'hanse-xds-diff-'))
try {
  const tree = existsSync(join(baseline, 'src')) ? resolve(baseline) : resolve(unpackRelease(baseline, folder), '../..')
  const [before, after] = await Promise.all([recordWith(tree, scenarios), recordWith(resolve('.'), scenarios)])
  process.exitCode = report(scenarios, before, after) ? 0 : 1
} finally {
  rmSync(folder, { recursive: true })
}

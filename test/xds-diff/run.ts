/**
 * `npm run xds:diff`: checks that this checkout sends proxies the same configuration as another commit, byte for byte.
 *
 *   npm run xds:diff -- COMMIT                the recorded, rare and golden scenarios, and 50 generated ones
 *   npm run xds:diff -- DIRECTORY             the same, against another checkout
 *   npm run xds:diff -- COMMIT --seeds 300    more generated scenarios
 *   npm run xds:diff -- COMMIT --seed 42      only this generated scenario
 */
import { parseArgs } from 'node:util'
import { goldenScenarios } from '../xds-golden/scenarios.ts'
import { rareScenarios } from './rare-scenarios.ts'
import { recordWith } from './record.ts'
import { report } from './report.ts'
import { afterTakeover, generatedScenario, recordedScenarios, withEachProfile } from './scenarios.ts'

const FOR_EACH_PROFILE = ['pod-tcp-invitation', 'pod-http-retained-chains', 'mesh-gateway', 'api-gateway']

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
      ...[...recordedScenarios(), ...rareScenarios()].flatMap((each) => [each, afterTakeover(each)]),
      ...goldenScenarios().flatMap((each) => (FOR_EACH_PROFILE.includes(each.name) ? withEachProfile(each) : each)),
      ...Array.from({ length: Number(values.seeds) }, (_, at) => generatedScenario(at + 1)),
    ]

const [before, after] = await Promise.all([recordWith(baseline, scenarios), recordWith('.', scenarios)])
process.exitCode = report(scenarios, before, after) ? 0 : 1

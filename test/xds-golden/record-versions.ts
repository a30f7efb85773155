/**
 * `npm run xds:versions -- 0.7.0 COMMIT`: records the xDS versions that a new release writes in the golden scenarios.
 * Users' Envoys have these versions, so the command never replaces a recording.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { recordWith } from '../xds-diff/record.ts'
import { compactYaml } from './compact-yaml.ts'
import { EnvoyState } from './envoy-state.ts'
import { type ReleasedVersions, VERSIONS_FOLDER } from './released-versions.ts'
import { goldenScenarios } from './scenarios.ts'

/** Gives most writes one line each. */
const WIDTH = 1_500

const [release = '', source] = process.argv.slice(2)
if (!/^\d+\.\d+\.\d+$/.test(release) || source === undefined) {
  console.error('usage: npm run xds:versions -- RELEASE COMMIT|DIRECTORY')
  process.exit(2)
}
const folder = join(VERSIONS_FOLDER, release)
if (existsSync(folder)) {
  console.error(`Cannot record the xDS versions of ${release}: "${folder}" exists, and must not change`)
  process.exit(1)
}

const scenarios = goldenScenarios()
const recordings = await recordWith(source, scenarios)
mkdirSync(folder, { recursive: true })
for (const [at, { about, base: _, ...scenario }] of scenarios.entries()) {
  const envoy = new EnvoyState()
  for (const step of scenario.steps.keys()) envoy.replay(recordings[at]!, step)
  const fixture: ReleasedVersions = { resources: Object.fromEntries(envoy.fingerprints), scenario }
  const comments = [about, `Recorded from release ${release}. Never edit this file or record it again.`]
  writeFileSync(join(folder, `${scenario.name}.yaml`), compactYaml(comments, fixture, WIDTH))
}

/**
 * The fixtures of the xDS versions that releases wrote. Versions are stored data: they carry lane records, chain
 * histories and a hash of the intentions from one server to the next.
 */
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import type { ResourceKey, Scenario } from '../xds-diff/scenario.ts'
import type { Fingerprint } from './envoy-state.ts'

export const VERSIONS_FOLDER = join(import.meta.dirname, '../vectors/xds-versions')

/** An Envoy at the end of a scenario. The fixture includes the scenario, so that later edits do not change its inputs. */
export interface ReleasedVersions {
  readonly resources: Readonly<Record<ResourceKey, Fingerprint>>
  readonly scenario: Scenario
}

/** Returns the fixtures by their paths, such as `0.6.0/machine.yaml`. */
export function readReleasedVersions(): ReadonlyMap<string, ReleasedVersions> {
  const names = globSync('*/*.yaml', { cwd: VERSIONS_FOLDER }).sort()
  return new Map(names.map((name) => [name, parse(readFileSync(join(VERSIONS_FOLDER, name), 'utf8'))]))
}

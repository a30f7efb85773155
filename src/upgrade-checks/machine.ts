/**
 * What the upgrade from 0.6.0 changes for a server. That release recorded its generation of defaults in the data
 * directory, and needs the file again after a rollback.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type LoadedConfig, rejectOmittedSwitches } from '#agent'
import { GENERATIONS, MESH_CHANGES } from './generations.ts'

/** Undefined if it is unknown. */
function readGeneration(dataDir: string): string | undefined {
  try {
    const text = readFileSync(join(dataDir, 'defaults-generation'), 'utf8').trim()
    return text === 'unset' ? '0.2' : GENERATIONS.find((each) => each === text)
  } catch {
    return undefined
  }
}

/**
 * Checks a server whose data directory an earlier release used last.
 *
 * @returns a warning for each change that can deny calls
 * @throws SWITCH_OMITTED if the last run had the shorthand, and nothing replaces it
 */
export function checkMachineUpgrade(config: LoadedConfig['config']): readonly string[] {
  const generation = readGeneration(config.dataDir)
  if (generation !== undefined && generation !== '0.2') rejectOmittedSwitches(config)
  if (!config.connect.enabled) return []
  const from = generation ? `defaults ${generation}` : 'unknown defaults'
  return MESH_CHANGES.filter(([since]) => (generation ?? '') < since).map(
    ([, change]) => `The upgrade from ${from} can deny calls: ${change}`,
  )
}

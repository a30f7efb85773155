/**
 * Runs the checks of an upgrade for `hanse agent` and `hanse validate`.
 */
import type { LoadedConfig } from '#agent'

/**
 * Returns the warnings for a server that an earlier release ran last. Other agents do not load the checks.
 *
 * @throws SWITCH_OMITTED, DATA_DIR_UNWRITABLE
 */
export async function checkUpgrade(config: LoadedConfig['config']): Promise<readonly string[]> {
  const { isNewDataDirectory, recordedSwitches } = await import('#agent')
  if (!config.server || config.dev || isNewDataDirectory(config.dataDir) || recordedSwitches(config)) return []
  return (await import('#upgrade-checks')).checkMachineUpgrade(config)
}

/**
 * The settings currently in effect, which a reload replaces atomically.
 */
import type { Clock } from '#base'
import type { RuntimeConfig } from './config/runtime.ts'
import { type ConfiguredIdentities, readConfiguredFiles } from './configured-files.ts'

/** The current configuration, with the TLS identities that it refers to. */
export interface Settings extends ConfiguredIdentities {
  config: RuntimeConfig
}

/** Loads the TLS identities for a configuration. @throws the errors of `readConfiguredFiles()` */
export function loadSettings(config: RuntimeConfig, clock: Clock): Settings {
  return { config, ...readConfiguredFiles(config, clock) }
}

/**
 * The settings currently in effect, which a reload replaces atomically.
 */
import type { Clock } from '#base'
import type { RuntimeConfig } from './config/runtime.ts'
import { type NamedFiles, readNamedFiles } from './named-files.ts'

/** The current configuration, with the TLS identities that it refers to. */
export interface Settings extends NamedFiles {
  config: RuntimeConfig
}

/** Loads the TLS identities for a configuration. @throws the errors of `readNamedFiles()` */
export function settingsOf(config: RuntimeConfig, clock: Clock): Settings {
  return { config, ...readNamedFiles(config, clock) }
}

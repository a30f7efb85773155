/**
 * Records in a server's data directory the generation of defaults that it ran with, and logs what a change of it means.
 * The record is a file of its own, which releases before 0.5.0 ignore.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  compareGenerations,
  errorCodeOf,
  errorMessageOf,
  isGenerationName,
  isKnownGeneration,
  type Logger,
  NEWEST_UNRECORDED_DEFAULTS,
  replaceFile,
  silentLogger,
} from '#base'
import { describeGenerationChanges, listGenerationChanges, unsetDefaultsWarning } from './config/generation-changes.ts'
import { configOriginOf } from './config/load.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { isNewDataDirectory } from './node-id.ts'

const RECORD_FILE = 'defaults-generation'
const UNSET = 'unset'

/**
 * Logs how the generation differs from that of the last run. Call it before the node ID is created.
 *
 * @returns a function to call once the server has started. Until then, each attempt logs the changes again.
 */
export function reportGeneration(config: RuntimeConfig, dataDir: string, log: Logger): () => void {
  if (config.dataDir === '') return () => {}
  const { settings } = configOriginOf(config)
  const path = join(dataDir, RECORD_FILE)
  const to = config.generation
  const record = () => {
    try {
      replaceFile(path, `${to || UNSET}\n`)
    } catch (error) {
      log.warn('failed to record the generation of defaults', { path, error: errorMessageOf(error) })
    }
  }
  const logChanges = (from: string) => {
    for (const change of listGenerationChanges(settings, config, { from, to })) log.warn('defaults changed', { change })
  }

  if (isNewDataDirectory(dataDir)) {
    const warning = config.dev ? undefined : unsetDefaultsWarning(settings)
    if (warning) log.warn(warning)
    // Otherwise a first start that is killed would leave what looks like the directory of an earlier release.
    record()
    return () => {}
  }
  const from = readRecord(path, log)
  if (from === to) return () => {}
  if (from !== undefined) {
    const order = compareGenerations(to, from)
    const verb = order > 0 ? 'has risen' : order < 0 ? 'has fallen' : 'has changed'
    log.warn(`the generation of defaults ${verb} since the last recorded run`, { from: from || UNSET, to: to || UNSET })
    if (isKnownGeneration(from)) logChanges(from)
  } else if (!existsSync(path) && compareGenerations(to, NEWEST_UNRECORDED_DEFAULTS) > 0) {
    log.warn(
      `the data directory has no record of its generation of defaults, and the releases without one support at most ${NEWEST_UNRECORDED_DEFAULTS}; listing only the changes since that`,
      { to },
    )
    logChanges(NEWEST_UNRECORDED_DEFAULTS)
  } else log.info('the generation of defaults of the last run is unknown', { now: to || UNSET })
  return record
}

/** Returns what a server with this configuration would say about its generation at its next start. Writes nothing. */
export function adviseOnGeneration(config: RuntimeConfig): string | undefined {
  if (!config.server || config.dev) return undefined
  const { settings } = configOriginOf(config)
  if (isNewDataDirectory(config.dataDir)) {
    const warning = unsetDefaultsWarning(settings)
    return warning && `Warning: ${warning}`
  }
  const from = readRecord(join(config.dataDir, RECORD_FILE), silentLogger)
  return from === undefined ? undefined : describeGenerationChanges(settings, config, from)
}

/** Returns the recorded generation, which a later release may have written; undefined if it is unknown. */
function readRecord(path: string, log: Logger): string | undefined {
  try {
    const text = readFileSync(path, 'utf8').trim()
    if (text === UNSET) return ''
    return isGenerationName(text) ? text : undefined
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT')
      log.warn('failed to read the recorded generation of defaults', { path, error: errorMessageOf(error) })
    return undefined
  }
}

/**
 * Keeps an agent from losing TLS, ACLs or gossip encryption only because a setting has gone missing. The data directory
 * records which switches were on at the last successful start.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf, errorMessageOf, type Logger, replaceFile } from '#base'
import { keyringFilePath } from '#gossip'
import { agentError } from './agent-errors.ts'
import { configReaderOf } from './config/load.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { readSwitches, SWITCH_NAMES } from './config/switches.ts'

const RECORD_FILE = 'switches.json'

/** A stored keyring encrypts gossip also without `encrypt`. */
const switchesOf = (config: RuntimeConfig) =>
  readSwitches(
    config,
    configReaderOf(config),
    !config.disableKeyringFile && existsSync(keyringFilePath(config.dataDir, 'lan')),
  )

function parseRecord(text: string): readonly string[] {
  try {
    const { on }: { readonly on?: unknown } = JSON.parse(text)
    if (Array.isArray(on)) return on
  } catch {
    // A damaged record may have had any switch.
  }
  return SWITCH_NAMES
}

/**
 * Returns the switches that were on at the last recorded start; undefined if there is no record.
 *
 * @throws DATA_DIR_UNWRITABLE
 */
export function recordedSwitches({ dataDir, dev }: RuntimeConfig): readonly string[] | undefined {
  if (dev) return undefined
  const path = join(dataDir, RECORD_FILE)
  try {
    return parseRecord(readFileSync(path, 'utf8'))
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes(errorCodeOf(error) ?? '')) return undefined
    throw agentError('DATA_DIR_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/** Rejects settings that turn a switch off only by omitting it. @throws SWITCH_OMITTED */
export function rejectOmittedSwitches(config: RuntimeConfig, wereOn: readonly string[] = SWITCH_NAMES): void {
  const lost = switchesOf(config).filter(({ name, state }) => state === 'omitted' && wereOn.includes(name))
  if (lost.length === 0) return
  throw agentError('SWITCH_OMITTED', {
    path: config.dataDir,
    on: lost.map(({ name, on }) => `${name} = ${on}`).join(', '),
    off: lost.map(({ name, off }) => `${name} = ${off}`).join(', '),
    names: lost.map(({ name }) => name).join(', '),
  })
}

/**
 * Checks the switches against the record. Call it before gossip starts.
 *
 * @returns a function to call once the agent has started
 * @throws SWITCH_OMITTED, DATA_DIR_UNWRITABLE
 */
export function guardSwitches(config: RuntimeConfig, log: Logger): () => void {
  if (config.dev) return () => {}
  rejectOmittedSwitches(config, recordedSwitches(config) ?? [])
  return () => {
    const path = join(config.dataDir, RECORD_FILE)
    const on = switchesOf(config).flatMap(({ name, state }) => (state === 'on' ? name : []))
    try {
      replaceFile(path, `${JSON.stringify({ on })}\n`)
    } catch (error) {
      log.warn('failed to record the switches', { path, error: errorMessageOf(error) })
    }
  }
}

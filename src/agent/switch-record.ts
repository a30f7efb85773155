/**
 * Keeps an agent from losing TLS, ACLs or gossip encryption only because a setting has gone missing. The data directory
 * records which switches were on at the last successful start.
 */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf, errorMessageOf, type Logger, replaceFile } from '#base'
import { keyringFilePath, knownMembersPath } from '#gossip'
import { agentError } from './agent-errors.ts'
import type { ComponentStack } from './component-stack.ts'
import { configReaderOf } from './config/load.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { readSwitches, SWITCH_NAMES } from './config/switches.ts'

const RECORD_FILE = 'switches.json'

interface SwitchRecord {
  readonly on: readonly string[]
  /**
   * The size of the LAN members file when the agent stopped. Every run appends to that file, so another size shows that
   * a program which does not keep this record has run since, as after a rollback.
   */
  readonly membersBytes?: number
}

const membersBytesOf = (dataDir: string): number =>
  statSync(knownMembersPath(dataDir, 'lan'), { throwIfNoEntry: false })?.size ?? 0

/** A stored keyring encrypts gossip also without `encrypt`. */
const switchesOf = (config: RuntimeConfig) =>
  readSwitches(
    config,
    configReaderOf(config),
    !config.disableKeyringFile && existsSync(keyringFilePath(config.dataDir, 'lan')),
  )

function parseRecord(text: string): SwitchRecord {
  try {
    const record: SwitchRecord = JSON.parse(text)
    if (Array.isArray(record.on)) return record
  } catch {
    // A damaged record may have had any switch.
  }
  return { on: SWITCH_NAMES }
}

/**
 * Returns the switches that were on in the last run; undefined if that run left no record.
 *
 * @throws DATA_DIR_UNWRITABLE
 */
export function recordedSwitches({ dataDir, dev }: RuntimeConfig): readonly string[] | undefined {
  if (dev) return undefined
  const path = join(dataDir, RECORD_FILE)
  try {
    const { on, membersBytes } = parseRecord(readFileSync(path, 'utf8'))
    return membersBytes === undefined || membersBytes === membersBytesOf(dataDir) ? on : undefined
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes(errorCodeOf(error) ?? '')) return undefined
    throw agentError('DATA_DIR_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/** @throws SWITCH_OMITTED if a switch that was on is off only because the settings omit it */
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
export function guardSwitches(config: RuntimeConfig, started: ComponentStack, log: Logger): () => void {
  if (config.dev) return () => {}
  const path = join(config.dataDir, RECORD_FILE)
  const write = (record: SwitchRecord) => {
    try {
      replaceFile(path, `${JSON.stringify(record)}\n`)
    } catch (error) {
      log.warn('failed to record the switches', { path, error: errorMessageOf(error) })
    }
  }
  const before = recordedSwitches(config)
  if (before) {
    rejectOmittedSwitches(config, before)
    // This run changes the members file too, even if it fails or is killed.
    write({ on: before })
  }
  let on: readonly string[] | undefined
  started.add(path, () => {
    if (on) write({ on, membersBytes: membersBytesOf(config.dataDir) })
  })
  return () => {
    on = switchesOf(config).flatMap(({ name, state }) => (state === 'on' ? name : []))
    write({ on })
  }
}

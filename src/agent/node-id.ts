/**
 * The node's ID: made once, kept in the data directory, the same over restarts.
 */
import { readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { codeOf, messageOf, type Random, uuid } from '#base'
import { agentError } from './agent-errors.ts'

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/

/**
 * The ID of the node whose data a directory has, made where there is none yet.
 *
 * @param configured - `node_id` of the configuration, which wins and is kept
 * @throws DATA_DIR_UNWRITABLE, NODE_ID_CORRUPT
 */
export function nodeIdOf(dataDir: string, configured: string | undefined, random: Random): string {
  const path = join(dataDir, 'node-id')
  const stored = readStored(path, configured !== undefined)
  const id = configured?.toLowerCase() ?? stored ?? uuid(random)
  if (id !== stored) {
    try {
      writeFileSync(`${path}.new`, `${id}\n`, { mode: 0o600, flush: true })
      renameSync(`${path}.new`, path)
    } catch (error) {
      throw agentError('DATA_DIR_UNWRITABLE', { path, reason: messageOf(error) }, error)
    }
  }
  return id
}

/** @param replaceable - whether a file without a valid ID counts as missing */
function readStored(path: string, replaceable: boolean): string | undefined {
  let text: string
  try {
    text = readFileSync(path, 'utf8').trim().toLowerCase()
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw agentError('DATA_DIR_UNWRITABLE', { path, reason: messageOf(error) }, error)
  }
  if (!UUID.test(text) && replaceable) return undefined
  if (!UUID.test(text)) throw agentError('NODE_ID_CORRUPT', { path })
  return text
}

/** When the data directory was first used, in milliseconds since 1970; undefined where the file system does not keep that. */
export function begunMs(dataDir: string): number | undefined {
  return Math.floor(statSync(join(dataDir, 'node-id')).birthtimeMs) || undefined
}

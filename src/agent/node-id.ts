/**
 * The node ID, which is generated once and persisted in the data directory across restarts.
 */
import { readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf, errorMessageOf, type Random, uuid } from '#base'
import { agentError } from './agent-errors.ts'

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/

/**
 * Returns the node ID stored in a data directory. Generates an ID if none is stored.
 *
 * @param configured - the `node_id` setting, which takes precedence over the stored ID and is persisted
 * @throws DATA_DIR_UNWRITABLE, NODE_ID_CORRUPT
 */
export function loadOrCreateNodeId(dataDir: string, configured: string | undefined, random: Random): string {
  const path = join(dataDir, 'node-id')
  const stored = readStored(path, configured !== undefined)
  const id = configured?.toLowerCase() ?? stored ?? uuid(random)
  if (id !== stored) {
    try {
      writeFileSync(`${path}.new`, `${id}\n`, { mode: 0o600, flush: true })
      renameSync(`${path}.new`, path)
    } catch (error) {
      throw agentError('DATA_DIR_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
    }
  }
  return id
}

/**
 * Reads the node ID file. Returns undefined if the file is missing.
 * @param replaceable - whether to treat a file with an invalid ID as missing
 */
function readStored(path: string, replaceable: boolean): string | undefined {
  let text: string
  try {
    text = readFileSync(path, 'utf8').trim().toLowerCase()
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return undefined
    throw agentError('DATA_DIR_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
  if (!UUID.test(text) && replaceable) return undefined
  if (!UUID.test(text)) throw agentError('NODE_ID_CORRUPT', { path })
  return text
}

/**
 * Returns when the data directory was first used, as a Unix time in milliseconds. Undefined if the file system does not
 * record creation times.
 */
export function dataDirCreatedMs(dataDir: string): number | undefined {
  return Math.floor(statSync(join(dataDir, 'node-id')).birthtimeMs) || undefined
}

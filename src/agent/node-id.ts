/**
 * The node ID, which is generated once and persisted in the data directory across restarts.
 */
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf, errorMessageOf, type Random, replaceFile, uuid } from '#base'
import { agentError } from './agent-errors.ts'
import { hasServerData } from './store/data-kinds.ts'

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/
/**
 * The file in which a rebuild leaves the IDs of the lost servers, one `ID NAME` per line. A server takes over the ID of
 * its name, because gossip accepts a new address for a live name only from the same ID.
 */
export const SERVER_IDS_FILE = 'server-ids'

/**
 * Returns the node ID stored in a data directory. Generates an ID if none is stored.
 *
 * @param configured - the `node_id` setting, which takes precedence over the stored ID and is persisted
 * @throws DATA_DIR_UNWRITABLE, NODE_ID_CORRUPT
 */
export function loadOrCreateNodeId(
  dataDir: string,
  configured: string | undefined,
  random: Random,
  nodeName = '',
): string {
  const path = join(dataDir, 'node-id')
  const stored = readStored(path, configured !== undefined)
  const id = configured?.toLowerCase() ?? stored ?? rebuiltId(dataDir, nodeName) ?? uuid(random)
  if (id !== stored) {
    try {
      replaceFile(path, `${id}\n`)
      // Deleting the node ID must give a new one.
      rmSync(join(dataDir, SERVER_IDS_FILE), { force: true })
    } catch (error) {
      throw agentError('DATA_DIR_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
    }
  }
  return id
}

/** Marks a directory whose node ID is from a server that has not found a datacenter yet. */
const UNJOINED_FILE = 'unjoined'

/** Keeps a data directory new in spite of its node ID, also if the server is killed. @throws DATA_DIR_UNWRITABLE */
export function markUnjoined(dataDir: string): void {
  const path = join(dataDir, UNJOINED_FILE)
  try {
    replaceFile(path, '')
  } catch (error) {
    throw agentError('DATA_DIR_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

export const clearUnjoined = (dataDir: string): void => rmSync(join(dataDir, UNJOINED_FILE), { force: true })

/** Whether no agent has started in a data directory yet. One that cannot be read counts as used. */
export function isNewDataDirectory(dataDir: string): boolean {
  try {
    if (existsSync(join(dataDir, UNJOINED_FILE))) return !hasServerData(dataDir)
    return statSync(join(dataDir, 'node-id'), { throwIfNoEntry: false }) === undefined
  } catch {
    return false
  }
}

function rebuiltId(dataDir: string, nodeName: string): string | undefined {
  const path = join(dataDir, SERVER_IDS_FILE)
  const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : []
  return lines.map((line) => line.split(/ (.*)/)).find(([id = '', name]) => name === nodeName && UUID.test(id))?.[0]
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

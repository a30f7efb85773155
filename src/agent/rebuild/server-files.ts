/**
 * Collects what a backup needs beside the store: the server's settings, the files that they name, and its keyrings.
 *
 * Only encrypted backups carry these. The snapshot API does not, because no ACL token may read a server's private keys.
 */
import { readdir, readFile, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { errorCodeOf, errorMessageOf } from '#base'
import { parseServerMember } from '#federation'
import { type Gossip, keyringFilePath } from '#gossip'
import { type Attachments, MAX_ATTACHMENT_BYTES } from '#snapshot'
import { configOriginOf } from '../config/load.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { LOCAL_CA_STATE_PATH } from '../local-ca/files.ts'
import { SERVER_IDS_FILE } from '../node-id.ts'
import { caKeyPathOf, FILE_SETTINGS, mapTexts, namesDirectory, S3_CREDENTIALS_SETTING, textAt } from './settings.ts'

/** The names of the attachments. Those that end in a slash are prefixes. */
export const ATTACHED = {
  settings: 'settings.json',
  nodeName: 'node-name',
  address: 'address',
  /** Files that a setting names, by their absolute paths. */
  files: 'files/',
  /** The other credentials in the configuration directories, such as the mesh gateway's token. */
  config: 'config/',
  data: 'data/',
} as const
export const CREDENTIAL_FILE = /^\w[\w.-]*\.(pem|token|env)$/
/** The data directory's files with credentials, apart from the keyrings. */
export const DATA_FILES = ['acl-tokens.json', LOCAL_CA_STATE_PATH]
/** The data directory's folders for what is registered with the agent. */
export const REGISTRATION_FOLDERS = ['services', 'checks']

/** A running server. */
export interface ServerFileSource {
  readonly config: RuntimeConfig
  readonly dataDir: string
  readonly gossip: Pick<Gossip, 'lan' | 'wan'>
}

/** An optional file is one that no setting names, and that the server may be denied on purpose. */
type NamedPath = readonly [name: string, path: string, isOptional?: boolean]

const namesIn = async (directory: string) => (await readdir(directory).catch(() => [])).sort()
const byPath = (path: string, isOptional = false): NamedPath => [join(ATTACHED.files, resolve(path)), path, isOptional]

async function lastingPaths({ config, dataDir }: ServerFileSource): Promise<NamedPath[]> {
  const { settings, paths } = configOriginOf(config)
  const found = DATA_FILES.map((name): NamedPath => [ATTACHED.data + name, join(dataDir, name)])
  for (const key of FILE_SETTINGS) {
    const path = textAt(settings, key)
    if (path === '' || key === S3_CREDENTIALS_SETTING) continue
    if (namesDirectory(key)) found.push(...(await namesIn(path)).map((name) => byPath(join(path, name))))
    else found.push(byPath(path))
  }
  for (const { caFile } of Object.values(config.tls)) if (caFile !== '') found.push(byPath(caKeyPathOf(caFile), true))
  for (const path of paths)
    for (const name of await namesIn(path))
      if (CREDENTIAL_FILE.test(name)) found.push([ATTACHED.config + name, join(path, name), true])
  return found
}

async function changingPaths({ config, dataDir }: ServerFileSource): Promise<NamedPath[]> {
  const credentials = config.backup?.s3?.credentialsFile
  const found = credentials ? [byPath(credentials)] : []
  for (const folder of REGISTRATION_FOLDERS)
    for (const name of await namesIn(join(dataDir, folder)))
      found.push([join(ATTACHED.data, folder, name), join(dataDir, folder, name)])
  return found
}

/**
 * Reads a server's files. One that cannot be included must not prevent the backup of the data: `missing` lists it, or
 * `skipped` if it is optional and unreadable.
 *
 * @param scope - `lasting` leaves out the files that change too often to trigger backups
 */
export async function collectServerFiles(
  source: ServerFileSource,
  scope: 'lasting' | 'all',
): Promise<{ readonly files: Attachments; readonly missing: readonly string[]; readonly skipped: readonly string[] }> {
  const { config, gossip } = source
  const { settings } = configOriginOf(config)
  const files = new Map<string, Buffer>()
  let leftBytes = MAX_ATTACHMENT_BYTES
  const add = (name: string, content: Buffer) => {
    files.set(name, content)
    leftBytes -= name.length + content.length
  }
  const absolute = mapTexts(settings, [...FILE_SETTINGS, 'data_dir'], (path) => resolve(path))
  add(ATTACHED.settings, Buffer.from(JSON.stringify(absolute)))
  add(ATTACHED.nodeName, Buffer.from(config.nodeName))
  add(ATTACHED.address, Buffer.from(config.advertiseAddress))
  for (const pool of ['lan', 'wan'] as const) {
    const keys = await gossip[pool]?.localKeys()
    if (keys?.length) add(keyringFilePath(ATTACHED.data, pool), Buffer.from(JSON.stringify(keys)))
  }
  if (scope === 'all') {
    const servers = gossip.lan.members().flatMap((member) => parseServerMember(member) ?? [])
    add(ATTACHED.data + SERVER_IDS_FILE, Buffer.from(servers.map(({ nodeId, node }) => `${nodeId} ${node}\n`).join('')))
  }
  const missing: string[] = []
  const skipped: string[] = []
  const changing = scope === 'all' ? await changingPaths(source) : []
  // The user's own files come last, so that a large one displaces nothing that the server needs.
  const included = (config.backup?.includeFiles ?? []).map((path) => byPath(path))
  const paths = new Map([...(await lastingPaths(source)), ...changing, ...included].map((each) => [each[0], each]))
  for (const [name, path, isOptional] of paths.values()) {
    try {
      const stats = await stat(path)
      if (!stats.isFile()) continue
      if (name.length + stats.size <= leftBytes) add(name, await readFile(path))
      else missing.push(`${path}: the files exceed ${MAX_ATTACHMENT_BYTES >> 20} MiB in total`)
    } catch (error) {
      const list = isOptional ? skipped : missing
      if (errorCodeOf(error) !== 'ENOENT') list.push(`${path}: ${errorMessageOf(error)}`)
    }
  }
  return { files, missing, skipped }
}

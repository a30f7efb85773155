/**
 * A recovery token in the data directory, for who has lost all others, or never had one: whoever may read the directory of a server is
 * its operator. It is made anew at each start, so that a copy of the directory opens nothing later.
 */
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Logger, messageOf, type Random, uuid } from '#base'

const FILE = 'recovery.token'
const SECRET_FILE_MODE = 0o600

/** @returns the token; empty where it cannot be written, since nothing else needs it */
export function makeRecoveryToken(dataDir: string, random: Random, log: Logger): string {
  const path = join(dataDir, FILE)
  const token = uuid(random)
  try {
    writeFileSync(`${path}.new`, `${token}\n`, { mode: SECRET_FILE_MODE })
    renameSync(`${path}.new`, path)
    return token
  } catch (error) {
    log.warn('there is no recovery token in the data directory', { path, error: messageOf(error) })
    return ''
  }
}

/**
 * Opens the store for a crash test process: a directory for the embedded engine, or an etcd prefix and server name.
 *
 * Arguments: `DIRECTORY`, or `PREFIX SERVER ENDPOINT…`.
 */
import { silentLogger, systemClock, systemRandom } from '#base'
import type { Engine } from '../engine.ts'
import { openEtcd } from '../etcd/engine.ts'
import { openSqlite } from '../sqlite-engine.ts'

const KEEP_ALIVE_MS = 60_000

export function openCrashTestStore(args: readonly string[]): Promise<Engine> {
  const [place = '', writer, ...endpoints] = args
  if (writer === undefined) return openSqlite({ directory: place })
  // The engine's timers are unref'd and no socket is open between retries, so the process would otherwise exit.
  setInterval(() => {}, KEEP_ALIVE_MS)
  return openEtcd({
    endpoints,
    identity: () => undefined,
    datacenter: 'dc1',
    prefix: place,
    writer,
    clock: systemClock,
    random: systemRandom,
    log: silentLogger,
  })
}

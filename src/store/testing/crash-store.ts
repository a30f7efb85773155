/**
 * The store and the output of a crash test process. The store is a directory for the embedded engine, or an etcd prefix
 * and server name.
 *
 * Arguments: `DIRECTORY`, or `PREFIX SERVER ENDPOINT…`.
 */
import { stdout } from 'node:process'
import { silentLogger, systemClock, systemRandom } from '#base'
import type { StoreEngine } from '../engine.ts'
import { openEtcdEngine } from '../etcd/engine.ts'
import { openSqlite } from '../sqlite-engine.ts'

const KEEP_ALIVE_MS = 60_000

/** Resolves once the kernel has the line. `writeSync()` would throw EAGAIN while the test is too busy to read. */
export function printLine(line: string): Promise<void> {
  return new Promise((resolve, reject) => stdout.write(`${line}\n`, (error) => (error ? reject(error) : resolve())))
}

export function openCrashTestStore(args: readonly string[]): Promise<StoreEngine> {
  const [place = '', writer, ...endpoints] = args
  if (writer === undefined) return openSqlite({ directory: place })
  // The engine's timers are unref'd and no socket is open between retries, so the process would otherwise exit.
  setInterval(() => {}, KEEP_ALIVE_MS)
  return openEtcdEngine({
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

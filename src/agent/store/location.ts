/**
 * Where a server's data is. A data directory that has data keeps its store, whatever `bootstrap_expect` says: otherwise a
 * server whose setting was changed would begin with empty data, beside data that nobody sees.
 *
 * When one server becomes several, its data is moved into etcd (moveToEtcd()). Back to one server nothing is moved, as etcd
 * runs with one member as well. Where a setting names another store outright, the start is refused while data would be left
 * behind.
 */
import { existsSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import type { Clock, Logger, Metrics } from '#base'
import { State } from '#state'
import { type Content, type Engine, META_PREFIX, openSqlite } from '#store'
import { agentError } from '../agent-errors.ts'
import type { RuntimeConfig, StoreConfig } from '../config/runtime.ts'
import { etcdRecordState } from '../etcd/record.ts'

/** Whether a data directory has data of a server, in whichever store. */
export function hasServerData(dataDir: string): boolean {
  return existsSync(join(embeddedStoreIn(dataDir), 'store.db')) || etcdRecordState(dataDir) !== 'none'
}

/** What a Consul server keeps its Raft log in: BoltDB, or the WAL backend. */
const CONSUL_RAFT_LOGS = ['raft.db', 'wal']

/** Whether a data directory has the Raft log of a Consul server, and no store of Hanse. */
function hasOnlyConsulData(dataDir: string): boolean {
  if (dataDir === '' || hasServerData(dataDir)) return false
  return CONSUL_RAFT_LOGS.some((name) => existsSync(join(dataDir, 'raft', name)))
}

/**
 * Rejects the data directory of a Consul server. Hanse cannot read it, and would start an empty datacenter with that server's
 * identity, which secondaries would then replicate. A directory in which Hanse has run already is accepted.
 *
 * @returns a warning where only the external etcd can tell: see checkExternalStore()
 * @throws DATA_OF_CONSUL
 */
export function checkNotConsulData({ dataDir, store }: Pick<RuntimeConfig, 'dataDir' | 'store'>): string | undefined {
  if (!hasOnlyConsulData(dataDir)) return undefined
  if (store.kind !== 'named-etcd') throw agentError('DATA_OF_CONSUL', { path: dataDir })
  return `data_dir "${dataDir}" holds the Raft data of a Consul server: the server starts only if etcd already has data of Hanse (see docs/moving-from-consul.md)`
}

/** Rejects an empty external store beside the data of a Consul server. @throws DATA_OF_CONSUL, STORE_ codes */
export async function checkExternalStore(engine: Engine, dataDir: string): Promise<void> {
  if (!hasOnlyConsulData(dataDir)) return
  let hasData = false
  await engine.load((records) => {
    hasData ||= records.some(({ key }) => !key.startsWith(META_PREFIX))
  })
  if (!hasData) throw agentError('DATA_OF_CONSUL', { path: dataDir })
}

/** The store to open, and the data to move into it first, where there is some. */
export interface StoreLocation {
  readonly store: StoreConfig
  /** The directory of an embedded store whose data is moved into the new etcd. */
  readonly moveFrom?: string
}

export function embeddedStoreIn(dataDir: string): string {
  return join(dataDir, 'store')
}

/**
 * Decides where the data of this server is, from the configuration and from what the data directory has.
 *
 * @throws DATA_ELSEWHERE
 */
export function locateStore(configured: StoreConfig, dataDir: string, log: Logger): StoreLocation {
  const embedded = embeddedStoreIn(dataDir)
  const hasEmbedded = existsSync(join(embedded, 'store.db'))
  const etcd = etcdRecordState(dataDir)
  if (configured.kind === 'sqlite' && etcd !== 'none' && !hasEmbedded) {
    if (configured.chosen) throw agentError('DATA_ELSEWHERE', { kept: join(dataDir, 'etcd'), configured: embedded })
    log.info('the data of this server is in the etcd of its datacenter and stays there', { dataDir })
    return { store: configured.member }
  }
  if (configured.kind !== 'own-etcd' || !hasEmbedded) return { store: configured }
  if (etcd === 'begun') {
    log.warn('an embedded store is left in the data directory and not used: the data is in etcd', { unused: embedded })
    return { store: configured }
  }
  // With addresses to join and no number of servers to expect, a server that was alone stays alone.
  if (configured.bootstrapServers === 0 && !configured.chosen) {
    return { store: { kind: 'sqlite', chosen: false, member: configured } }
  }
  return { store: configured, moveFrom: embedded }
}

/** Data that a server has and its configuration does not name; undefined where there is none. */
export function dataLeftBehind({ kind }: StoreConfig, dataDir: string): string | undefined {
  if (kind !== 'named-etcd') return undefined
  if (existsSync(join(embeddedStoreIn(dataDir), 'store.db'))) return embeddedStoreIn(dataDir)
  return etcdRecordState(dataDir) === 'none' ? undefined : join(dataDir, 'etcd')
}

export interface MoveDependencies {
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

/**
 * Puts all that an embedded store has into another one that nobody uses yet; the embedded one is kept under another name.
 * It may be interrupted at any moment and begun again.
 *
 * @throws what either store throws; then the embedded one is as it was
 */
export async function moveToEtcd(
  { from, datacenter }: { readonly from: string; readonly datacenter: string },
  openTarget: () => Promise<Engine>,
  dependencies: MoveDependencies,
): Promise<void> {
  const { log, metrics, clock } = dependencies
  const source = await openSqlite({ directory: from, metrics })
  try {
    const target = await openTarget()
    try {
      const [old, next] = [
        await State.open({ engine: source, datacenter, ...dependencies }),
        await State.open({ engine: target, datacenter, ...dependencies }),
      ]
      const batches: (readonly Content[])[] = []
      const { index } = await old.dump((records) => void batches.push(records))
      await next.restore(inTurn(batches), index)
      await Promise.all([old.close(), next.close()])
    } finally {
      await target.close()
    }
  } finally {
    await source.close()
  }
  const kept = `${from}.moved-${clock.wallMs()}`
  renameSync(from, kept)
  log.info('the data of this server was moved into etcd; the embedded store is kept', { kept })
}

async function* inTurn(batches: readonly (readonly Content[])[]): AsyncGenerator<readonly Content[]> {
  yield* batches
}

/**
 * The data of a core: its store, the tables that follow it, and the record that tells one set of data from another. A
 * datacenter has one set, so other servers are asked before a server begins with data of its own.
 */
import { sleep, uuid } from '#base'
import { DataSet } from '#codec'
import type { GossipPool } from '#gossip'
import { State } from '#state'
import { agentError } from '../agent-errors.ts'
import { etcdRecordState } from '../etcd/record.ts'
import { begunMs } from '../node-id.ts'
import type { Started } from '../started.ts'
import { checkExternalStore, dataLeftBehind } from '../store/location.ts'
import { OneDataSet } from '../store/one-data-set.ts'
import { needsOthers, openStore, openWithOthers } from '../store/open-store.ts'
import type { OpenStore } from '../store/options.ts'
import type { CoreNetwork } from './network.ts'
import type { CoreDependencies, CoreOptions } from './options.ts'

/** How long a start waits until every address to join has been tried once. */
const FIRST_JOIN_MS = 5_000
/** How often a server that waits for others checks whether one of them has data of its own. */
const LOOK_MS = 3_000

/** The data of a core that runs. */
export interface CoreData {
  readonly store: OpenStore
  readonly state: State
  /** Aborted, with the reason, when this server must not go on serving: another one has other data. */
  readonly mustEnd: AbortSignal
}

/**
 * Opens the store of a server that needs no other one for it. It comes before all else, because it also keeps a second
 * server out of the data directory.
 *
 * @returns undefined where the servers of the datacenter keep the store together
 * @throws DATA_OF_CONSUL, STORE_ codes
 */
export async function openOwnStore(
  options: CoreOptions,
  dependencies: CoreDependencies,
  started: Started,
): Promise<OpenStore | undefined> {
  if (dependencies.openStore) {
    const engine = started.add(await dependencies.openStore(), (opened) => opened.close())
    return { engine, renew: () => () => {}, close: () => engine.close() }
  }
  if (needsOthers(options.config)) return undefined
  const store = started.add(await openStore(options, dependencies), (opened) => opened.close())
  // Before gossip starts, which would join with the identity of Consul's server and write to its files.
  if (options.config.store.kind === 'named-etcd') await checkExternalStore(store.engine, options.dataDir)
  return store
}

/** Opens the data of the datacenter, once it is clear that there is no other. @throws OTHER_DATA, DATA_ELSEWHERE, STORE_ codes */
export async function openData(
  options: CoreOptions,
  dependencies: CoreDependencies,
  { ownStore, gossip, calls, joined }: CoreNetwork & { readonly ownStore: OpenStore | undefined },
  started: Started,
): Promise<CoreData> {
  const { config, nodeId } = options
  const { clock, logSink, metrics } = dependencies
  const { datacenter } = config
  const log = logSink.logger('agent.server')
  const oneDataSet = new OneDataSet({ datacenter, nodeId }, { lan: gossip.lan, calls, clock, log })
  await Promise.race([joined, sleep(clock, FIRST_JOIN_MS)])
  const store =
    ownStore ??
    started.add(await openSharedStore(options, dependencies, gossip.lan, oneDataSet), (shared) => shared.close())
  const opening = State.open({ engine: store.engine, clock, log: log.named('state'), metrics, datacenter })
  const state = started.add(await opening, (tables) => tables.close())
  const own = await dataSetOf(state, oneDataSet, options, dependencies)
  started.add(oneDataSet, (watch) => watch.stop()).follow(own)
  return { store, state, mustEnd: oneDataSet.signal }
}

/**
 * Opens the store that this server keeps with the others, once they have found each other.
 *
 * @throws OTHER_DATA where another server has data for itself; what openWithOthers() throws
 */
async function openSharedStore(
  options: CoreOptions,
  dependencies: CoreDependencies,
  lan: GossipPool,
  oneDataSet: OneDataSet,
): Promise<OpenStore> {
  const isNew = etcdRecordState(options.dataDir) === 'none'
  // A server that brings its data into the new store must not find others that have data, not even in an etcd.
  const joins = options.moveFrom === undefined
  const obstacle = isNew ? await oneDataSet.obstacle({ joins }) : undefined
  if (obstacle) throw obstacle
  // A server that has data may appear while this one waits for others.
  let waiting = isNew && joins
  const look = async () => {
    const found = waiting ? await oneDataSet.obstacle({ joins }) : undefined
    if (found && waiting) oneDataSet.end(found)
  }
  const again = dependencies.clock.every(LOOK_MS, () => void look())
  try {
    const signal = AbortSignal.any([dependencies.signal, oneDataSet.signal])
    return await openWithOthers(options, { ...dependencies, lan, signal })
  } finally {
    waiting = false
    again.cancel()
  }
}

/** Returns which data the store has. Where there is none yet, it begins now, unless others have some. @throws OTHER_DATA */
async function dataSetOf(
  state: State,
  oneDataSet: OneDataSet,
  { config, dataDir }: CoreOptions,
  { clock, random }: CoreDependencies,
): Promise<DataSet> {
  const known = state.read((tx) => tx.dataSet()).value
  if (known) return known
  // A store of an earlier release has data, but not this record.
  const isEmpty = state.read((tx) => tx.nodes.all()).value.length === 0
  if (isEmpty) {
    const kept = dataLeftBehind(config.store, dataDir)
    if (kept !== undefined) throw agentError('DATA_ELSEWHERE', { kept, configured: 'store.etcd.endpoints' })
    const obstacle = await oneDataSet.obstacle({ joins: false })
    // Another server that shares the store may have begun at this moment.
    await state.consistent()
    const shared = state.read((tx) => tx.dataSet()).value
    if (shared) return shared
    if (obstacle) throw obstacle
  }
  // An empty store is new, however old its directory: else it would stop the servers that have the datacenter's data.
  const SinceMs = (isEmpty ? undefined : begunMs(dataDir)) ?? clock.wallMs()
  const begun = DataSet.of({ ID: uuid(random), SinceMs })
  const { value } = await state.write((tx) => {
    const first = tx.dataSet()
    if (first === undefined) tx.putDataSet(begun)
    return first ?? begun
  })
  return value
}

/**
 * Opens a server's store and in-memory state, and determines the store's identity.
 *
 * A store gets a random ID, saved in its `StoreIdentity` record, when it is first initialized. All servers of a
 * datacenter must share the same stored state, so a server checks with the other servers before it initializes an empty
 * store.
 */
import { sleep, uuid } from '#base'
import { StoreIdentity } from '#codec'
import { clockBasedIndex } from '#endpoints'
import type { GossipPool } from '#gossip'
import { State } from '#state'
import { agentError } from '../agent-errors.ts'
import type { ComponentStack } from '../component-stack.ts'
import { readEtcdMemberState } from '../etcd/record.ts'
import { rejectOldServers } from '../members/old-servers.ts'
import { dataDirCreatedMs } from '../node-id.ts'
import { loadPendingSnapshot } from '../rebuild/pending-snapshot.ts'
import { StoreMismatchGuard } from '../store/data-set-guard.ts'
import { findAbandonedDataPath, rejectUnmigratedConsulData } from '../store/location.ts'
import { openManagedStore, openStore, usesManagedEtcd } from '../store/open-store.ts'
import type { StoreHandle } from '../store/options.ts'
import type { ServerNetwork } from './network.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'

/** How long startup waits for the first round of LAN join attempts. */
const FIRST_JOIN_TIMEOUT_MS = 5_000
/** How much longer it waits if that round includes a cloud auto-join lookup. */
const CLOUD_LOOKUP_TIMEOUT_MS = 30_000
/**
 * How often a server, while waiting to bootstrap etcd, checks whether another server already uses a separate store.
 */
const CONFLICT_POLL_MS = 3_000

/** The store and state of a running server. */
export interface StoreAndState {
  readonly store: StoreHandle
  readonly state: State
  /**
   * Aborted, with the reason, if this server must shut down because another server of the datacenter uses a different
   * store.
   */
  readonly mustStop: AbortSignal
}

/**
 * Opens a store that does not depend on other servers. This is the first step of startup, because opening the store
 * also locks the data directory against a second server.
 *
 * @returns undefined if the datacenter's servers run a managed etcd together
 * @throws DATA_OF_CONSUL, STORE_ codes
 */
export async function openStandaloneStore(
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  started: ComponentStack,
): Promise<StoreHandle | undefined> {
  if (dependencies.openStore) {
    const engine = started.add(await dependencies.openStore(), (opened) => opened.close())
    return { engine, renew: () => () => {}, close: () => engine.close() }
  }
  if (usesManagedEtcd(options.config)) return undefined
  const store = started.add(await openStore(options, dependencies), (opened) => opened.close())
  // Check whether the data directory belongs to a Consul server before gossip starts. Gossip would otherwise join with
  // the Consul server's identity and overwrite that server's files.
  if (options.config.store.kind === 'named-etcd') await rejectUnmigratedConsulData(store.engine, options.dataDir)
  return store
}

/**
 * Opens the datacenter's state, after verifying that no other server of the datacenter uses a different store.
 * @throws OTHER_DATA, DATA_ELSEWHERE, SERVER_TOO_OLD, UNPROTECTED_DATACENTER, STORE_ codes
 */
export async function openDatacenterState(
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  { ownStore, gossip, calls, joined }: ServerNetwork & { readonly ownStore: StoreHandle | undefined },
  started: ComponentStack,
): Promise<StoreAndState> {
  const { config, nodeId } = options
  const { clock, logSink, metrics } = dependencies
  const { datacenter } = config
  const log = logSink.logger('agent.server')
  const storeIdGuard = new StoreMismatchGuard({ datacenter, nodeId }, { lan: gossip.lan, calls, clock, log })
  // Only a new store waits for a cloud lookup, so that a cloud's outage does not delay a restart.
  const untilLookedUp = async () => {
    if (config.cloudJoin.lan.length > 0) await waitForJoin(joined, CLOUD_LOOKUP_TIMEOUT_MS, dependencies)
  }
  await waitForJoin(joined, FIRST_JOIN_TIMEOUT_MS, dependencies)
  if (ownStore === undefined && readEtcdMemberState(options.dataDir) === 'none') await untilLookedUp()
  await rejectOldServers(gossip.lan, datacenter)
  const store =
    ownStore ??
    started.add(await openSharedStore(options, dependencies, gossip.lan, storeIdGuard), (shared) => shared.close())
  // Gossip may have found more servers while etcd waited for its quorum.
  if (ownStore === undefined) await rejectOldServers(gossip.lan, datacenter)
  const firstIndex = clockBasedIndex(clock.wallMs())
  const opening = State.open({ engine: store.engine, clock, log: log.named('state'), metrics, datacenter, firstIndex })
  const state = started.add(await opening, (tables) => tables.close())
  if (ownStore !== undefined && state.read((tx) => tx.dataSet()).value === undefined) await untilLookedUp()
  const own = await getOrCreateDataSet(state, storeIdGuard, options, dependencies)
  const defaultPolicy = config.acl.enabled && config.acl.defaultPolicy !== 'deny' ? 'allow' : 'deny'
  const site = { primaryDatacenter: config.primaryDatacenter, defaultPolicy, wallMs: clock.wallMs() } as const
  await loadPendingSnapshot({ datacenter, site, dataDir: options.dataDir, engine: store.engine, state, log })
  started.add(storeIdGuard, (watch) => watch.stop()).monitor(own)
  return { store, state, mustStop: storeIdGuard.signal }
}

async function waitForJoin(
  joined: Promise<void>,
  timeoutMs: number,
  { clock, signal }: ServerCoreDependencies,
): Promise<void> {
  const done = new AbortController()
  await Promise.race([joined, sleep(clock, timeoutMs, AbortSignal.any([signal, done.signal]))])
  done.abort()
}

/**
 * Opens the managed etcd store, once the servers have discovered each other.
 *
 * @throws OTHER_DATA if another server uses a separate store; the errors of `openManagedStore()`
 */
async function openSharedStore(
  options: ServerCoreOptions,
  dependencies: ServerCoreDependencies,
  lan: GossipPool,
  storeIdGuard: StoreMismatchGuard,
): Promise<StoreHandle> {
  const isNew = readEtcdMemberState(options.dataDir) === 'none'
  // If this server is migrating its existing data into etcd, any other server that has data is a conflict, even if the
  // other server's data is already in etcd.
  const joins = options.moveFrom === undefined
  const conflict = isNew ? await storeIdGuard.findConflict({ joins }) : undefined
  if (conflict) throw conflict
  // Repeat the check while waiting for etcd, because a server with a separate store may join the LAN pool later.
  let waiting = isNew && joins
  const look = async () => {
    const found = waiting ? await storeIdGuard.findConflict({ joins }) : undefined
    if (found && waiting) storeIdGuard.end(found)
  }
  const again = dependencies.clock.every(CONFLICT_POLL_MS, () => void look())
  try {
    const signal = AbortSignal.any([dependencies.signal, storeIdGuard.signal])
    return await openManagedStore(options, { ...dependencies, lan, signal })
  } finally {
    waiting = false
    again.cancel()
  }
}

/**
 * Returns the `StoreIdentity` record that identifies the store. Creates the record if it is missing, unless another
 * server of the datacenter already has data.
 * @throws OTHER_DATA, UNPROTECTED_DATACENTER
 */
async function getOrCreateDataSet(
  state: State,
  storeIdGuard: StoreMismatchGuard,
  { config, dataDir, creationRefusal }: ServerCoreOptions,
  { clock, random }: ServerCoreDependencies,
): Promise<StoreIdentity> {
  const known = state.read((tx) => tx.dataSet()).value
  if (known) return known
  // A missing identity record does not mean that the store is empty, because earlier Hanse versions wrote no such
  // record. Check for catalog nodes instead.
  const isEmpty = state.read((tx) => tx.nodes.all()).value.length === 0
  if (isEmpty) {
    const kept = findAbandonedDataPath(config.store, dataDir)
    if (kept !== undefined) throw agentError('DATA_ELSEWHERE', { kept, configured: 'store.etcd.endpoints' })
    const conflict = await storeIdGuard.findConflict({ joins: false })
    // Another server that shares the store may have just created the `StoreIdentity` record.
    await state.consistent()
    const shared = state.read((tx) => tx.dataSet()).value
    if (shared) return shared
    if (conflict) throw conflict
    // A member of a managed etcd has joined servers that may create the datacenter.
    if (creationRefusal && !usesManagedEtcd(config)) throw creationRefusal
  }
  // Give an empty store the current time as its creation time, even if the data directory is older. When two stores
  // conflict, the older store wins. An empty store with an old creation time would therefore shut down the servers that
  // have the datacenter's real data.
  const SinceMs = (isEmpty ? undefined : dataDirCreatedMs(dataDir)) ?? clock.wallMs()
  const begun = StoreIdentity.of({ ID: uuid(random), SinceMs })
  const { value } = await state.write((tx) => {
    const first = tx.dataSet()
    if (first === undefined) tx.putDataSet(begun)
    return first ?? begun
  })
  return value
}

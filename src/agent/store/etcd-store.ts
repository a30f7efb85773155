/**
 * Opens a store in an external etcd or in the managed etcd. This file needs a gRPC client, so `open-store.ts` imports
 * it only for servers that use etcd.
 */
import { type Logger, waitForAbort } from '#base'
import { type EtcdEngine, type EtcdTlsCredentials, openEtcdEngine, type StoreMembership } from '#store'
import { readExternalEtcdIdentity } from '../etcd/certificates.ts'
import { ManagedEtcd } from '../etcd/managed-etcd.ts'
import { migrateToEtcd } from './location.ts'
import type { ManagedStoreDependencies, StoreDependencies, StoreHandle, StoreOptions } from './options.ts'

/** Opens the store in the configured external etcd. @throws STORE_ codes, TLS_FILE_UNREADABLE, X509_ codes of #codec */
export async function openExternalEtcd(options: StoreOptions, dependencies: StoreDependencies): Promise<StoreHandle> {
  const { store } = options.config
  if (store.kind !== 'named-etcd') throw new Error('no external etcd is configured')
  let identity = readExternalEtcdIdentity(store)
  const common = etcdOptions(store.prefix, options, dependencies)
  common.log.info('opening the store in etcd', { endpoints: store.endpoints.join(','), prefix: store.prefix })
  const engine = await unlessAborted(
    dependencies.signal,
    openEtcdEngine({ ...common, ...store, identity: () => identity }),
  )
  const renew = () => {
    const fresh = readExternalEtcdIdentity(store)
    return () => {
      identity = fresh
    }
  }
  return { engine, renew, credentials: () => identity, close: () => engine.close() }
}

/**
 * Starts the managed etcd member and opens the store on it. On failure, nothing is left running.
 *
 * @throws STORE_ and ETCD_ codes; the signal's reason
 */
export async function openManagedEtcd(
  options: StoreOptions,
  dependencies: ManagedStoreDependencies,
): Promise<StoreHandle> {
  const { store } = options.config
  if (store.kind !== 'own-etcd') throw new Error('the store is not a managed etcd')
  const log = dependencies.logSink.logger('agent.server.etcd')
  const { moveFrom } = options
  const { datacenter } = options.config
  const fill =
    moveFrom === undefined
      ? undefined
      : (clientUrl: string, identity: () => EtcdTlsCredentials | undefined) => {
          const open = () =>
            openEtcdEngine({ ...etcdOptions(store.prefix, options, dependencies), endpoints: [clientUrl], identity })
          return migrateToEtcd({ from: moveFrom, datacenter }, open, { ...dependencies, log })
        }
  const etcd = await ManagedEtcd.start({ ...options, store, fill }, { ...dependencies, log })
  try {
    const { identity } = etcd
    const { endpoints } = etcd.members
    const opening = openEtcdEngine({
      ...etcdOptions(store.prefix, options, dependencies),
      endpoints,
      identity,
      isManaged: true,
    })
    const engine = await unlessAborted(dependencies.signal, opening)
    etcd.members.onEndpoints((known) => engine.useEndpoints(known))
    engine.useEndpoints(etcd.members.endpoints)
    const close = async () => {
      await engine.close()
      await etcd.stop()
    }
    const members: StoreMembership = {
      list: async () => (await etcd.members.list()).map(({ name, learner }) => ({ name, voter: !learner })),
      remove: (name) => etcd.members.remove(name),
    }
    return { engine, etcd, members, renew: () => () => {}, close }
  } catch (error) {
    await etcd.stop()
    throw error
  }
}

/**
 * Waits for a storage engine to open, and closes the engine again if the server was stopped in the meantime.
 * @throws the signal's reason
 */
async function unlessAborted(signal: AbortSignal, opening: Promise<EtcdEngine>): Promise<EtcdEngine> {
  const stopped = waitForAbort(signal).then(() => undefined)
  const engine = await Promise.race([opening, stopped])
  if (engine !== undefined) return engine
  void opening.then((late) => late.close()).catch(() => undefined)
  throw signal.reason
}

function etcdOptions(prefix: string, { config, nodeId }: StoreOptions, dependencies: StoreDependencies) {
  const { clock, random, metrics, logSink } = dependencies
  const log: Logger = logSink.logger('agent.server.store')
  return { prefix, datacenter: config.datacenter, writer: nodeId, clock, random, metrics, log }
}

/**
 * Gives the servers of an invited datacenter the keys of the WAN gossip pool. The LAN pool keeps its own key.
 *
 * The keys arrive in the join response, and are stored for servers that are added later. Key rotation happens through
 * gossip, so the leader copies its keyring to the store after each change. A server installs the stored keys only after
 * a join, or if its keyring has none of them. Older keys from a restored snapshot are ignored.
 */
import type { WriteTx } from '#state'
import { putJsonSecret, readJsonSecret, WAN_GOSSIP_KEYS_SECRET_NAME } from '../identity/stored-identity.ts'
import { type FederationJoinContext, readState } from './context.ts'

interface StoredKeys {
  /** The ID of the invitation that the keys came with. */
  readonly joinId: string
  readonly keys: readonly string[]
  /** The number of keyring changes since the datacenter joined. */
  readonly generation: number
}

export function storeWanKeys(tx: WriteTx, joinId: string, keys: readonly string[], generation = 0): void {
  if (keys.length > 0) putJsonSecret<StoredKeys>(tx, WAN_GOSSIP_KEYS_SECRET_NAME, { joinId, keys, generation })
}

/**
 * Syncs the WAN keyring with the store.
 * @param onAdopted - called once this server has installed the stored keys and can join the WAN pool
 */
export function syncWanKeyring(context: FederationJoinContext, onAdopted: () => void): void {
  const { core } = context
  const { wan, state } = core.dependencies
  if (!wan) return
  const storedKeys = () => readState(context, (tx) => readJsonSecret<StoredKeys>(tx, WAN_GOSSIP_KEYS_SECRET_NAME))
  const overlap = (stored: StoredKeys, own: readonly string[]) => own.some((key) => stored.keys.includes(key))
  let seen = storedKeys()?.joinId
  /** The stored keys that this server has last compared with its WAN keyring. */
  let compared = ''
  /** The highest `generation` (keyring change counter) that this server has seen since the join. */
  let latest = -1

  core.addReconciler('server', "adopt the federation's gossip keys", async () => {
    const stored = storedKeys()
    if (!stored || JSON.stringify(stored) === compared) return
    if (stored.joinId !== seen) latest = -1
    const isNew = stored.joinId !== seen || (stored.generation > latest && !overlap(stored, await wan.localKeys()))
    if (isNew) await wan.localKeys(stored.keys)
    if (isNew || compared === '') onAdopted()
    seen = stored.joinId
    latest = Math.max(latest, stored.generation)
    compared = JSON.stringify(stored)
    save()
  })

  const save = core.addReconciler('leader', "store the federation's gossip keys", async () => {
    const stored = storedKeys()
    if (!stored || JSON.stringify(stored) !== compared) return
    const keys = await wan.localKeys()
    if (keys.join() === stored.keys.join()) return
    await state.write((tx) => {
      if (readJsonSecret<StoredKeys>(tx, WAN_GOSSIP_KEYS_SECRET_NAME)?.joinId !== stored.joinId) return
      storeWanKeys(tx, stored.joinId, keys, latest + 1)
    })
  })
  core.addTask('leader', (signal) => {
    const stop = wan.on((event) => event.type === 'keyring' && save())
    signal.addEventListener('abort', stop, { once: true })
  })
}

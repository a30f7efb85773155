/**
 * Gives the servers of an invited datacenter the keys of the WAN gossip pool. The LAN pool keeps its own key.
 *
 * The keys arrive with the join and are kept in the store, where a server that is added later finds them. Keys are
 * rotated through gossip, so the leader copies its keyring to the store, and a server takes the stored keys only after
 * a join or if it has none of them. It does not take the earlier keys that a snapshot restore brings back.
 */
import type { WriteTx } from '#state'
import { jsonSecret, putJsonSecret, WAN_KEYS } from '../identity/stored-identity.ts'
import { type JoinContext, read } from './context.ts'

interface StoredKeys {
  /** The ID of the invitation that the keys came with. */
  readonly joinId: string
  readonly keys: readonly string[]
  /** Counts the changes since the join. */
  readonly generation: number
}

export function storeWanKeys(tx: WriteTx, joinId: string, keys: readonly string[], generation = 0): void {
  if (keys.length > 0) putJsonSecret<StoredKeys>(tx, WAN_KEYS, { joinId, keys, generation })
}

/** @param onAdopted - called when this server has the stored keys, with which it can join the WAN pool */
export function followWanKeys(context: JoinContext, onAdopted: () => void): void {
  const { core } = context
  const { wan, state } = core.dependencies
  if (!wan) return
  const storedKeys = () => read(context, (tx) => jsonSecret<StoredKeys>(tx, WAN_KEYS))
  const overlap = (stored: StoredKeys, own: readonly string[]) => own.some((key) => stored.keys.includes(key))
  let seen = storedKeys()?.joinId
  /** The stored keys that this server has last compared with its own. */
  let compared = ''
  /** The highest generation that this server has seen since the join. */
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
      if (jsonSecret<StoredKeys>(tx, WAN_KEYS)?.joinId !== stored.joinId) return
      storeWanKeys(tx, stored.joinId, keys, latest + 1)
    })
  })
  core.addTask('leader', (signal) => {
    const stop = wan.on((event) => event.type === 'keyring' && save())
    signal.addEventListener('abort', stop, { once: true })
  })
}

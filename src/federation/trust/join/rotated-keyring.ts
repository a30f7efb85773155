/**
 * Keeps the rotated WAN gossip keys of a datacenter that was not invited in its store, and so in its snapshots.
 *
 * A server with a new data directory starts with the key in `encrypt`, which a rotation may have retired. It takes the
 * stored keys only in that case: any other key is one that an operator has chosen, such as a new federation secret's.
 */
import { hash } from 'node:crypto'
import { putJsonSecret, readJsonSecret, WAN_GOSSIP_KEYS_SECRET_NAME } from '../identity/stored-identity.ts'
import { type FederationJoinContext, readState } from './context.ts'

const SECRET_NAME = 'rotated-gossip-keys'
const MAX_RETIRED = 256

interface RotatedKeys {
  readonly keys: readonly string[]
  /** The hashes of the retired keys, oldest first. */
  readonly retired: readonly string[]
}

const hashOf = (key: string) => hash('sha256', key, 'base64')

/** Syncs the WAN keyring with the store. wan-keyring.ts does so for an invited datacenter. */
export function syncRotatedKeyring(context: FederationJoinContext, onAdopted: () => void): void {
  const { core } = context
  const { wan, state } = core.dependencies
  if (!wan) return
  const isInvited = () => readState(context, (tx) => tx.trustSecrets.get(WAN_GOSSIP_KEYS_SECRET_NAME)) !== undefined
  const storedKeys = () => readState(context, (tx) => readJsonSecret<RotatedKeys>(tx, SECRET_NAME)) ?? null
  /** A leader retires only keys that it has held itself, so a wrongly configured one cannot spread its key. */
  const held = new Set<string>()
  const ownKeys = async () => {
    const keys = await wan.localKeys()
    for (const key of keys) if (held.size < MAX_RETIRED) held.add(hashOf(key))
    return keys
  }
  let compared = ''

  core.addReconciler('server', 'adopt the rotated gossip keys', async () => {
    const stored = storedKeys()
    if (isInvited() || JSON.stringify(stored) === compared) return
    const own = await ownKeys()
    if (stored && own.some((key) => stored.retired.includes(hashOf(key)))) {
      await wan.localKeys(stored.keys)
      onAdopted()
    }
    compared = JSON.stringify(stored)
    save()
  })

  const save = core.addReconciler('leader', 'store the rotated gossip keys', async () => {
    const stored = storedKeys()
    const before = JSON.stringify(stored)
    if (isInvited() || before !== compared) return
    const keys = await ownKeys()
    const current = keys.map(hashOf)
    const retired = [...new Set([...(stored?.retired ?? []), ...held])].filter((each) => !current.includes(each))
    // The oldest key is the one that `encrypt` most likely still has.
    retired.splice(1, retired.length - MAX_RETIRED)
    if (keys.length === 0 || (stored ? keys.join() === stored.keys.join() : retired.length === 0)) return
    await state.write((tx) => {
      if (JSON.stringify(readJsonSecret(tx, SECRET_NAME) ?? null) === before)
        putJsonSecret<RotatedKeys>(tx, SECRET_NAME, { keys, retired })
    })
  })
  core.addTask('leader', (signal) => {
    const stop = wan.on((event) => event.type === 'keyring' && save())
    signal.addEventListener('abort', stop, { once: true })
  })
}

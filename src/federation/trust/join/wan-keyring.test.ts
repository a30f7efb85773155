/**
 * Tests which stored gossip keys a server installs, against a real store.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, silentLogger, systemClock } from '#base'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { readJsonSecret, WAN_GOSSIP_KEYS_SECRET_NAME } from '../identity/stored-identity.ts'
import type { FederationJoinContext } from './context.ts'
import { syncRotatedKeyring } from './rotated-keyring.ts'
import { storeWanKeys, syncWanKeyring } from './wan-keyring.ts'

test('a server takes the keys of a join or of a missed rotation, but not those of a restored snapshot', async (t) => {
  const engine = await openMemoryStore()
  const dependencies = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const state = await State.open({ engine, ...dependencies, datacenter: 'dc2', indexFloor: 0 })
  t.after(() => state.close().then(() => engine.close()))
  let keyring: readonly string[] = ['own']
  const localKeys = async (replacement = keyring) => {
    keyring = replacement
    return keyring
  }
  const reconcilers: (() => Promise<void>)[] = []
  const addReconciler = (_place: string, _action: string, work: () => Promise<void>) => {
    reconcilers.push(work)
    return () => {}
  }
  const core = { dependencies: { state, wan: { localKeys } }, addReconciler, addTask() {} }
  syncWanKeyring({ core } as unknown as FederationJoinContext, () => {})
  const keysAfter = async (joinId: string, key: string, generation: number) => {
    await state.write((tx) => storeWanKeys(tx, joinId, [key], generation))
    for (const work of reconcilers) await work()
    return [
      ...keyring,
      ...(state.read((tx) => readJsonSecret<{ keys: string[] }>(tx, WAN_GOSSIP_KEYS_SECRET_NAME)).value?.keys ?? []),
    ]
  }
  assert.deepEqual(await keysAfter('first', 'joined', 0), ['joined', 'joined'])
  assert.deepEqual(await keysAfter('first', 'rotated', 3), ['rotated', 'rotated'])
  assert.deepEqual(await keysAfter('first', 'joined', 0), ['rotated', 'rotated'])
  assert.deepEqual(await keysAfter('second', 'again', 0), ['again', 'again'])
  assert.deepEqual(await keysAfter('second', 'later', 1), ['later', 'later'])
})

test('without an invitation, a new server replaces a retired key, but not one that an operator chose', async (t) => {
  const engine = await openMemoryStore()
  const dependencies = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const state = await State.open({ engine, ...dependencies, datacenter: 'dc1' })
  t.after(() => state.close().then(() => engine.close()))
  /** Runs a new leader whose keyring goes through these keys, and returns its keyring at the end. */
  const leaderWith = async (...keys: string[]) => {
    let keyring: readonly string[] = []
    const localKeys = async (replacement = keyring) => (keyring = replacement)
    const reconcilers: (() => Promise<void>)[] = []
    const addReconciler = (_place: string, _action: string, work: () => Promise<void>) => {
      reconcilers.push(work)
      return () => {}
    }
    const core = { dependencies: { state, wan: { localKeys } }, addReconciler, addTask() {} }
    syncRotatedKeyring({ core } as unknown as FederationJoinContext, () => {})
    for (const key of keys) {
      keyring = key.split(' ')
      for (const work of reconcilers) await work()
    }
    return keyring
  }
  await leaderWith('configured', 'rotated', 'current')
  assert.deepEqual(await leaderWith('configured'), ['current'])
  assert.deepEqual(await leaderWith('current rotated'), ['current'])
  assert.deepEqual(await leaderWith('chosen'), ['chosen'])
  assert.deepEqual(await leaderWith('current'), ['current'])
})

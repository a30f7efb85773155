/**
 * The steps of a history. While a fault lasts, Hanse may reject a command, and the history then continues without it.
 */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { errorMessageOf, MINUTE_MS, uuid } from '#base'
import { pass, skipInterval, within } from './fast-time.ts'
import { assertOutageIsReported, leafOf } from './invariants.ts'
import type { Machine } from './machine.ts'
import { isIsolated, isolate, reconnect } from './network.ts'
import { decideAboutOwnData, repair } from './repair.ts'
import { exportSecret, preparePromotion, startStandalone, startWorkloads } from './setup.ts'
import { BACKUP_INTERVAL_MS, type Backup, succeeds, type World } from './world.ts'

/** The operator's pause between two steps. It is too short for Hanse to finish everything that a step has started. */
const PAUSE_MS = 5_000

type Step = (world: World, ...args: string[]) => Promise<unknown>

/** Ends a step that is not possible now. */
class Rejected extends Error {}

/** Runs a command that a fault may excuse from working. */
async function request(world: World, machine: Machine, token: string, ...words: readonly string[]): Promise<string> {
  const run = () => world.run(machine, token, words)
  if (!world.isDisturbed) return within(MINUTE_MS, run)
  return run().catch((error) => Promise.reject(new Rejected(errorMessageOf(error))))
}

function runningMachine(world: World, name: string): Machine {
  const machine = world.machines.get(name)
  if (!machine?.isRunning) throw new Rejected(`${name} is not running`)
  return machine
}

async function inPrimary(world: World, ...words: readonly string[]): Promise<string> {
  const primary = runningMachine(world, world.primary)
  return request(world, primary, await world.globalToken(primary), 'federation', ...words)
}

function requireSecondary(world: World, name: string): void {
  if (!world.members.has(name) || name === world.primary) throw new Rejected(`${name} is not a secondary`)
}

async function joinFederation(world: World, name: string, how = ''): Promise<void> {
  if (world.members.has(name)) throw new Rejected(`${name} is a member`)
  if (isIsolated(world.machine(world.primary).host)) throw new Rejected('the primary is partitioned')
  const words =
    how === 'secret'
      ? ['import', await exportSecret(world, name), '-dc', name]
      : ['join', '-invitation-file', world.newFile('invitation', await inPrimary(world, 'invite', '-dc', name))]
  if (how === 'in-use') {
    await startStandalone(world, world.newMachine(name), uuid())
    await within(MINUTE_MS, async () => assert.ok(await world.machine(name).calls(name), `${name} has no calls`))
  }
  if (world.machines.has(name)) {
    const machine = runningMachine(world, name)
    await request(world, machine, await world.ownToken(machine), 'federation', ...words)
  } else {
    const machine = world.newMachine(name)
    await machine.hanse('', 'federation', ...words, '-config-dir', machine.configDir)
    world.configureServer(machine)
    await machine.startServer()
    await startWorkloads(world, machine)
  }
  if (how === 'in-use') await decideAboutOwnData(world, name)
  world.members.add(name)
  world.removals.delete(name)
  if (!world.backups.has(name)) await backUp(world, name)
}

async function rotate(world: World, target: string, how = ''): Promise<void> {
  const file = world.newFile('management.token')
  const flags = how === 'compromised' ? ['-compromised', '-new-token-file', file] : []
  await inPrimary(world, 'rotate', '-auto-approve', ...flags, target).finally(() => world.keepToken(file))
  if (how === 'compromised') await preparePromotion(world)
}

async function remove(world: World, verb: string, name: string): Promise<void> {
  requireSecondary(world, name)
  await inPrimary(world, verb, '-auto-approve', name)
  world.members.delete(name)
  world.removals.set(name, { verb, witnesses: new Set([world.primary]) })
  await succeeds(leafOf(world, world.machine(name)).then((leaf) => world.leafs.set(name, leaf)))
}

async function promote(world: World, name: string): Promise<void> {
  requireSecondary(world, name)
  const [primary, candidate] = [world.machine(world.primary), runningMachine(world, name)]
  if (primary.isRunning && !isIsolated(primary.host)) await inPrimary(world, 'promote', '-auto-approve', name)
  else {
    const file = world.newFile('management.token')
    const flags = ['-auto-approve', '-primary-lost', '-key-file', 'PROMOTION_KEY_FILE', '-new-token-file', file]
    await request(world, candidate, '', 'federation', 'promote', ...flags, name)
    world.keepToken(file)
  }
  world.primary = name
}

/** Makes a scheduled backup due, and keeps a copy of it. */
async function backUp(world: World, name: string): Promise<void> {
  const machine = runningMachine(world, name)
  const directory = world.path(`backups-${name}`)
  const list = () => (existsSync(directory) ? readdirSync(directory) : []).filter((file) => file.endsWith('.snap.age'))
  const mark = async (body: string) => machine.api(await world.adminToken(machine), 'PUT', '/v1/kv/marker', { body })
  const backup = { file: world.newFile(`${name}.snap.age`), marker: uuid() }
  await within(MINUTE_MS, () => mark(backup.marker))
  // A backup that is being written lacks the marker.
  await pass(1_000)
  for (const file of list()) rmSync(join(directory, file))
  await within(2 * MINUTE_MS, async () => {
    skipInterval(machine.host, BACKUP_INTERVAL_MS)
    const fresh = list()[0] ?? assert.fail(`${name} writes no backup`)
    copyFileSync(join(directory, fresh), backup.file)
  })
  await within(MINUTE_MS, () => mark('after the backup'))
  world.backups.set(name, [...(world.backups.get(name) ?? []), backup])
}

function backupOf(world: World, name: string, index: string): Backup {
  const backup = world.backups
    .get(name)
    ?.slice(0, Number(index) + 1)
    .at(-1)
  if (!backup) throw new Rejected(`${name} has no backup`)
  return backup
}

function assertRestored(world: World, machine: Machine, { marker }: Backup): Promise<void> {
  return within(MINUTE_MS, async () => {
    const found = await machine.hanse(await world.adminToken(machine), 'kv', 'get', 'marker')
    assert.ok(found.trim() === marker, `${machine.name} lacks the data of its backup`)
  })
}

/** Records that a datacenter is about to lose what it knows about trust. */
async function forgetTrust(world: World, name: string): Promise<void> {
  world.isDisturbed = true
  if (world.removals.size === 0) return
  for (const machine of world.runningMembers) {
    const listed = (...statuses: string[]) => world.listed(machine, ...statuses).catch((): string[] => [])
    const active = await listed('active')
    for (const removed of await listed('evicted', 'left'))
      if (!active.includes(removed)) world.removals.get(removed)?.witnesses.add(machine.name)
  }
  for (const { witnesses } of world.removals.values()) witnesses.delete(name)
}

async function restore(world: World, name: string, index: string, how = ''): Promise<void> {
  const [machine, backup] = [runningMachine(world, name), backupOf(world, name, index)]
  const file = world.newFile(`${name}.snap`)
  await machine.hanse('', 'snapshot', 'decrypt', world.path('backup.key'), backup.file, file)
  if (how === 'full') await forgetTrust(world, name)
  await request(
    world,
    machine,
    await world.adminToken(machine),
    'snapshot',
    'restore',
    ...(how === 'full' ? ['-rollback-trust'] : []),
    file,
  )
  await assertRestored(world, machine, backup)
}

async function lose(world: World, name: string): Promise<void> {
  const machine = runningMachine(world, name)
  backupOf(world, name, '0')
  await forgetTrust(world, name)
  // As in a crash, the other datacenters must hear nothing of the shutdown.
  const wasIsolated = isIsolated(machine.host)
  isolate(machine.host)
  await machine.stop()
  if (!wasIsolated) reconnect(machine.host)
  rmSync(world.path(name), { recursive: true })
  await world.options.etcd?.erase(name)
}

async function rebuild(world: World, name: string, index: string, how = ''): Promise<void> {
  const [backup, lost] = [backupOf(world, name, index), world.machine(name)]
  if (lost.isRunning) throw new Rejected(`${name} is not lost`)
  await assertOutageIsReported(world, name)
  const machine = world.newMachine(name, how === 'moved' ? undefined : lost.host)
  if (isIsolated(lost.host)) isolate(machine.host)
  world.configureServer(machine)
  await machine.hanse(
    '',
    'snapshot',
    'rebuild',
    '-config-dir',
    machine.configDir,
    world.path('backup.key'),
    backup.file,
  )
  await machine.startServer()
  await assertRestored(world, machine, backup)
  await startWorkloads(world, machine)
}

const STEPS: Readonly<Record<string, Step>> = {
  join: joinFederation,
  rotate,
  evict: (world, name) => remove(world, 'evict', name),
  leave: (world, name) => remove(world, 'leave', name),
  promote,
  backup: backUp,
  restore,
  lose,
  rebuild,
  async partition(world, name) {
    isolate(runningMachine(world, name).host)
    world.isDisturbed = true
  },
  async reconnect(world, name) {
    const host = world.machines.get(name)?.host
    if (!host || !isIsolated(host)) throw new Rejected(`${name} is not partitioned`)
    await assertOutageIsReported(world, name)
    reconnect(host)
  },
  repair,
}

/** Runs one word of a history. @throws if an invariant is broken */
export async function runStep(world: World, word: string): Promise<void> {
  const [verb = '', ...args] = word.split(':')
  const step = STEPS[verb] ?? assert.fail(`unknown step "${word}"`)
  world.note(word)
  try {
    await step(world, ...args)
  } catch (error) {
    if (!(error instanceof Rejected)) throw error
    world.note(`  not done: ${error.message}`)
  }
  await pass(PAUSE_MS)
}

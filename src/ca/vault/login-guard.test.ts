/**
 * Tests that the servers of a primary do not lock their AppRole, which takes five failed logins by default.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ManualClock, Metrics, MINUTE_MS, silentLogger, systemClock, systemRandom, type Timer } from '#base'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { eventually } from '../../../test/support/eventually.ts'
import { startMockVault } from '../../../test/support/mock-vault.ts'
import { CADriver } from '../driver.ts'
import type { VaultSettings } from './settings.ts'

test('five servers send a stale secret ID once in 20 minutes, and a corrected one at once', async (t) => {
  const vault = await startMockVault(t)
  const folder = mkdtempSync(join(tmpdir(), 'hanse-approle-'))
  const file = join(folder, 'secret-id')
  writeFileSync(file, 'stale')
  const engine = await openMemoryStore()
  const shared = { log: silentLogger, metrics: new Metrics(), random: systemRandom }
  const state = await State.open({ engine, ...shared, clock: systemClock, datacenter: 'dc1' })
  const clock = new ManualClock(0, Date.now())
  const timers = new Set<unknown>()
  const after = clock.after.bind(clock)
  clock.after = (delayMs, task) => {
    const timer: Timer = after(delayMs, () => timers.delete(timer) && task())
    timers.add(timer)
    return { cancel: () => void timers.delete(timer) }
  }
  const params = { role_id: 'the-role-id' }
  let auth: VaultSettings['auth'] = { mountPath: 'approle', params, paramFiles: { secret_id: file } }
  const start = async () => {
    const settings = () => ({ ...vault.settings, auth })
    const rest = { identifiesCallers: () => true, requireTrustRecord: () => undefined }
    const place = { datacenter: 'dc1', domain: 'consul' }
    const driver = new CADriver(place, { ...shared, state, clock, vault: { settings, ...rest } })
    await driver.start()
    return driver
  }
  const servers = await Promise.all(Array.from({ length: 5 }, start))
  t.after(async () => {
    for (const server of servers) server.stop()
    await state.close()
    await engine.close()
    rmSync(folder, { recursive: true })
  })
  /** A server has one timer, unless its request is in flight. */
  const advance = async (ms: number) => {
    await eventually('all servers wait', () => assert.equal(timers.size, servers.length), { pollMs: 1 })
    clock.advance(ms)
  }
  const allReport = async (problem: RegExp) => {
    const reasons = () => servers.map((server) => server.vaultProblem()?.reason ?? '')
    for (let seconds = 0; !reasons().every((each) => problem.test(each)); seconds++) {
      assert.ok(seconds < 30, reasons().join('\n'))
      await advance(1_000)
    }
  }
  const runFor = async (minutes: number) => {
    for (let minute = 0; minute < minutes; minute++) await advance(MINUTE_MS)
    await advance(0)
  }
  const rejected = /rejects the login .*invalid role or secret ID.*only after 20 minutes/

  await allReport(rejected)
  await runFor(10)
  servers.pop()?.stop()
  servers.push(await start())
  await allReport(rejected)
  assert.deepEqual(vault.logins, ['stale'])
  await runFor(20)
  assert.deepEqual(vault.logins, ['stale', 'stale'])

  writeFileSync(file, vault.secretId)
  // Other failures say nothing about the credential, so they cause no pause.
  for (const [status, error] of [
    [500, 'failed to read from storage: invalid connection'],
    [400, 'source address unauthorized by CIDR restrictions on the role'],
  ] as const) {
    vault.loginFailure = { status, error }
    await allReport(new RegExp(`${error}\\)$`))
  }
  vault.loginFailure = undefined
  await runFor(1)
  await allReport(/^$/)
  for (const secret_id of ['mistyped', vault.secretId]) {
    auth = { mountPath: 'approle', params: { ...params, secret_id } }
    for (const server of servers) server.reconcile()
    await eventually('a server logs in', () => assert.equal(vault.logins.at(-1), secret_id))
    await allReport(secret_id === 'mistyped' ? rejected : /^$/)
  }
  const failures = vault.logins.filter((each) => each !== vault.secretId)
  assert.deepEqual(failures, ['stale', 'stale', 'mistyped'])
})

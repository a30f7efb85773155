/**
 * Tests that failures cannot make the CA's driver flood Vault, which stores every certificate that it signs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { createCertificateRequest } from '#codec'
import { State } from '#state'
import { openMemoryStore, storeError } from '#store'
import { eventually } from '../../test/support/eventually.ts'
import { startMockVault } from '../../test/support/mock-vault.ts'
import { CADriver } from './driver.ts'
import { makeKey } from './testing/fixture.ts'
import { VaultDriver } from './vault-driver.ts'

test('after a failed write of its intermediate, the primary waits before it asks Vault again', async (t) => {
  const vault = await startMockVault(t)
  const engine = await openMemoryStore()
  const shared = { log: silentLogger, metrics: new Metrics(), random: systemRandom }
  const state = await State.open({ engine, ...shared, clock: systemClock, datacenter: 'dc1' })
  const clock = new ManualClock(0, Date.now())
  const failures: string[] = []
  const driver = new CADriver(
    { datacenter: 'dc1', domain: 'consul' },
    {
      ...shared,
      state,
      clock,
      log: { ...silentLogger, error: (message) => void failures.push(message) },
      vault: {
        settings: () => vault.settings,
        identifiesCallers: () => true,
        requireTrustRecord: () => undefined,
      },
    },
  )
  t.after(async () => {
    driver.stop()
    await state.close()
    await engine.close()
  })
  const full = t.mock.method(engine, 'commit', () => Promise.reject(storeError('STORE_FULL', { path: '', reason: '' })))
  await driver.lead()
  await eventually('the write fails', () => assert.ok(failures.length > 0))
  // A request runs after whatever the failure has queued.
  await assert.rejects(driver.sign(''), { code: 'CA_NOT_READY' })
  assert.deepEqual([vault.signed.length, driver.ca.kind === 'primary' && driver.ca.making], [1, undefined])
  full.mock.restore()
  // Proxies keep asking for certificates, which must not postpone the retry.
  clock.advance(200_000)
  await assert.rejects(driver.sign(''), { code: 'CA_NOT_READY' })
  await assert.rejects(driver.sign(''), { code: 'CA_NOT_READY' })
  clock.advance(100_000)
  await eventually('the root is active', () => assert.ok(driver.ca.authority))
})

test('after a failed signature, a member waits before Vault signs for it again', async (t) => {
  const vault = await startMockVault(t)
  const clock = new ManualClock(0, Date.now())
  const driver = new VaultDriver({ clock, log: silentLogger }, () => undefined)
  driver.use(vault.settings)
  t.after(() => driver.use(undefined))
  await eventually('Vault responds', () => assert.ok(driver.content?.certPem))
  const uri = 'spiffe://mesh.consul'
  const csr = createCertificateRequest({ key: makeKey({ type: 'ec', bits: 256 }), uris: [uri], authority: true })
  const ask = async (datacenter: string) => {
    const request = { csr, commonName: datacenter, uri, ttlMs: 3_600_000, rootPem: driver.content?.certPem ?? '' }
    const call = { requestId: 1, csr, caller: { datacenter, acceptsName: true } }
    return 'certPem' in (await driver.sign({ kind: 'ask-vault', request, purpose: { call, memberId: undefined } }))
  }
  vault.rename = 'other'
  assert.equal(await ask('dc2'), false)
  vault.rename = ''
  assert.deepEqual([await ask('DC2'), await ask('dc3'), vault.signed], [false, true, ['dc2', 'dc3']])
  clock.advance(5_000)
  assert.equal(await ask('dc2'), true)
})

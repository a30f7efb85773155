/**
 * Tests which source determines the primary datacenter across restarts: a promotion, an invitation or the
 * `primary_datacenter` setting.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { silentLogger } from '#base'
import { FederationTrust, PromotionProof } from '#codec'
import { storePrimaryLocation } from '#federation'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { EffectivePrimaryDatacenter } from './effective-primary.ts'

test('the latest of an invitation, a promotion and an edit of the configuration decides', async (context) => {
  const all = await federation(['own'])
  const directory = mkdtempSync(join(tmpdir(), 'hanse-primary-'))
  context.after(() => all.close())
  context.after(() => rmSync(directory, { recursive: true }))
  const { state } = all.of('own')
  let running: EffectivePrimaryDatacenter | undefined
  const restart = async (setting: string) => {
    running?.stop()
    const config = {
      primaryDatacenter: setting || 'own',
      namesPrimary: setting !== '',
      primaryGateways: ['configured'],
    }
    running = new EffectivePrimaryDatacenter(directory, () => config, silentLogger)
    await running.watchStore(state)
  }
  const promote = (Primary: string, Epoch: number) =>
    state.write((tx) => tx.putFederationTrust(FederationTrust.of({ Primary, Epoch, Promotion: PromotionProof.of() })))
  const is = (...expected: string[]) =>
    assert.deepEqual([running?.primaryDatacenter, ...(running?.gateways ?? [])], expected)

  await restart('dc0')
  is('dc0', 'configured')
  await state.write((tx) => storePrimaryLocation(tx, { Datacenter: 'dc1', Gateways: ['invited'] }))
  is('dc1', 'invited')
  await promote('dc2', 1)
  is('dc2')
  await restart('dc0')
  is('dc2')
  await restart('')
  is('dc2')
  await restart('dc3')
  is('dc3', 'configured')
  await restart('dc3')
  is('dc3', 'configured')
  await promote('dc4', 2)
  is('dc4')
})

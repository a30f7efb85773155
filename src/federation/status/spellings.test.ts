/**
 * Stored settings with an ambiguous spelling are reported until they are corrected.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeEntryValue } from '#mesh'
import { federation } from '../../endpoints/testing/fixture.ts'
import { findAmbiguousSettingProblems } from './spellings.ts'

test('a stored extension that selects a gateway with proxy_type is reported', async (t) => {
  const all = await federation(['dc1'])
  t.after(() => all.close())
  const { state } = all.of('dc1')
  const reportedFor = async (key: string) => {
    const EnvoyExtensions = [{ Name: 'builtin/lua', Arguments: { [key]: 'api-gateway' } }]
    await state.write((tx) =>
      tx.putConfigEntry(decodeEntryValue({ Kind: 'service-defaults', Name: 'edge', EnvoyExtensions })),
    )
    return findAmbiguousSettingProblems(state)
      .map(({ Message }) => Message)
      .join()
  }
  assert.match(
    await reportedFor('proxy_type'),
    /^service-defaults "edge": EnvoyExtensions\[0\].Arguments: "proxy_type"/,
  )
  assert.equal(await reportedFor('ProxyType'), '')
})

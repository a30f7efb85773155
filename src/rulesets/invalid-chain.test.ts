/**
 * Replicated config entries can make the discovery chain of an upstream invalid.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { entryFromValue, storedEntry } from '#mesh'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/datacenters-fixture.ts'
import { asking, registerSidecar, rulesetsOf } from './rulesets-fixture.ts'

const WEB = 'web-sidecar-proxy'

test('an upstream whose chain becomes invalid keeps the last one, and intentions still arrive', async (context) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = rulesetsOf(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await registerSidecar(dc1, 'web', { upstreams: ['api'] })
  await dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  const told = async (...entries: readonly Record<string, unknown>[]) => {
    await dc1.state.write((tx) => {
      for (const entry of entries) tx.putConfigEntry(storedEntry(entryFromValue(entry)))
    })
    const { ruleset } = await proxies.get({ id: WEB }, asking())
    assert.ok(ruleset.Kind === 'connect-proxy')
    return [ruleset.Clusters.map(({ Name }) => Name.split('.')[0]), ruleset.Public.Rules.map(({ Action }) => Action)]
  }
  const redirect = (Name: string, Service: string) => ({ Kind: 'service-resolver', Name, Redirect: { Service } })
  assert.deepEqual(await told(redirect('api', 'next')), [['next'], []])
  const deny = { Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'guest', Action: 'deny' }] }
  assert.deepEqual(await told(redirect('next', 'api'), deny), [['next'], ['deny']])
  assert.deepEqual(await told(redirect('next', 'last')), [['last'], ['deny']])
})

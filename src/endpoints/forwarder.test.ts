/**
 * Token resolution against the primary: when a stale read is trusted, and when a consistent read is required.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics } from '#base'
import { ACLToken, ACLTokenGetRequest, ACLTokenResponse, decode, encode } from '#codec'
import { netError } from '#net'
import { RpcForwarder } from './forwarder.ts'
import type { RpcRouter } from './operation-dependencies.ts'
import { DEFAULT_QUERY_TIMEOUTS } from './timeouts.ts'

const nowhere = () => assert.fail('unexpected call')
const ROUTER = {
  datacenter: 'dc2',
  primaryDatacenter: 'dc1',
  aliveServers: () => [],
  datacenters: () => [],
  datacenterMaps: () => [],
  open: nowhere,
}

/** A fake primary with one response per consistency mode; `undefined` means "ACL not found". */
function asking(answers: {
  readonly stale?: Partial<ACLTokenResponse>
  readonly consistent?: Partial<ACLTokenResponse>
}) {
  const asked: string[] = []
  const router: RpcRouter = {
    ...ROUTER,
    async forward({ method, body }) {
      const { AllowStale, RequireConsistent } = decode(ACLTokenGetRequest, body)
      assert.notEqual(AllowStale, RequireConsistent)
      const how = AllowStale ? 'stale' : 'consistent'
      asked.push(how)
      const answer = answers[how]
      if (!answer) throw netError('RPC_REMOTE', { text: 'ACL not found', method, target: 'dc1' })
      return encode(ACLTokenResponse, ACLTokenResponse.of({ Token: ACLToken.of(), KnownLeader: true, ...answer }))
    },
  }
  const forwarder = new RpcForwarder(router, DEFAULT_QUERY_TIMEOUTS, new Metrics())
  return { asked, ask: (wasGood: boolean) => forwarder.fetchToken('secret', 'dc1', wasGood) }
}

test('fetchToken() uses a consistent read for a token that was not known before', async () => {
  const { asked, ask } = asking({ stale: {}, consistent: {} })
  await ask(false)
  assert.deepEqual(asked, ['consistent'])
})

test('fetchToken() trusts a stale read for a previously valid token, if that server is up to date', async () => {
  const current = asking({ stale: { LastContact: 1e9 } })
  await current.ask(true)
  assert.deepEqual(current.asked, ['stale'])
  for (const stale of [{ LastContact: 60e9 }, { KnownLeader: false }]) {
    const { ask } = asking({ stale, consistent: {} })
    await assert.rejects(ask(true), { code: 'NO_CLUSTER_LEADER' })
  }
})

test('fetchToken() confirms with a consistent read that a token no longer exists', async () => {
  const behind = asking({ consistent: {} })
  await behind.ask(true)
  assert.deepEqual(behind.asked, ['stale', 'consistent'])
  await assert.rejects(asking({}).ask(true), { code: 'REMOTE_REFUSED' })
})

test('isReachable() does not take a busy link for an outage, which would apply the ACL down policy', async () => {
  for (const isBusy of [true, false]) {
    const forward: RpcRouter['forward'] = ({ method, timeoutMs }) =>
      Promise.reject(netError('RPC_TIMEOUT', { method, target: 's1.dc1', timeoutMs, isBusy }))
    const forwarder = new RpcForwarder({ ...ROUTER, forward }, DEFAULT_QUERY_TIMEOUTS, new Metrics())
    assert.equal(await forwarder.isReachable('dc1'), isBusy)
  }
})

/**
 * Tests the feature tags against those that released servers send.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Member } from '#gossip'
import { supports } from './peer-features.ts'
import { buildServerGossipTags, serversWithout } from './servers.ts'

const OPTIONS = {
  datacenter: 'dc1',
  nodeId: 'id',
  rpcPort: 8300,
  bootstrap: false,
  useTls: true,
  acls: false,
  grpcPort: -1,
  grpcTlsPort: -1,
}

test('a server advertises every feature, and ft_da only with the settings for it', () => {
  const advertised = (authenticatesDatacenters: boolean) =>
    Object.entries(buildServerGossipTags({ ...OPTIONS, authenticatesDatacenters }))
      .flatMap(([tag, value]) => (tag.startsWith('ft_') ? `${tag}=${value}` : []))
      .join()
  const always = 'ft_fs=1,ft_si=1,ft_cd=1,ft_nw=1,ft_tr=1,ft_ir=1,ft_sr=1,ft_tn=1,ft_le=1,ft_ps=1,ft_bl=1,ft_ip=1'
  assert.equal(advertised(false), always)
  assert.equal(advertised(true), `${always},ft_da=1`)
})

test("supports() requires the value 1 in the feature's own tag", () => {
  assert.ok(supports({ tags: { ft_bl: '1' } }, 'hanseExtensions'))
  assert.ok(!supports({ tags: { ft_bl: '0' } }, 'hanseExtensions'))
  assert.ok(!supports({ tags: { ft_sr: '1' } }, 'hanseExtensions'))
})

test('serversWithout() lists a server of both pools once, and a failed one, but none that has left', () => {
  const current = buildServerGossipTags(OPTIONS)
  const { ft_bl: _, ...earlier } = current
  const member = (name: string, status: Member['status'], tags: Member['tags']): Member => ({
    name,
    status,
    tags,
    address: '192.0.2.1',
    port: 8301,
    protocolMin: 1,
    protocolMax: 5,
    protocolCur: 2,
    delegateMin: 2,
    delegateMax: 5,
    delegateCur: 4,
  })
  const members = [
    member('new', 'alive', current),
    member('old', 'alive', earlier),
    member('old.dc1', 'alive', earlier),
    member('down', 'failed', earlier),
    member('gone', 'left', earlier),
    member('client', 'alive', { role: 'node' }),
  ]
  assert.deepEqual(
    serversWithout(members, 'hanseExtensions').map(({ node }) => node),
    ['old', 'down'],
  )
  assert.deepEqual(serversWithout(members, 'federationStates'), [])
})

/**
 * Tests how `hanse k8s peer` moves the token, against two real meshes and their controllers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { readPeering } from '#kubernetes'
import { resourcePath, secretPath, startPeeringClusters } from '../../kubernetes/testing/peering-fixture.ts'
import { ClusterTools } from '../cluster/cluster-tools.ts'
import { type ConnectedSide, establishPeering } from './peer.ts'

test('two clusters are peered once, and no argument or output has the token', { timeout: 120_000 }, async (context) => {
  const [home, partner] = await startPeeringClusters(context)
  const { signal } = context
  const visible: string[] = []
  const print = (line: string) => void visible.push(line)
  const pathOf = (kind = '', name = '') =>
    kind.startsWith('secret') ? secretPath(name) : resourcePath(kind.split('.')[0] ?? '', name)
  function sideOf(cluster: typeof home, role: ConnectedSide['role'], peer: string): ConnectedSide {
    const tools = new ClusterTools({ context: role, namespace: 'consul', signal })
    tools.kubectl = async (args, { input = '' } = {}) => {
      print(args.join(' '))
      if (args[0] === 'get') return JSON.stringify(cluster.read(pathOf(args[1], args[2]))) ?? ''
      const { kind, metadata, ...rest } = JSON.parse(String(input))
      const object = { ...rest, metadata: { ...metadata, namespace: 'consul' } }
      const path = pathOf(`${kind.toLowerCase()}s`, metadata.name)
      if (kind === 'Secret') cluster.kube.put(path, object)
      else cluster.update(path, object)
      await cluster.reconcile()
      return ''
    }
    return { tools, role, peer, connection: cluster }
  }
  const dependencies = { clock: systemClock, random: systemRandom, signal, print }
  const peer = (acceptor: ConnectedSide, dialer: ConnectedSide) => establishPeering(acceptor, dialer, dependencies)

  await peer(sideOf(home, 'acceptor', 'partner'), sideOf(partner, 'dialer', 'home'))
  assert.equal((await readPeering(home.client, 'partner'))?.State, 'ACTIVE')
  const token = home.secret('peering-token-partner') ?? assert.fail()
  for (const form of [token, btoa(token)]) assert.ok(!visible.join().includes(form))

  await peer(sideOf(home, 'acceptor', 'partner'), sideOf(partner, 'dialer', 'home'))
  await peer(sideOf(partner, 'acceptor', 'home'), sideOf(home, 'dialer', 'partner'))
  await assert.rejects(peer(sideOf(home, 'acceptor', 'partner'), sideOf(partner, 'dialer', 'other')), {
    code: 'PEER_REFUSED',
  })
  assert.equal(home.secret('peering-token-partner'), token)
})

/**
 * Upgrades that change the servers themselves: values that kept them from ever coming up are put right, one becomes three, and what
 * would cost the data or the quorum is refused.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'

const GLOBAL = { name: 'consul' }

let clusters: Clusters
let dc1: Installation

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
})
after(() => clusters?.end())

const allReady = () =>
  clusters.until('three servers are ready', dc1.kubectl('get statefulset consul-server --no-headers'), (row) =>
    / 3\/3 /.test(row),
  )

test('one server becomes three, as the chart has them without more values, and keeps its data', async () => {
  dc1.apply({ global: GLOBAL, server: { replicas: 1 } })
  await clusters.until('the server answers', dc1.consul('kv put kept before'))
  dc1.apply({ global: GLOBAL })
  await allReady()
  assert.equal(clusters.sh(dc1.consul('kv get kept')), 'before\n')
})

test('what an upgrade cannot change is refused with what to do, and everything goes on', () => {
  const changed = (values: object) => () => dc1.apply({ global: GLOBAL, ...values })
  assert.throws(
    changed({ server: { replicas: 1 } }),
    /cannot reduce server\.replicas from 3 to 1 in one step: .* snapshot save/,
  )
  assert.throws(changed({ server: { storage: '20Gi' } }), /cannot change server\.storage from 10Gi to 20Gi/)
  assert.throws(changed({ global: { ...GLOBAL, datacenter: 'dc9' } }), /cannot change global\.datacenter from "dc1"/)
  assert.equal(clusters.sh(dc1.consul('kv get kept')), 'before\n')
})

test('servers that never came up do so once the values are right', async () => {
  clusters.clean(['dc1'])
  dc1.apply({ global: GLOBAL, server: { extraConfig: '{ "log_levle": "info" }' } })
  const last = dc1.kubectl('logs consul-server-0')
  await clusters.until('the servers say what is wrong', last, (text) => text.includes('log_levle'))
  dc1.apply({ global: GLOBAL })
  await allReady()
})

/**
 * Tests upgrades that affect the servers: scaling from one to three, fixing values that kept them from starting, and
 * rejecting changes that would lose data or quorum.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'

const GLOBAL = { name: 'consul', tls: { enabled: false } }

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

test('one server scales to the default of three, and keeps its data', async () => {
  dc1.apply({ global: GLOBAL, server: { replicas: 1 } })
  await clusters.until('the server answers', dc1.consul('kv put kept before'))
  dc1.apply({ global: GLOBAL })
  await allReady()
  assert.equal(clusters.sh(dc1.consul('kv get kept')), 'before\n')
})

test('changes that an upgrade cannot make are rejected with a hint, and the datacenter keeps running', () => {
  const changed = (values: object) => () => dc1.apply({ global: GLOBAL, ...values })
  assert.throws(
    changed({ server: { replicas: 1 } }),
    /cannot reduce server\.replicas from 3 to 1 in one step: .* snapshot save/,
  )
  assert.throws(changed({ server: { storage: '20Gi' } }), /cannot change server\.storage from 10Gi to 20Gi/)
  assert.throws(changed({ global: { ...GLOBAL, datacenter: 'dc9' } }), /cannot change global\.datacenter from "dc1"/)
  assert.equal(clusters.sh(dc1.consul('kv get kept')), 'before\n')
})

test('servers that never started come up once the values are fixed', async () => {
  clusters.clean(['dc1'])
  dc1.apply({ global: GLOBAL, server: { extraConfig: '{ "log_levle": "info" }' } })
  const last = dc1.kubectl('logs consul-server-0')
  await clusters.until('the servers say what is wrong', last, (text) => text.includes('log_levle'))
  dc1.apply({ global: GLOBAL })
  await allReady()
})

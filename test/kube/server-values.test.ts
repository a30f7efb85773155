/**
 * Tests the values for the servers' gossip port and volumes. Needs Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { render, renderUpgrade, withoutEffect } from './rendering.ts'

const EXPOSED = { exposeGossipAndRPCPorts: true, exposeService: { enabled: true } }
const valuesWith = (ports: unknown) => ({
  global: { defaults: '0.6', networkPolicy: { enabled: true } },
  server: { ...EXPOSED, ports },
})
const manifestsWith = async (ports: unknown) =>
  JSON.stringify((await render(valuesWith(ports))).filter(({ kind }) => kind !== 'Notes'))

test('server.ports.serflan.port replaces 8301 in the settings, host ports, Services and NetworkPolicies', async () => {
  const text = await manifestsWith({ serflan: { port: 9301 } })
  assert.doesNotMatch(text, /\b8301\b/)
  assert.match(text, /serf_lan\\": 9301/)
  assert.match(text, /consul-server-2\.consul-consul-server\.mesh\.svc:9301/)
  assert.match(text, /"containerPort":9301,"hostPort":9301,"protocol":"UDP"/)
  assert.match(text, /"name":"serflan","port":9301/)
  assert.match(text, /\{"port":9301,"protocol":"UDP"\}/)
})

test('an unusable port is a warning', async () => {
  for (const port of [80, 8300, 70_000, 'any']) {
    assert.match(String(await withoutEffect(valuesWith({ serflan: { port } }))), /^server\.ports\.serflan\.port: /)
    assert.match(await manifestsWith({ serflan: { port } }), /"hostPort":8301/)
  }
  for (const ports of [{ serflan: null }, null]) assert.doesNotMatch(await manifestsWith(ports), /serf_lan/)
})

test('server.claimPrefix names the claims, and an upgrade cannot change it', async () => {
  const values = { server: { claimPrefix: 'data-hanse' } }
  const sets = (await render(values)).filter(({ kind }) => kind === 'StatefulSet')
  assert.match(
    JSON.stringify(sets),
    /"metadata":\{"name":"data-hanse"\}.*"name":"data-hanse","mountPath":"\/consul\/data"/,
  )
  await renderUpgrade(values, sets)
  await assert.rejects(renderUpgrade({}, sets), /cannot change server\.claimPrefix from "data-hanse" to "data-mesh"/)
  await assert.rejects(render({ server: { claimPrefix: 'config' } }), /server\.claimPrefix is "config"/)
})

test('an upgrade does not patch the host ports', async () => {
  const setsOf = async (values: object) => (await render(values)).filter(({ kind }) => kind === 'StatefulSet')
  const [closed, exposed] = [{ global: { defaults: '0.6' } }, valuesWith({})]
  const sets = await setsOf(exposed)
  await renderUpgrade(exposed, sets)
  await assert.rejects(renderUpgrade(closed, sets), /host ports in place.*--cascade=orphan/)
  await assert.rejects(renderUpgrade(exposed, await setsOf(closed)), /host ports in place/)
  const moved = JSON.stringify(await renderUpgrade(valuesWith({ serflan: { port: 9301 } }), sets))
  assert.match(moved, /serflan\.port: the servers keep the host port 8301.*--cascade=orphan/)
  assert.doesNotMatch(moved, /\b9301\b/)
})

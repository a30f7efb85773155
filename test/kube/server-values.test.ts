/**
 * Tests the values for the servers' gossip port and volumes. Needs Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NEWEST_DEFAULTS } from '#base'
import { render, renderUpgrade, withoutEffect } from './rendering.ts'

const EXPOSED = { exposeGossipAndRPCPorts: true, exposeService: { enabled: true } }
const valuesWith = (ports: unknown, defaults: string | null = NEWEST_DEFAULTS) => ({
  global: { defaults, networkPolicy: { enabled: true } },
  server: { ...EXPOSED, ports },
})
const manifestsWith = async (ports: unknown, defaults?: string | null) =>
  JSON.stringify((await render(valuesWith(ports, defaults))).filter(({ kind }) => kind !== 'Notes'))

test('server.ports.serflan.port replaces 8301 in the settings, host ports, Services and NetworkPolicies', async () => {
  const text = await manifestsWith({ serflan: { port: 9301 } })
  assert.doesNotMatch(text, /\b8301\b/)
  assert.match(text, /serf_lan\\": 9301/)
  assert.match(text, /consul-server-2\.consul-consul-server\.mesh\.svc:9301/)
  assert.match(text, /"containerPort":9301,"hostPort":9301,"protocol":"UDP"/)
  assert.match(text, /"name":"serflan","port":9301/)
  assert.match(text, /\{"port":9301,"protocol":"UDP"\}/)
  for (const port of [80, 8300, 70_000])
    await assert.rejects(manifestsWith({ serflan: { port } }), /server\.ports\.serflan\.port is \d+: it must be/)
})

test('with older defaults, the port stays ignored, whatever its value', async () => {
  const lines = await withoutEffect(valuesWith({ serflan: { port: 9301 } }, null))
  assert.deepEqual(lines, ['server.ports.serflan.port: requires global.defaults 0.3'])
  for (const ports of [{ serflan: { port: 9301 } }, { serflan: { port: 'any' } }, { serflan: null }, null]) {
    const text = await manifestsWith(ports, null)
    assert.match(text, /"hostPort":8301/)
    assert.doesNotMatch(text, /serf_lan/)
  }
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

test('with defaults 0.3, an upgrade does not patch the host ports', async () => {
  const setsOf = async (values: object) => (await render(values)).filter(({ kind }) => kind === 'StatefulSet')
  const [closed, exposed] = [{ global: { defaults: NEWEST_DEFAULTS } }, valuesWith({})]
  const sets = await setsOf(exposed)
  await renderUpgrade(exposed, sets)
  for (const changed of [closed, valuesWith({ serflan: { port: 9301 } })])
    await assert.rejects(renderUpgrade(changed, sets), /host ports in place.*--cascade=orphan/)
  await renderUpgrade({}, await setsOf({ server: EXPOSED }))
})

/**
 * What the chart makes of values that would lose data, open something, or be passed over. It needs Helm, and no cluster.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parse } from 'yaml'
import { CHART, type Rendered, render, renderUpgrade, withoutEffect } from './helm.ts'

const serversOf = async (values: object, flags: readonly string[] = []) =>
  (await render(values, flags)).filter(({ kind }) => kind === 'StatefulSet')

test('an upgrade to another name is refused with the value that keeps the servers', async () => {
  const servers = await serversOf({})
  const said = /is "consul-consul" here and cannot become "shore": .* Set global\.name to "consul-consul"/
  await assert.rejects(renderUpgrade({ global: { name: 'shore' } }, servers), said)
  await assert.rejects(renderUpgrade({ fullnameOverride: 'shore' }, servers), said)
  await assert.rejects(renderUpgrade({}, await serversOf({ fullnameOverride: 'shore' })), /global\.name to "shore"/)
  await renderUpgrade({ fullnameOverride: 'shore', global: { name: 'consul-consul' } }, servers)
})

test('StatefulSets of others do not keep an upgrade from making servers that are missing', async () => {
  const set = (name: string, labels?: object) => ({
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name, labels },
  })
  await renderUpgrade({}, [
    set('plain'),
    set('second-server', { app: 'consul', release: 'second', component: 'server' }),
  ])
})

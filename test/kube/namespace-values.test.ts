/**
 * Tests the chart's namespace values. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { render, withoutEffect } from './rendering.ts'

const values = (enableConsulNamespaces: boolean, consulNamespaces: object | null = {}) => ({
  global: { enableConsulNamespaces },
  connectInject: { enabled: true, consulNamespaces },
})

async function namingOf(given: object): Promise<readonly unknown[]> {
  const settings = (await render(given)).find(({ data }) => data?.['further.json'])
  const { injection } = JSON.parse(settings?.data?.['further.json'] ?? '')
  return [injection.qualifiedNames, injection.nameMigration]
}

test('names are qualified only with global.enableConsulNamespaces and mirroring', async () => {
  assert.deepEqual(await namingOf(values(true, null)), [true, ''])
  assert.deepEqual(await namingOf(values(true, { migration: 'prepare' })), [true, 'prepare'])
  assert.deepEqual(await namingOf(values(false, { mirroringK8SPrefix: 'k8s-' })), [false, ''])
  assert.deepEqual(await namingOf(values(true, { mirroringK8S: false })), [false, ''])
  assert.match(String(await withoutEffect(values(true, { mirroringK8S: false }))), /share the namespace "default"/)
})

test('unsupported namespace mappings and migration steps are rejected', async () => {
  await assert.rejects(render(values(true, { mirroringK8SPrefix: 'k8s-' })), /prefixes are not supported/)
  const elsewhere = { mirroringK8S: false, consulDestinationNamespace: 'all' }
  await assert.rejects(render(values(true, elsewhere)), /only "default" is supported/)
  await assert.rejects(render(values(true, { migration: 'done' })), /must be prepare, switch or empty/)
  await assert.rejects(render(values(false, { migration: 'switch' })), /requires global\.enableConsulNamespaces/)
})

/**
 * Tests the chart's namespace values. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { render, renderUpgrade, withoutEffect } from './rendering.ts'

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

test('the notes warn of an upgrade that skips a step of the migration', async () => {
  const warns = async (before: object, after: object) => {
    const maps = (await render(before)).filter(({ kind }) => kind === 'ConfigMap')
    const notes = (await renderUpgrade(after, [], maps)).find(({ kind }) => kind === 'Notes')
    return /WARNING: .* skips a step/.test(notes?.data?.['text'] ?? '')
  }
  assert.equal(await warns(values(false), values(true)), true)
  assert.equal(await warns(values(true), values(false)), true)
  assert.equal(await warns(values(false), values(true, { migration: 'prepare' })), false)
  assert.equal(await warns(values(true, { migration: 'switch' }), values(true)), false)
})

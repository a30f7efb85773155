/**
 * Tests the chart's defaults, also those that `--reuse-values` carries over. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { primaryValues, secondaryValues } from './installation.ts'
import { chartWithReusedValues, render, renderAsGiven, withOptOut, withoutEffect } from './rendering.ts'
import { furtherSettings } from './workloads.ts'

const ON = { enabled: true }

test('the injector, metrics and budgets need no value', async () => {
  assert.partialDeepStrictEqual(furtherSettings(await render({})), {
    disruptionBudgets: true,
    injection: { enabled: true, namespaceLabel: true, sidecarFirst: true, metrics: { enabled: true, isImplied: true } },
  })
})

test("the sidecar's CPU request has a default unless it is set", async () => {
  const cpuOf = async (cpu: unknown) => {
    const objects = await render({ connectInject: { sidecarProxy: { resources: { requests: { cpu } } } } })
    return furtherSettings(objects).injection.sidecarResources.requests.cpu
  }
  assert.deepEqual(await Promise.all([undefined, null, 0].map(cpuOf)), ['100m', '100m', 0])
})

test("--reuse-values from the previous release renders the same objects as today's defaults", async () => {
  const gateways = { ingressGateways: ON, terminatingGateways: ON, meshGateway: { ...ON, hostPort: 8443 } }
  const all = [withOptOut({ ...gateways, global: {} }), primaryValues(), secondaryValues('dc2', 'https://api.invalid')]
  for (const values of all)
    assert.deepEqual(await renderAsGiven(values, [], chartWithReusedValues()), await renderAsGiven(values))
})

test('global.optIn and valuesGeneration have no effect, which the notes say of the first', async () => {
  const values = { valuesGeneration: 'any', global: { optIn: { catalogSync: true } } }
  assert.match(String(await withoutEffect(values)), /^global\.optIn: has no effect, [^,]*$/)
  assert.deepEqual(furtherSettings(await render(values)), furtherSettings(await render({})))
})

test('the notes name the access roles if the release has them', async () => {
  const notesOf = async (tls: object) => {
    const objects = await render({ global: { name: 'mesh', tls, acls: { manageSystemACLs: true } } })
    return objects.find(({ kind }) => kind === 'Notes')?.data?.['text'] ?? ''
  }
  assert.match(await notesOf(ON), /mesh-viewer, mesh-operator or mesh-administrator: see docs\/guides\/team-access.md/)
  assert.doesNotMatch(await notesOf({}), /-viewer/)
})

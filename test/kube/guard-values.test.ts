/**
 * Tests what the chart records for the cluster: values without effect, and the facts and rules of its guards. Needs
 * Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { createReleaseReviewer, GUARDED_REQUESTS } from '#kubernetes'
import { merged } from './installation.ts'
import { CHART, type Rendered, render, renderUpgrade } from './rendering.ts'

interface Manifest extends Rendered {
  readonly metadata: {
    readonly name: string
    readonly namespace?: string
    readonly labels?: Readonly<Record<string, string>>
    readonly annotations?: Readonly<Record<string, string>>
  }
  readonly spec?: { readonly template?: object }
}

const VALUES = {
  global: { name: 'consul', defaults: '0.6' },
  server: { replicas: 5 },
  meshGateway: { enabled: true },
  connectInject: { apiGateway: { enabled: true } },
}
const rendered = (change: object = {}): Promise<readonly Manifest[]> => render(merged(VALUES, { ...change }))
const ofKind = (objects: readonly Manifest[], wanted: string) => objects.filter(({ kind }) => kind === wanted)
const pods = (objects: readonly Manifest[]) => objects.flatMap(({ spec }) => spec?.template ?? [])
const installed = await rendered()

test('a missing protection is an error, and any other missing feature is recorded', async () => {
  const protections = {
    global: { enablePodSecurityPolicies: true },
    server: { snapshotAgent: { enabled: true }, limits: { requestLimits: { mode: 'enforcing' } } },
  }
  await assert.rejects(rendered(protections), /PodSecurityPolicies: .*\nserver\.limits: .*\n.*use server\.backup/)
  const objects = await rendered({
    global: { trustedCAs: ['pem'], metrics: { datadog: { enabled: true } } },
    server: { extraContainers: [{ name: 'a' }], limits: { requestLimits: { mode: 'permissive' } } },
    telemetryCollector: { enabled: true },
  })
  assert.equal(objects.find(({ data }) => data?.['ignored-values'])?.data?.['ignored-values']?.split('\n').length, 5)
  assert.deepEqual(pods(objects), pods(installed))
})

test('harmless values are recorded by name, and change no pod', async () => {
  const objects = await rendered({
    global: { imageK8S: 'hunter2', tls: { enabled: true }, peering: { enabled: false } },
    server: { snapshotAgent: { enabled: 'false' } },
    'two\nlines': 'hunter2',
  })
  assert.equal(
    objects.find(({ metadata }) => metadata.name === 'consul-release')?.data?.['ignored-values'],
    "two lines: unknown value\nglobal.imageK8S: only Consul's chart supports it",
  )
  assert.deepEqual(pods(objects), pods(installed))
})

test("the demo Prometheus of Consul's chart is a warning, and changes no pod", async () => {
  const objects = await rendered({ prometheus: { enabled: true } })
  const record = objects.find(({ metadata }) => metadata.name === 'consul-release')
  assert.match(record?.data?.['ignored-values'] ?? '', /^prometheus\.enabled: the chart has no Prometheus server/)
  assert.deepEqual(pods(objects), pods(installed))
})

test('every object has the facts and is guarded, and the facts restart no pod', async () => {
  const guarded = JSON.stringify(GUARDED_REQUESTS)
  for (const { kind, metadata } of installed) {
    if (/^(Notes|CustomResourceDefinition|.*WebhookConfiguration)$/.test(kind)) continue
    assert.equal(metadata.labels?.['guard.hanse/datacenter'], 'dc1', `${kind} ${metadata.name}`)
    assert.ok(guarded.includes(`"${kind.toLowerCase().replace(/y$/, 'ie').replace(/s$/, 'se')}s"`), kind)
  }
  assert.deepEqual(pods(await rendered({ server: { storage: '20Gi' } })), pods(installed))
})

test('Helm and the webhook reject the same changes with the same message', async () => {
  const rules = installed.flatMap(({ metadata }) => JSON.parse(metadata.annotations?.['guard.hanse/rules'] ?? '[]'))
  const review = createReleaseReviewer('guard', async () => rules)
  const verdict = async (change: object) => review({ object: ofKind(await rendered(change), 'Service')[0] ?? null })
  const upgrade = (change: object) =>
    renderUpgrade(merged(VALUES, { ...change }), ofKind(installed, 'StatefulSet'), ofKind(installed, 'ConfigMap'))
  for (const change of [
    { global: { datacenter: 'dc9' } },
    { global: { name: 'shore' } },
    { global: { defaults: null, tls: { enabled: true } } },
    { server: { replicas: 1 } },
    { server: { storage: '1Ti' } },
  ]) {
    const [message = ''] = (await verdict(change))?.split(/\. (?:To make the change|cannot )/) ?? []
    assert.match(message, /^cannot /)
    await assert.rejects(upgrade(change), (error: Error) => error.message.includes(message))
  }
  const moved = ofKind(await render(VALUES, ['--namespace=other']), 'ClusterRole')[0] ?? null
  assert.match((await review({ object: moved })) ?? '', /^cannot move the release from namespace "mesh" to "other"/)
  const allowed = { server: { replicas: 3, storage: '10240Mi' } }
  assert.equal(await verdict(allowed), undefined)
  await upgrade(allowed)
})

test('a release without custom resources, injection and priority has no hook and no cluster-wide object', async () => {
  const objects: readonly Manifest[] = await render({
    global: { createPriorityClass: false },
    controller: { enabled: false },
    connectInject: { enabled: false },
  })
  const found = objects.filter(
    ({ kind, metadata }) => /Cluster|Webhook|Priority/.test(kind) || metadata.annotations?.['helm.sh/hook'],
  )
  assert.deepEqual(found, [])
})

test('a release has the uninstall hook if any revision synced custom resources', async () => {
  const jobs = (objects: readonly Manifest[]) => ofKind(objects, 'Job').length
  const plain = await render({})
  assert.deepEqual([jobs(plain), jobs(installed)], [1, 1])
  const off = { controller: { enabled: false } }
  const disabled = await renderUpgrade(off, [], ofKind(plain, 'ConfigMap'))
  assert.equal(jobs(disabled), 1)
  assert.equal(jobs(await renderUpgrade(off, [], ofKind(disabled, 'ConfigMap'))), 1)
})

test('the record lists every object that stays installed, from every template and namespace', async () => {
  const objects = await rendered({ connectInject: { cni: { enabled: true, namespace: 'kube-system' } } })
  const keyOf = ({ kind, metadata }: Manifest) => `${kind}/${metadata.namespace ?? 'mesh'}/${metadata.name}`
  assert.ok(objects.map(keyOf).includes('DaemonSet/kube-system/consul-redirector'))
  const record = objects.find(({ metadata }) => metadata.name === 'consul-release')
  const lines = record?.data?.['objects']?.trim().split('\n') ?? []
  const lasting = objects.filter(
    (each) => each !== record && each.kind !== 'Notes' && !each.metadata.annotations?.['helm.sh/hook'],
  )
  assert.deepEqual(lines.map((line) => keyOf(JSON.parse(line))).sort(), lasting.map(keyOf).sort())
  const inventory = readFileSync(new URL('templates/_inventory.tpl', CHART), 'utf8')
  const files = readdirSync(new URL('templates', CHART)).flatMap((file) => /^(.*)\.yaml$/.exec(file)?.[1] ?? [])
  assert.deepEqual(files.filter((file) => !inventory.includes(`"${file}"`)).sort(), [
    'release-record',
    'uninstall-hook',
    'validate',
  ])
})

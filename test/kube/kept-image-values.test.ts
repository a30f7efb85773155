/**
 * Tests when an upgrade leaves the mesh gateways' pod template as it is. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { HANSE_VERSION } from '#base'
import { merged } from './installation.ts'
import { CHART, previousChart, type Rendered, renderAsGiven, renderUpgrade } from './rendering.ts'

const OLD = `example.com/hanse:${HANSE_VERSION}`
const NEW = 'example.com/hanse:next'
const VALUES = { global: { name: 'consul', defaults: '0.6', image: OLD }, meshGateway: { enabled: true } }
const ROLLED_OUT = { availableReplicas: 2, conditions: [{ type: 'Progressing', reason: 'NewReplicaSetAvailable' }] }

interface Deployment extends Rendered {
  readonly spec: { readonly template: object }
}

const gatewayIn = (objects: readonly Rendered[]) =>
  objects.find(({ kind, metadata }) => kind === 'Deployment' && metadata.name === 'consul-mesh-gateway') as Deployment
const imagesOf = ({ spec }: Deployment) => [...new Set(JSON.stringify(spec).match(/[\w.]+\/hanse:[\w.:@-]+/g))]
const next = (values: object = {}) => merged(merged(VALUES, { global: { image: NEW } }), { ...values })

async function upgraded(from: Deployment, values: object, status: object = ROLLED_OUT, chart?: string) {
  const running = { ...from, status }
  return gatewayIn(await renderUpgrade(values, [running], [], chart))
}

/** Returns the path of a copy of the chart with one edit. */
function editedChart(context: TestContext, name: string, pattern: RegExp, replacement: string): string {
  const chart = mkdtempSync(join(tmpdir(), 'hanse-edited-'))
  context.after(() => rmSync(chart, { recursive: true }))
  cpSync(CHART, chart, { recursive: true })
  const file = join(chart, name)
  const text = readFileSync(file, 'utf8')
  assert.match(text, pattern)
  writeFileSync(file, text.replace(pattern, replacement))
  return chart
}

const installed = gatewayIn(await renderAsGiven(VALUES))

test("upgrades of Hanse's image and version leave the pod template unchanged, also when the gateways are scaled", async (context) => {
  const later = editedChart(context, 'Chart.yaml', /(?<=^(?:version|appVersion): ).*/gm, '99.0.0')
  const first = await upgraded(installed, next({ meshGateway: { replicas: 3 } }))
  const second = await upgraded(first, next({ global: { image: 'example.com/hanse:later' } }), ROLLED_OUT, later)
  assert.deepEqual([first.spec.template, second.spec.template], [installed.spec.template, installed.spec.template])
  assert.deepEqual(imagesOf(second), [OLD])
})

test('any other change brings the new image too, and so does meshGateway.initImage', async () => {
  for (const change of [{ global: { imageEnvoy: 'envoyproxy/envoy:v1.39.0' } }, { meshGateway: { initImage: NEW } }])
    assert.deepEqual(imagesOf(await upgraded(installed, next(change))), [NEW])
  const previous = gatewayIn(await renderAsGiven(VALUES, [], previousChart()))
  assert.deepEqual(imagesOf(await upgraded(previous, next())), [NEW])
})

test('a new bootstrap marker ends the kept image', async (context) => {
  const chart = editedChart(context, 'templates/_kept-image.tpl', /(?<=\d\+)[\da-f]{12}/, 'other')
  assert.deepEqual(imagesOf(await upgraded(installed, next(), ROLLED_OUT, chart)), [NEW])
})

test('an image is not kept if it has never started, or if the release leaves its repository', async () => {
  const stuck = { availableReplicas: 2, conditions: [{ type: 'Progressing', reason: 'ReplicaSetUpdated' }] }
  assert.deepEqual(imagesOf(await upgraded(installed, next(), stuck)), [NEW])
  const image = 'mirror.example.com/hanse:next'
  assert.deepEqual(imagesOf(await upgraded(installed, next({ global: { image } }))), [image])
})

test('without a cluster, meshGateway.initImage keeps the same pod template', async () => {
  const pinned = gatewayIn(await renderAsGiven(next({ meshGateway: { initImage: OLD } })))
  assert.deepEqual(pinned.spec.template, installed.spec.template)
})

test("meshGateway.initImage is reported as ignored if its version does not fit, or if the gateways run Hanse's code", async () => {
  for (const [meshGateway, reason] of [
    [{ initImage: 'example.com/hanse:0.6.0' }, /initImage: its tag must begin with a version/],
    [{ initImage: 'example.com/hanse:main' }, /initImage: its tag must begin with a version/],
    [{ initImage: OLD, acceptTunnels: true }, /initImage: .* tunnel agent/],
    [{ initImage: OLD, proxy: 'BuiltIn' }, /initImage: a built-in gateway/],
  ] as const) {
    const objects = await renderAsGiven(next({ meshGateway, global: { federation: { enabled: true } } }))
    assert.deepEqual(imagesOf(gatewayIn(objects)), [NEW])
    assert.match(objects.find(({ kind }) => kind === 'Notes')?.data?.['text'] ?? '', reason)
  }
})

/**
 * The generated reference pages list exactly the errors, annotations, CRD fields, routes and metrics of the code.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { annotationsIn } from '../../scripts/docs/annotations.ts'
import { RESOURCES } from '../../scripts/docs/custom-resource-table.ts'
import { customResourceReference } from '../../scripts/docs/custom-resources.ts'
import { metricProblems, metricsIn } from '../../scripts/docs/metrics.ts'
import { REFERENCES } from '../../scripts/docs/pages.ts'
import { root } from './checkout.ts'

for (const [path, generate] of Object.entries(REFERENCES)) {
  test(`${path} matches the code (update the descriptions, then npm run docs)`, async () => {
    const { text, problems } = await generate()
    assert.deepEqual(problems, [])
    assert.equal(readFileSync(join(root, path), 'utf8'), text)
  })
}

test('annotations are found in accessor calls and constants, and an unknown argument is not skipped', () => {
  const source = `
    const NAME = 'constant'
    const KEY = 'consul.hashicorp.com/key'
    annotations.bool('literal', false)
    new AnnotationReader(labels).text(NAME)
    annotations.group('meta-')
    for (const size of ['min', 'max']) annotations.int(\`\${size}-size\`, 0)
    annotations.text(computed)`
  const expected = ['literal', 'constant', 'meta-KEY', 'min-size', 'max-size', '<computed>', 'key']
  assert.deepEqual(annotationsIn(source), expected)
})

test('a new or removed metric, a wrong type and a wrong label are reported', () => {
  const uses = metricsIn(`metrics.count('hanse.new')\nmetrics.gauge('hanse.changed', 1, { kind: entry.kind })`)
  assert.deepEqual(metricProblems(uses, { 'hanse.changed': ['counter', [], ''], 'hanse.old': ['gauge', [], ''] }), [
    'hanse.new is in the code but not documented',
    'hanse.old is documented but not in the code',
    'hanse.changed is a gauge, not a counter',
    'hanse.changed: label kind is in the code but not documented',
  ])
})

test('a new or removed CRD field and an invalid example are reported', () => {
  const splitter = RESOURCES['ServiceSplitter']
  assert.ok(splitter)
  const { 'splits[].weight': weight = '', ...others } = splitter.fields
  const changed = { ...splitter, spec: {}, fields: { ...others, 'splits[].share': weight } }
  const [added, removed, example = ''] = customResourceReference({ ...RESOURCES, ServiceSplitter: changed }).problems
  assert.equal(added, 'ServiceSplitter.splits[].weight is in the code but not documented')
  assert.equal(removed, 'ServiceSplitter.splits[].share is documented but not in the code')
  assert.match(example, /^the example of ServiceSplitter is invalid/)
})

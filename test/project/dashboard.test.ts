/**
 * Checks the structure of the Grafana dashboard. `test/compat/dashboard.test.ts` tests the results of its queries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Panel, readDashboard } from '../support/grafana.ts'

const { schemaVersion, templating, panels } = readDashboard()
const shown = panels.filter(({ type }) => type !== 'row')
const CHOSEN = { type: 'prometheus', uid: '$' + '{datasource}' }

test('the dashboard queries the selected Prometheus data source', () => {
  assert.ok(schemaVersion >= 36, 'older schema versions reference data sources differently')
  assert.ok(templating.list.some(({ type, name }) => type === 'datasource' && name === 'datasource'))
  const asked = [...templating.list.filter(({ type }) => type === 'query'), ...shown]
  for (const { datasource } of [...asked, ...shown.flatMap(({ targets = [] }) => targets)]) {
    assert.deepEqual(datasource, CHOSEN)
  }
})

test('queries use only defined variables', () => {
  const known = new Set([...templating.list.map(({ name }) => name), '__rate_interval'])
  const texts = [...templating.list.map(({ definition = '' }) => definition), ...shown.flatMap(queriesOf)]
  const used = texts.flatMap((text) => [...text.matchAll(/\$([a-z_]\w*)/g)].map(([, name = '']) => name))
  assert.deepEqual(
    [...new Set(used)].filter((name) => !known.has(name)),
    [],
  )
})

test('every panel has a unit, a description and a query', () => {
  assert.equal(new Set(panels.map(({ id }) => id)).size, panels.length)
  for (const panel of shown) {
    assert.ok(panel.fieldConfig?.defaults.unit && panel.description, panel.title)
    assert.ok(queriesOf(panel).length > 0, panel.title)
    assert.equal(new Set(panel.targets?.map(({ refId }) => refId)).size, panel.targets?.length, panel.title)
  }
})

function queriesOf({ targets = [] }: Panel): readonly string[] {
  return targets.map(({ expr }) => expr)
}

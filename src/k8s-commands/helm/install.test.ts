/**
 * Tests what an installation prints, with fake helm and kubectl.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { ClusterTools } from '../cluster/cluster-tools.ts'
import { install } from './install.ts'

test("install() prints the chart's note about kept replicas, and no other", async ({ mock, signal }) => {
  const notes = readFileSync(new URL('../../../charts/hanse/templates/NOTES.txt', import.meta.url), 'utf8')
  const tools = new ClusterTools({ context: 'dc1', namespace: 'consul', signal })
  mock.method(tools, 'helm', async () => notes.replace('{{ $deployment }}', 'a').replace('{{ $replicas }}', '5'))
  const items = [{ metadata: {}, data: { 'controller.json': '{"release":"consul"}' } }]
  mock.method(tools, 'get', async () => ({ items }))
  const lines: string[] = []
  const dependencies = { clock: systemClock, random: systemRandom, signal, print: (line: string) => lines.push(line) }
  await install({ tools, valuesFiles: [], set: [] }, { release: 'consul', chart: 'hanse' }, {}, dependencies)
  assert.deepEqual(lines, ['   Deployment "a" was scaled outside Helm, and keeps its 5 replicas.'])
})

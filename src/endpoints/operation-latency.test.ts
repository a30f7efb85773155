/**
 * Operation latency metrics, under the names that Consul dashboards use.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DirEntry } from '#codec'
import { kvs } from './index.ts'
import { LATENCY_METRIC_BY_OPERATION } from './operation-latency.ts'
import { allRpcOperations } from './operations.ts'
import { federation } from './testing/fixture.ts'

test('LATENCY_METRIC_BY_OPERATION names only existing operations', () => {
  const names = new Set(allRpcOperations.map(({ name }) => name))
  assert.deepEqual(
    Object.keys(LATENCY_METRIC_BY_OPERATION).filter((name) => !names.has(name)),
    [],
  )
})

test('a write is counted and timed, even if it fails', async (t) => {
  const all = await federation(['dc1'])
  t.after(() => all.close())
  const { endpoints, metrics } = all.of('dc1')
  const counts = () => [
    metrics.samplesOf('consul.kvs.apply')?.count,
    metrics.samplesOf('consul.raft.commitTime')?.count,
    metrics.counters.get('consul.raft.apply')?.sum,
  ]
  const set = (Key: string) => endpoints.call(kvs.apply, kvs.apply.args.of({ Op: 'set', DirEnt: DirEntry.of({ Key }) }))
  await set('a')
  assert.deepEqual(counts(), [1, 1, 1])
  await assert.rejects(set(''), /Must provide key/)
  assert.deepEqual(counts(), [2, 1, 1])
})

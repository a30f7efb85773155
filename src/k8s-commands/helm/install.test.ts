/**
 * Tests what an installation prints, and which locks it removes, with fake helm and kubectl.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { type Clock, systemClock, systemRandom } from '#base'
import { ClusterTools } from '../cluster/cluster-tools.ts'
import { install } from './install.ts'

test("install() prints the chart's note about kept replicas, and no other", async ({ mock, signal }) => {
  const notes = readFileSync(new URL('../../../charts/hanse/templates/NOTES.txt', import.meta.url), 'utf8')
  const tools = new ClusterTools({ context: 'dc1', namespace: 'consul', signal })
  const output = notes.replace('{{ $deployment }}', 'a').replace('{{ $replicas }}', '5')
  mock.method(tools, 'helm', async ([verb]: readonly string[]) => (verb === 'list' ? '[]' : output))
  const items = [{ metadata: {}, data: { 'controller.json': '{"release":"consul"}' } }]
  mock.method(tools, 'get', async () => ({ items }))
  const lines: string[] = []
  const dependencies = { clock: systemClock, random: systemRandom, signal, print: (line: string) => lines.push(line) }
  await install({ tools, valuesFiles: [], set: [] }, { release: 'consul', chart: 'hanse' }, {}, dependencies)
  assert.deepEqual(lines, ['   Deployment "a" was scaled outside Helm, and keeps its 5 replicas.'])
})

/** Installs over the pending revision 2, with a clock that starts at 1,000 seconds and skips every wait. */
function installOverLock({ mock, signal }: TestContext, label: string | undefined, completedAtMs = Infinity) {
  let nowMs = 1_000_000
  const after: Clock['after'] = (delayMs, task) => {
    nowMs += delayMs
    return { cancel: clearImmediate.bind(undefined, setImmediate(task)) }
  }
  const clock: Clock = { ...systemClock, nowMs: () => nowMs, wallMs: () => nowMs, after }
  const seen = { deletedAtMs: [] as number[], labels: [] as string[], lines: [] as string[] }
  const tools = new ClusterTools({ context: 'dc1', namespace: 'consul', signal })
  mock.method(tools, 'helm', async (args: readonly string[]) => {
    seen.labels.push(...args.filter((arg) => arg.startsWith('--labels')))
    if (seen.deletedAtMs.length > 0) return JSON.stringify([{ revision: '1', status: 'deployed' }])
    return JSON.stringify([{ revision: '2', status: nowMs < completedAtMs ? 'pending-upgrade' : 'deployed' }])
  })
  mock.method(tools, 'kubectl', async () => String(seen.deletedAtMs.push(nowMs)))
  const items = [{ metadata: {}, data: { 'controller.json': '{"release":"consul"}' } }]
  mock.method(tools, 'get', async () => ({ items, metadata: { labels: { 'hanse/lock-expiry': label } } }))
  const dependencies = { clock, random: systemRandom, signal, print: (line: string) => seen.lines.push(line) }
  const done = install({ tools, valuesFiles: [], set: [] }, { release: 'consul', chart: 'hanse' }, {}, dependencies)
  return { done, ...seen }
}

test("install() leaves another program's lock, also one that has inherited the label", async (t) => {
  for (const label of [undefined, '1-900']) {
    const { done, deletedAtMs, labels } = installOverLock(t, label)
    const hint = /kubectl --context dc1 --namespace consul delete secret sh\.helm\.release\.v1\.consul\.v2$/
    await assert.rejects(done, { code: 'RELEASE_LOCKED', hint })
    assert.deepEqual([deletedAtMs, labels], [[], []])
  }
})

test("install() removes an interrupted command's lock once it has expired, and says so", async (t) => {
  for (const [label, atMs] of [
    ['2-900', 1_030_000],
    ['2-1100', 1_100_000],
    ['2-99999', 1_140_000],
  ] as const) {
    const { done, deletedAtMs, labels, lines } = installOverLock(t, label)
    await done
    assert.deepEqual(deletedAtMs, [atMs])
    assert.match(labels.join(), /^--labels=hanse\/lock-expiry=2-\d+$/)
    assert.match(lines.join(), /Deleted revision 2 of release "consul"/)
  }
})

test('install() waits for a running command whose clock is behind', async (t) => {
  const { done, deletedAtMs } = installOverLock(t, '2-500', 1_020_000)
  await done
  assert.deepEqual(deletedAtMs, [])
})

test('install() waits for another command that is still running', async (t) => {
  const { done, deletedAtMs, labels } = installOverLock(t, '2-1140', 1_060_000)
  await done
  assert.deepEqual([deletedAtMs, labels], [[], ['--labels=hanse/lock-expiry=3-1200']])
})

/**
 * Tests that informers which share a watch do not affect each other.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { kubernetesError } from '../errors.ts'
import { Informer, type InformerOptions } from './informer.ts'
import { KubeApi, type KubeObject } from './kube-api.ts'
import { NAMESPACES } from './resources.ts'
import { parseLabelSelector, SharedWatch, statusOf } from './shared-watch.ts'

const PATH = '/api/v1/namespaces'
const labelOf = (object?: KubeObject) => object?.metadata.labels?.['v'] ?? 'none'

async function start(t: TestContext) {
  const kube = await KubeServer.start(t)
  const api = new KubeApi(kube.optionsOf('controller'))
  const put = (v: string) => {
    const metadata = { name: 'shop', labels: { v } }
    kube.put(`${PATH}/shop`, { metadata })
  }
  /** Starts an informer as a leadership term does, and records the label at each change. */
  const inform = async (options: Partial<InformerOptions<KubeObject>> = {}) => {
    const [seen, stop] = [[] as string[], new AbortController()]
    t.after(() => stop.abort())
    const { signal } = stop
    const informer = new Informer(
      { resource: NAMESPACES, onChange() {}, onObject: (now) => seen.push(labelOf(now)), ...options },
      { api: api.until(signal), clock: systemClock, random: systemRandom, log: silentLogger, signal },
    )
    await informer.ready
    const sees = (...labels: string[]) => eventually('it has each change once', () => assert.deepEqual(seen, labels))
    return { informer, stop, sees }
  }
  const hasWatches = (count: number) => eventually('the watches match', () => assert.equal(kube.watches.length, count))
  return { kube, put, inform, hasWatches }
}

test('a late informer starts with the current objects, and the first loses no change', async (t) => {
  const { kube, put, inform, hasWatches } = await start(t)
  put('1')
  const first = await inform()
  await hasWatches(1)
  kube.stallWatches()
  put('2')
  put('3')
  const late = await inform()
  await late.sees('3')
  put('4')
  await Promise.all([first.sees('1', '2', '3', '4'), late.sees('3', '4'), hasWatches(1)])
})

test('the watch outlives the informer that opened it, and closes with the last', async (t) => {
  const { put, inform, hasWatches } = await start(t)
  const [first, second] = [await inform(), await inform()]
  put('1')
  await first.sees('1')
  first.stop.abort()
  put('2')
  await Promise.all([second.sees('1', '2'), first.sees('1')])
  assert.equal(second.informer.failure, undefined)
  second.stop.abort()
  await hasWatches(0)
})

test('an informer that selects, trims, mutates or throws does not affect another', async (t) => {
  const { put, inform, hasWatches } = await start(t)
  const selecting = await inform({ labelSelector: 'v=2' })
  const trimming = await inform({ trim: ({ metadata: { name } }) => ({ metadata: { name } }) })
  const faulty = await inform({
    onObject(now) {
      Object.assign(now?.metadata.labels ?? {}, { v: 'mutated' })
      throw new Error('a fault')
    },
  })
  const plain = await inform()
  for (const v of ['1', '2', '3']) put(v)
  await Promise.all([plain.sees('1', '2', '3'), selecting.sees('2', 'none'), trimming.sees('none')])
  assert.equal(faulty.informer.failure?.Error, 'a fault')
  assert.deepEqual([plain.informer.failure, labelOf(plain.informer.get('shop'))], [undefined, '3'])
  await hasWatches(1)
})

test('each informer learns that the kind is not served, and decides whether to go on', async (t) => {
  const { kube, put, inform } = await start(t)
  const notServed = Promise.withResolvers<void>()
  const [optional, required] = [await inform({ onNotServed: notServed.resolve }), await inform()]
  put('1')
  await Promise.all([optional.sees('1'), required.sees('1')])
  kube.setUnserved([PATH])
  await notServed.promise
  await eventually('the failure is reported', () => required.informer.failure !== undefined)
  kube.setUnserved([])
  put('2')
  await required.sees('1', '2')
  await optional.sees('1')
})

test('an expired resource version fails only its own subscribers, and a denial fails all', async () => {
  const outcomesOf = (statusCode: number) => {
    const open = () => {
      throw kubernetesError('KUBE_STATUS', { method: 'GET', path: PATH, statusCode, reason: '' })
    }
    const shared = new SharedWatch(open, () => {})
    const subscribe = (version: string) =>
      shared.subscribe(version, { signals: [], isSelected: () => true, onOpen() {}, onEvent() {} }).catch(statusOf)
    return Promise.all(['9', '10', '9'].map(subscribe))
  }
  assert.deepEqual(await outcomesOf(410), [410, undefined, 410])
  assert.deepEqual(await outcomesOf(403), [403, 403, 403])
})

test('label selectors match as in Kubernetes', () => {
  const object = { metadata: { name: 'a', labels: { 'x.io/app': 'web', empty: '' } } }
  for (const selector of ['', 'empty', 'empty=', '!constructor', 'no!=web', 'x.io/app in (api,web),x.io/app!=api'])
    assert.ok(parseLabelSelector(selector)(object), selector)
  for (const selector of ['no', 'no=', '!empty', 'x.io/app!=web', 'x.io/app in (api,db)', 'x.io/app=web,no'])
    assert.ok(!parseLabelSelector(selector)(object), selector)
  assert.throws(() => parseLabelSelector('a notin (b)'), /not supported/)
})

/**
 * Tests that incremental updates miss no dependency, and that a pod's change touches nothing unrelated.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { TestCluster, testPod, testService, testSlice } from './testing/cluster-fixture.ts'

const MODES = [{}, ...['', 'prepare', 'switch'].map((nameMigration) => ({ qualifiedNames: true, nameMigration }))]
const NAMES = ['api', 'db', 'api-v2']

test('after random changes, the incremental result equals that of a new controller', () => {
  for (let seed = 1; seed <= 40; seed++) {
    const random = seededRandom(seed)
    const any = <T>(...items: readonly T[]): T => items[random.int(items.length)] as T
    const settings = MODES[seed % MODES.length]
    const cluster = new TestCluster(settings)
    for (let step = 0; step < 80; step++) {
      const [namespace, name, number] = [any('default', 'a', 'b'), any(...NAMES), any(1, 2, 3)]
      const [pod, service] = [`${namespace}/p${number}`, `${namespace}/${name}`]
      const putPod = () =>
        cluster.put(
          testPod(pod, {
            ...{ labels: { app: any(...NAMES) }, podIP: `10.1.0.${any(1, 2)}`, isReady: any(true, true, false) },
            ...{
              isFlat: namespace === 'default' && number === 1,
              ports: any<Record<string, number>>({}, { http: 8080, other: 90 }),
            },
            ...any(
              {},
              { spec: { serviceAccountName: name } },
              { owner: { kind: 'StatefulSet', name } },
              { annotations: { 'connect-service': name } },
            ),
          }),
        )
      const ports = any(
        [{ port: 80, targetPort: 'http' }],
        [
          { name: 'a', port: 80, targetPort: 8080 },
          { name: 'b', port: 90 },
        ],
      )
      const spec = {
        selector: any<Record<string, string>>({}, { app: name }, { app: 'api' }),
        clusterIP: any('10.2.0.1', 'None'),
      }
      any<() => unknown>(
        ...[putPod, putPod, () => cluster.deletePod(pod), () => cluster.deleteService(service)],
        ...[
          () => cluster.put(testService(service, ports, spec)),
          () => cluster.put(testSlice(service, [`10.1.0.${number}`])),
        ],
      )()
      if (any(true, false)) continue
      cluster.sync()
      const fresh = new TestCluster(settings, { recordsOf: (key) => cluster.model.outcomeOf(key).records })
      fresh
        .put(...[...cluster.pods.values()].reverse(), ...cluster.slices.values(), ...cluster.services.values())
        .sync()
      assert.deepEqual(cluster.registered, fresh.registered, `seed ${seed}, step ${step}`)
      assert.deepEqual(cluster.published, fresh.published, `seed ${seed}, step ${step}`)
    }
  }
})

test("a pod's change replans only that pod and its Service", () => {
  const cluster = new TestCluster({ qualifiedNames: true })
  for (let number = 0; number < 200; number++)
    cluster.put(testService(`a/s${number % 40}`), testPod(`a/s${number % 40}-${number}`))
  cluster.sync()
  assert.equal(cluster.put(testPod('a/s7-7', { isReady: false }), testSlice('a/s7', ['10.1.0.1'])).sync(), 2)
})

test('a pod follows its EndpointSlice after the previous holder of its IP is deleted', () => {
  const cluster = new TestCluster({ qualifiedNames: true })
  cluster.put(testService('a/db', undefined, { selector: {} }), testPod('a/new'), testPod('a/old')).sync()
  cluster.deletePod('a/old')
  cluster.sync()
  assert.deepEqual(cluster.put(testSlice('a/db', ['10.1.0.1'])).sidecarTexts('a/new'), ['a_db:8080'])
})

/**
 * Tests finding the server pods that would block a rollout forever.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatKubeTimestamp, type Pod } from '../api/resources.ts'
import { podsBlockingRollout } from './stuck-rollout.ts'

const NOW_MS = Date.parse('2026-01-01T12:00:00Z')
const LONG_AGO = formatKubeTimestamp(NOW_MS - 60_000)
const JUST_NOW = formatKubeTimestamp(NOW_MS - 1_000)

interface Given {
  readonly revision: string
  readonly ready?: boolean
  /** Time of the pod's last state change. */
  readonly since?: string
  readonly servers?: number
}

/** Builds pods in ordinal order. */
const podsOf = (...given: readonly Given[]): readonly Pod[] =>
  given.map(({ revision, ready = false, since = LONG_AGO, servers = 3 }, number) => ({
    metadata: {
      name: `consul-server-${number}`,
      labels: { 'controller-revision-hash': revision },
      annotations: { 'hanse/servers': String(servers) },
    },
    status: {
      conditions: [{ type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: since }],
      containerStatuses: [{ state: { running: { startedAt: since } } }],
    },
  }))

const namesOf = (pods: readonly Pod[]) => podsBlockingRollout(pods, NOW_MS).map(({ metadata }) => metadata.name)

test('podsBlockingRollout() finds outdated pods that never became ready and deadlock with their replacement', () => {
  const pods = podsOf({ revision: 'wrong' }, { revision: 'wrong' }, { revision: 'right' })
  assert.deepEqual(namesOf(pods), ['consul-server-0', 'consul-server-1'])
})

test('podsBlockingRollout() finds the former single server once the additional servers have started', () => {
  const before = { revision: 'one', ready: true, servers: 1 }
  const three = { revision: 'three' }
  assert.deepEqual(namesOf(podsOf(before, three, three)), ['consul-server-0'])
  assert.deepEqual(namesOf(podsOf(before, three, { ...three, since: JUST_NOW })), [])
})

test('podsBlockingRollout() returns nothing while a pod is ready, or was ready recently', () => {
  const [old, young] = [{ revision: 'old', ready: true }, { revision: 'young' }]
  assert.deepEqual(namesOf(podsOf(old, old, young)), [])
  assert.deepEqual(namesOf(podsOf({ ...old, ready: false }, old, young)), [])
  assert.deepEqual(namesOf(podsOf({ ...old, ready: false, since: JUST_NOW }, { ...old, ready: false }, young)), [])
  assert.deepEqual(namesOf(podsOf(young, young, young)), [])
  assert.deepEqual(namesOf([]), [])
})

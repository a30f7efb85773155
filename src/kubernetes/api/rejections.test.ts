/**
 * Tests which failures make a reconciler back off.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clientError } from '#client'
import { kubernetesError } from '../errors.ts'
import { isRejection, throwMostUrgent } from './rejections.ts'

const ofServers = (method: string, statusCode: number, body: string) =>
  clientError('API_STATUS', { method, path: '/v1/config', statusCode, body })
const ofKubernetes = (statusCode: number, reason: string) =>
  kubernetesError('KUBE_STATUS', { method: 'PATCH', path: '/api/v1/namespaces/shop/services/a', statusCode, reason })

test("an object's rejection never hides another one's transient failure", () => {
  const invalid = ofServers('PUT', 500, 'invalid')
  const rejections = [invalid, new Error('kept', { cause: invalid }), ofKubernetes(403, 'exceeded quota')]
  assert.ok(rejections.every(isRejection))
  for (const transient of [
    ofServers('GET', 500, 'No path to datacenter'),
    ofServers('PUT', 500, 'No cluster leader'),
    ofServers('PUT', 500, 'No path to datacenter'),
    ofServers('PUT', 500, 'Remote DC has no server currently reachable: no gateway'),
    ofServers('PUT', 500, 'rpc error making call: EOF'),
    ofServers('PUT', 403, 'ACL not found'),
    ofKubernetes(403, 'User "controller" cannot patch resource "services"'),
    ofKubernetes(409, 'the object has been modified'),
    new Error('the config entry was modified concurrently'),
  ])
    assert.throws(() => throwMostUrgent([...rejections, transient]), transient)
})

/**
 * Test fixture: a cluster with the peering controller. Each `reconcile()` is like the first run of a new controller.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import type { TestContext } from 'node:test'
import { silentLogger, systemClock } from '#base'
import type { HttpClient } from '#client'
import { TestBed } from '../../../test/support/federation.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { startMesh } from '../../../test/support/peered-meshes.ts'
import { KubeApi } from '../api/kube-api.ts'
import { decodeSecretValue, encodeSecretData } from '../api/resources.ts'
import { buildDesiredAclObjects } from '../controller/acl/acl-objects.ts'
import { reconcilePeerings } from '../controller/peering/peerings.ts'
import { ControllerSettings } from '../controller/settings.ts'
import type { PeeringResource } from '../definitions/peering-resources.ts'

const GROUP = '/apis/consul.hashicorp.com/v1alpha1'
export const secretPath = (name: string) => `/api/v1/namespaces/consul/secrets/${name}`
export const resourcePath = (plural: string, name: string, namespace = 'consul') =>
  `${GROUP}/namespaces/${namespace}/${plural}/${name}`

/** Starts two separate meshes whose datacenters have the same name. Their clients have the controller's ACL rules. */
export function startPeeringClusters(context: TestContext) {
  const start = async () => {
    const bed = new TestBed()
    context.after(() => bed.stop())
    const { datacenter: mesh } = await startMesh(bed, 'dc1', '')
    const [{ Name, Rules } = assert.fail()] = buildDesiredAclObjects(
      ControllerSettings.fromJson({}, '', { unknownKeys: 'skip' }),
    ).policies
    const SecretID = randomUUID()
    await mesh.client.expect('PUT', '/v1/acl/policy', { body: { Name, Rules } })
    await mesh.client.expect('PUT', '/v1/acl/token', { body: { SecretID, Local: true, Policies: [{ Name }] } })
    const client = mesh.as(SecretID)
    context.after(() => client.close())
    return startCluster(context, client)
  }
  return Promise.all([start(), start()])
}

async function startCluster(context: TestContext, client: HttpClient) {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const read = (path: string): PeeringResource | undefined => kube.objects.get(path)
  /** Stores a resource also where the fake server looks for the list of all namespaces. */
  const store = (path: string, object: PeeringResource) => {
    const listed = path.replace(/\/namespaces\/([^/]+)\/(\w+)\//, '/$2/$1.')
    const isGone = object.metadata.deletionTimestamp && !object.metadata.finalizers?.length
    if (isGone) for (const each of [path, listed]) kube.delete(each)
    else kube.objects.set(listed, kube.put(path, object))
    return object
  }
  const update = (path: string, { metadata, ...rest }: { readonly metadata?: object }) => {
    const before = read(path)
    const merged = { ...before, ...rest, metadata: { name: '', ...before?.metadata, ...metadata } }
    return store(path, JSON.parse(JSON.stringify(merged, (_, value) => value ?? undefined)))
  }
  kube.onPatch = (path, patch) => (path.startsWith(GROUP) ? update(path.replace(/\/status$/, ''), patch) : undefined)
  return {
    kube,
    client,
    read,
    update,
    secret: (name: string) => decodeSecretValue(kube.objects.get(secretPath(name)), 'token'),
    putSecret: (name: string, token = '') =>
      kube.put(secretPath(name), { metadata: { name, namespace: 'consul' }, data: encodeSecretData({ token }) }),
    reconcile: () =>
      reconcilePeerings({ namespace: 'consul', cluster: '' }, { api, client, clock: systemClock, log: silentLogger }),
  }
}

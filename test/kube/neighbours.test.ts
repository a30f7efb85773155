/**
 * Tests that two releases in one cluster and namespace do not manage, report or delete each other's objects.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'

const SERVER = { server: { replicas: 1 } }

let clusters: Clusters
let first: Installation
let second: Installation

before(() => {
  clusters = new Clusters()
  first = new Installation(clusters, 'dc1')
  second = new Installation(clusters, 'dc1', { release: 'second', name: 'second-consul' })
})
after(() => clusters?.end())

const secondValues = (controller: object) => ({ ...SERVER, controller, global: { tls: { enabled: true } } })

test('preflight reports that a second release cannot own the CRDs, and it runs alongside the first without them', async () => {
  first.apply({ ...SERVER, global: { name: 'consul', tls: { enabled: true } } })
  const preflight = 'hanse k8s preflight -context dc1 -release second -f second.json'
  clusters.write('second.json', secondValues({ enabled: true }))
  assert.throws(
    () => clusters.sh(preflight),
    /custom resources: owned by release "consul" in namespace "consul"\n.* set controller\.enabled to false here/,
  )
  clusters.write('second.json', secondValues({ enabled: false }))
  assert.doesNotMatch(clusters.sh(preflight), /PROBLEM/)
  second.apply(secondValues({ enabled: false }))
  await clusters.until('both are well', 'hanse k8s status -context dc1 -release second')
  await clusters.until('both are well', 'hanse k8s status -context dc1 -release consul')
  assert.throws(
    () => clusters.sh('hanse k8s status -context dc1'),
    /"consul", "second".*\n.*select a release with -release/,
  )
})

test("uninstalling one release with its data keeps the other's controller, Secrets and custom resources", async () => {
  const spec = { protocol: 'http' }
  const object = {
    apiVersion: 'consul.hashicorp.com/v1alpha1',
    kind: 'ServiceDefaults',
    metadata: { name: 'api' },
    spec,
  }
  clusters.write('api.json', object)
  clusters.sh(first.kubectl('apply --filename api.json'))
  const synced = first.kubectl('get servicedefaults api --no-headers')
  await clusters.until('it is synced', synced, (row) => row.split(/ +/)[1] === 'True')
  const secrets = first.kubectl('get secrets --selector managed-by=consul-k8s --output name')
  const before = clusters.sh(secrets).split('\n')

  const taken = clusters.sh('hanse k8s uninstall -context dc1 -release second -delete-data')
  assert.match(taken, /^ {2}secret\/second-consul-server-cert$/m)
  assert.deepEqual(
    clusters.sh(secrets).split('\n'),
    before.filter((name) => !name.startsWith('secret/second-')),
  )
  assert.match(clusters.sh(synced), /^api +True /)
  assert.match(clusters.sh(first.consul('config read -kind service-defaults -name api')), /"Protocol": "http"/)
  assert.doesNotMatch(clusters.sh('hanse k8s status -context dc1'), /PROBLEM/)
})

test('hanse k8s uninstall unblocks the deletion of a namespace after helm uninstall --no-hooks', () => {
  clusters.sh(`helm uninstall consul --no-hooks --kube-context dc1 --namespace ${first.namespace}`)
  clusters.sh(`kubectl --context dc1 delete namespace ${first.namespace} --wait=false`)
  clusters.sh('hanse k8s uninstall -context dc1')
  clusters.sh(`kubectl --context dc1 wait --for=delete namespace ${first.namespace} --timeout=100s`)
})

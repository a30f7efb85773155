/**
 * Tests what protects a release that is applied as plain manifests, as GitOps tools do, and what `helm uninstall` and
 * `helm rollback` do to a release of Helm.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { Installation, merged } from './installation.ts'

const VALUES = {
  global: { name: 'consul', defaults: '0.6', imageK8S: 'consul-k8s:1' },
  server: { replicas: 1 },
  controller: { replicas: 1 },
}
/** Drops the shorthand, and with it three of the four switches. */
const OMITTING = { global: { defaults: '', tls: { enabled: true } } }
const GUARD = 'validatingwebhookconfiguration consul-guard-consul'

let clusters: Clusters
let dc1: Installation

const kubectl = (command: string) => clusters.sh(dc1.kubectl(command))

/** Returns a command that prints the manifests, hooks included. */
function manifests(change = {}, release = 'consul'): string {
  clusters.write('values.json', merged(VALUES, change))
  return `helm template ${release} "$(hanse k8s chart)" --kube-version 1.30 --namespace consul --values values.json`
}

/** Applies the manifests, and returns all that kubectl prints. */
const apply = (change = {}, release = 'consul') =>
  clusters.sh(`${manifests(change, release)} | ${dc1.kubectl('apply --filename - 2>&1')} || true`)

/** The names and content of the objects that decide what runs. */
const installed = () =>
  kubectl(
    `get configmaps,services,deployments,statefulsets,roles --selector app=consul --output jsonpath='{range .items[*]}{.metadata.name}{.metadata.labels}{.data}{.spec}{.rules}{end}'`,
  )

const guardIsActive = () =>
  clusters.until('the guard is active', dc1.kubectl(`get ${GUARD} --output yaml`), (text) => /statefulsets/.test(text))

/** Creates a ServiceDefaults in the namespace "shop", and waits for its finalizer. */
async function createResource(): Promise<void> {
  const object = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind: 'ServiceDefaults', metadata: { name: 'api' } }
  clusters.write('api.json', { ...object, spec: { protocol: 'http' } })
  clusters.sh('kubectl --context dc1 create namespace shop && kubectl --context dc1 -n shop apply --filename api.json')
  await clusters.until('it has a finalizer', FINALIZERS, (text) => text.includes('finalizers.consul'))
}
const FINALIZERS = `kubectl --context dc1 -n shop get servicedefaults api --output jsonpath='{.metadata.finalizers}'`

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
})
after(() => {
  // The shared cleanup finds only releases of Helm.
  clusters.sh(`${manifests()} | ${dc1.kubectl('delete --ignore-not-found --wait=false --filename -')}`)
  clusters.end()
})

test('values without effect appear in the status and as an Event, and a change restarts nothing', async () => {
  clusters.sh('kubectl --context dc1 create namespace consul')
  assert.doesNotMatch(apply(), /^Error/im)
  const status = await clusters.until('nothing is wrong', 'hanse k8s status -context dc1')
  assert.match(status, /^WARNING +ignored value: global\.imageK8S: only Consul's chart supports it$/m)
  assert.match(clusters.sh('hanse k8s status -context dc1 -format json'), /"text": "global\.imageK8S: only/)
  const events = dc1.kubectl('get events --field-selector type=Warning,reason=ValuesIgnored')
  await clusters.until('the Event exists', events, (text) => /consul-release .*global\.imageK8S/.test(text))

  const generations = () => kubectl(`get deployments,statefulsets --output jsonpath='{..generation}'`)
  const earlier = generations()
  assert.doesNotMatch(apply({ global: { imageK8S: '' } }), /^Error/im)
  assert.equal(generations(), earlier)
  assert.doesNotMatch(clusters.sh('hanse k8s status -context dc1'), /ignored value/)
})

test('the uninstall hook does nothing if kubectl applies it', async () => {
  await createResource()
  kubectl('delete jobs --selector component=cleanup --cascade=foreground')
  apply()
  const logs = dc1.kubectl('logs --selector component=cleanup')
  await clusters.until('the Job has run', logs, (text) => text.includes('Nothing to clean up'))
  assert.match(clusters.sh(FINALIZERS), /finalizers\.consul/)
})

test('no object of a destructive change is applied, and the hook for Argo CD is rejected', async () => {
  await guardIsActive()
  const earlier = installed()
  const injector = () => kubectl('get mutatingwebhookconfigurations --output yaml')
  const webhooks = injector()
  const dryRun = `${manifests(OMITTING)} | ${dc1.kubectl('apply --dry-run=server --filename -')}`
  assert.throws(() => clusters.sh(dryRun), /cannot turn off ACLs by omitting/)
  assert.equal(injector(), webhooks)
  const moved = `${manifests()} --namespace default | kubectl --context dc1 apply --dry-run=server --filename -`
  assert.throws(() => clusters.sh(moved), /cannot move the release from namespace "consul" to "default"/)
  const changes: readonly (readonly [object, RegExp, string?])[] = [
    [{ global: { datacenter: 'dc9' } }, /cannot change global\.datacenter from "dc1" to "dc9"/],
    [OMITTING, /cannot turn off ACLs by omitting/],
    [{ server: { storage: '20Gi' } }, /cannot change server\.storage from 10Gi to 20Gi/],
    [{}, /cannot change the release name from "consul" to "other"/, 'other'],
    [{ global: { name: 'shore' } }, /cannot change global\.name .* Set global\.name to "consul"/],
  ]
  for (const [change, message, release] of changes) {
    const output = apply(change, release)
    assert.match(output, message)
    assert.equal(installed(), earlier)
    const [, cleanup] = /also run: kubectl (.*)/.exec(output) ?? []
    if (cleanup) kubectl(cleanup)
    assert.doesNotMatch(apply(), /^Error/im)
  }
  // Argo CD creates the hook before any other object. kubectl would reach it last.
  kubectl('delete clusterrole consul-guard-consul-check')
  const documents = clusters.sh(manifests({ global: { datacenter: 'dc9' } })).split('\n---\n')
  clusters.write('hook.yaml', documents.find((text) => text.includes('name: consul-guard-consul-check')) ?? '')
  assert.throws(() => kubectl('create --filename hook.yaml'), /cannot change global\.datacenter/)
  assert.doesNotMatch(apply(), /^Error/im)
})

test('while the controller is down, only guarded changes wait, until the guard is deleted', async () => {
  const down = { controller: { replicas: 0 } }
  kubectl('scale deployment consul-controller --replicas=0')
  kubectl('wait --for=delete pod --selector component=controller --timeout=90s')
  assert.doesNotMatch(apply(merged(down, { controller: { logLevel: 'debug' } })), /^Error/im)
  const lowered = merged(down, OMITTING)
  const earlier = installed()
  assert.match(apply(lowered), /failed calling webhook "manifests\.guard/)
  assert.equal(installed(), earlier)
  kubectl(`delete ${GUARD}`)
  assert.doesNotMatch(apply(lowered), /^Error/im)
  assert.notEqual(installed(), earlier)

  clusters.sh('hanse k8s uninstall -context dc1 -delete-data')
  clusters.sh(`${manifests()} | ${dc1.kubectl('delete --ignore-not-found --filename -')}`)
  clusters.clean(['dc1'])
})

test('helm uninstall frees the namespaces and keeps the config entries, and a rollback keeps the quorum', async (t) => {
  const values = merged(VALUES, { global: { defaults: '', tls: { enabled: false } } })
  const helm = (command: string) => clusters.sh(`helm ${command} --kube-context dc1 --namespace consul`)
  const entry = dc1.consul('config read -kind service-defaults -name api')
  dc1.apply(values)
  await clusters.until('nothing is wrong', 'hanse k8s status -context dc1')
  await createResource()
  await clusters.until('the entry exists', entry)
  const startedMs = performance.now()
  helm('uninstall consul')
  t.diagnostic(`helm uninstall: ${Math.round(performance.now() - startedMs)} ms`)
  assert.equal(clusters.sh(FINALIZERS), '')
  clusters.sh('kubectl --context dc1 delete namespace shop --timeout=60s')
  const kinds = 'jobs,clusterroles,clusterrolebindings,validatingwebhookconfigurations,mutatingwebhookconfigurations'
  assert.equal(kubectl(`get ${kinds} --selector app=consul --output name`), '')

  // A controller that syncs no custom resources leaves the stored entries alone.
  const idle = merged(values, { controller: { enabled: false } })
  dc1.apply(idle)
  assert.match(await clusters.until('the entry is still there', entry), /"Protocol": "http"/)
  await guardIsActive()
  kubectl('rollout status deployment/consul-controller --timeout=100s')
  dc1.apply(merged(idle, { server: { replicas: 3 } }))
  assert.throws(() => helm('rollback consul 1'), /cannot reduce server\.replicas from 3 to 1/)
  assert.equal(kubectl(`get statefulset consul-server --output jsonpath='{.spec.replicas}'`), '3')
})

test('helm uninstall ends although the image cannot be pulled', () => {
  clusters.clean(['dc1'])
  dc1.apply(merged(VALUES, { global: { image: 'hanse:missing', imagePullPolicy: 'Never' } }))
  const flags = '--kube-context dc1 --namespace consul'
  assert.throws(() => clusters.sh(`helm uninstall consul ${flags}`), /DeadlineExceeded/)
  assert.equal(clusters.sh(`helm list --uninstalling --deployed --failed --short ${flags}`), '')
  assert.equal(kubectl('get clusterroles,clusterrolebindings --selector app=consul --output name'), '')
  clusters.sh('hanse k8s uninstall -context dc1 -delete-data')
})

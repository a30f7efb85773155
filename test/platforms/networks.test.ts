/**
 * dc1 is dual-stack, has worker nodes and enforces NetworkPolicies. dc2 has only IPv6, and cluster DNS that cannot be edited.
 * Helm 4 installs both.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Clusters } from '../kube/clusters.ts'
import { putHelmInPath } from '../kube/newest-helm.ts'
import { FEDERATE } from '../kube/shared-federation.ts'
import { assertAllPassed, assertReadmeCalls, nameOf, setValues, VERIFY, verify } from './verification.ts'

putHelmInPath(4)
const clusters = new Clusters()
after(() => clusters.end())

function denyAll(namespace: string, ...policyTypes: string[]): string {
  const policy = {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'deny-all', namespace },
    spec: { podSelector: {}, policyTypes },
  }
  return `kubectl apply --context dc1 --filename - <<< '${JSON.stringify(policy)}'`
}

test('federate finds the values that both clusters need, and the example of the README works', (t) => {
  assert.match(clusters.sh('helm version --short'), /^v4/)
  const output = clusters.sh(FEDERATE)
  t.diagnostic(output)
  assert.match(output, /dc2: platform: setting dns.enableRedirection=true/)
  assertAllPassed(output)
  assert.match(output, /dc1: pods: ready on two nodes/)
  assert.equal(output.match(/^ok +dc1: split: /gm)?.length, 2, 'one for each IP family')
  assertReadmeCalls(clusters)
})

test('on its own, a secondary verifies a split with its own entries, and learns the value for mesh names', (t) => {
  setValues(clusters, { from: 'dc2', values: { 'dns.enableRedirection': false } })
  const found = verify(t, clusters, 'hanse k8s verify -context dc2')
  for (const each of found) if (each.values) setValues(clusters, each)
  assert.deepEqual(
    found.map((each) => `${each.level} ${nameOf(each)}`),
    ['problem dc2: mesh names'],
  )
})

test('a default deny in the release namespace is named, with the value that admits the mesh', (t) => {
  clusters.sh(denyAll('consul', 'Ingress'))
  const [problem] = verify(t, clusters, 'hanse k8s verify -context dc1')
  assert.match(problem?.cause ?? '', /NetworkPolicy consul\/deny-all/)
  setValues(clusters, problem!)
})

test('after both remedies all checks pass, also if a policy engine isolates each new namespace', () => {
  const engine = `for try in {1..100}; do ${denyAll('probe', 'Ingress', 'Egress')} && break; sleep 0.2; done`
  const output = clusters.sh(`(${engine}) 2> /dev/null & ${VERIFY} -test-namespace probe`)
  assert.match(output, /deny-all created/)
  assertAllPassed(output)
})

test('the webhook works in the host network', (t) => {
  setValues(clusters, { from: 'dc1', values: { 'connectInject.hostNetwork': true } })
  const controller = 'deployment/consul-controller --context dc1 --namespace consul'
  // The second rollout needs the ports that the first one holds.
  for (const step of ['status', 'restart', 'status']) clusters.sh(`kubectl rollout ${step} ${controller}`)
  assert.deepEqual(verify(t, clusters), [])
})

test('an interrupted run leaves nothing, and an existing namespace is not touched', () => {
  const inventory = () =>
    clusters.sh(
      'for dc in dc1 dc2; do kubectl get namespaces,pods,services,serviceintentions --namespace hello --context $dc --output name; done',
    )
  clusters.sh('kubectl create namespace only-dc2 --context dc2')
  const before = inventory()
  const interrupted = `exec 3< <(exec ${VERIFY}); pid=$!
    while read -ru 3 line; do case $line in *'dc1: pods'*) kill $pid;; esac; done; wait $pid`
  assert.throws(() => clusters.sh(interrupted), /ended with 130/)
  for (const name of ['hello', 'only-dc2'])
    assert.match(clusters.sh(`! ${VERIFY} -test-namespace ${name} 2>&1`), /^.*Cannot verify.*already exists.*\n$/)
  assert.equal(inventory(), before)
})

test('a run deletes the namespace of a killed run once that has expired', () => {
  for (const [name, year] of Object.entries({ killed: 2_000, concurrent: 3_000 })) {
    const metadata = {
      name,
      labels: { 'hanse/verify': name },
      annotations: { 'hanse/verify-expires': `${year}-01-01T00:00:00Z` },
    }
    clusters.sh(
      `kubectl create --context dc1 --filename - <<< '${JSON.stringify({ apiVersion: 'v1', kind: 'Namespace', metadata })}'`,
    )
  }
  assert.throws(() => clusters.sh('hanse k8s verify -context dc1 -test-namespace concurrent'), /if its run has ended/)
  const active =
    'kubectl get namespaces --context dc1 --selector hanse/verify --field-selector status.phase=Active --output name'
  assert.equal(clusters.sh(active), 'namespace/concurrent\n')
})

/**
 * dc1 runs Kubernetes 1.25 with a socket load balancer, and has no load balancers. dc2 enforces the Pod Security level
 * `restricted` and quotas on limits, and its load balancers close idle connections after 60 seconds.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Clusters } from '../kube/clusters.ts'
import { FEDERATE } from '../kube/shared-federation.ts'
import { assertAllPassed, assertReadmeCalls, nameOf, setValues, VERIFY, verify } from './verification.ts'

const clusters = new Clusters()
after(() => clusters.end())

/** Gains the flags that each run asks for. */
let federate = FEDERATE
const failingFederate = () => clusters.sh(`! ${federate} 2>&1`)

test('federate installs no privileged DaemonSet without its flag', (t) => {
  const output = failingFederate()
  t.diagnostic(output)
  assert.match(output, /Nothing was installed:[\s\S]*dc2: platform: .*NET_ADMIN.*\n +hint: pass -allow-privileged/)
  federate += ' -allow-privileged'
})

/** Interrupts the command at the first line with this text. Each line begins with its time. */
const federateUntil = (text: string) =>
  clusters.sh(`exec 3< <(exec ${federate} 2>&1); pid=$!
    while read -ru 3 line; do echo "$SECONDS s: $line"; case $line in *'${text}'*) kill $pid || :;; esac; done`)

test('a pending load balancer gets a hint with flags', (t) => {
  const output = federateUntil('again with: ')
  t.diagnostic(output)
  const [, flags] = /run the command again with: (.*)/.exec(output) ?? []
  assert.ok(flags)
  federate += ` ${flags}`
})

test("federate names the limits that the new namespace's quota requires", (t) => {
  const output = federateUntil('server.resources.limits')
  t.diagnostic(output)
  assert.match(output, /Warning: dc2: StatefulSet consul\/consul-server: /)
  for (const value of new Set(output.match(/[\w.]+\.resources\.limits\.\w+=\w+/g)))
    federate += ` -secondary-set ${value}`
})

test('federate fails because a socket load balancer skips routing, and passes after the remedy', (t) => {
  const output = failingFederate()
  t.diagnostic(output)
  assert.deepEqual(output.match(/(?<=^PROBLEM +)\w+: [\w ]+/gm), ['dc1: split'])
  assert.match(output, /likely cause: Cilium's socket load balancer.*\n.*bpf-lb-sock-hostns-only/)
  assert.doesNotMatch(output, /^Federated/m)
  const patch = JSON.stringify({ data: { 'bpf-lb-sock-hostns-only': 'true' } })
  clusters.sh(`kubectl patch configmap cilium-config --context dc1 --namespace kube-system --patch '${patch}'`)
  assertAllPassed(clusters.sh(federate))
})

test('the example of the README works', () => assertReadmeCalls(clusters))

test('without the redirector, verify names Pod Security and the values', (t) => {
  setValues(clusters, {
    from: 'dc2',
    values: { 'connectInject.cni.enabled': false, 'connectInject.cni.namespace': '' },
  })
  const [problem] = verify(t, clusters, 'hanse k8s verify -context dc2')
  assert.match(problem?.cause ?? '', /^Pod Security/)
  // The redirector installs these rules too.
  setValues(clusters, { from: 'dc2', values: { ...problem?.values, 'dns.enableRedirection': true } })
})

test('after that remedy, only an idle connection through the load balancer fails', (t) => {
  const found = verify(t, clusters, `${VERIFY} -idle 70s`)
  assert.deepEqual(found.map(nameOf), ['dc1 to dc2: idle connection'])
  assert.match(found[0]?.cause ?? '', /load balancer of dc2/)
})

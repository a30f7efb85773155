/**
 * A federation that is set up from Git alone. Each test leaves the two clusters federated, and the caller working.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { applyEverything, CALL, declareFederation, removeFederation } from './declared-federation.ts'

/** Left out are the kinds that Kubernetes itself rewrites all the time, such as Leases and Events. */
const KINDS = `customresourcedefinitions,clusterroles,clusterrolebindings,priorityclasses,mutatingwebhookconfigurations,
  validatingwebhookconfigurations,roles,rolebindings,serviceaccounts,secrets,configmaps,services,poddisruptionbudgets,
  deployments,statefulsets,jobs,pods,proxydefaults,serviceintentions,serviceresolvers`.replaceAll(/\s/g, '')

let clusters: Clusters

before(async () => {
  clusters = new Clusters()
  await declareFederation(clusters)
})

after(async () => {
  if (clusters) await removeFederation(clusters)
  clusters?.end()
})

/** The version of each object. A pod's version also changes when one of its containers restarts. */
function versions(): readonly string[] {
  const columns = 'KIND:.kind,NAMESPACE:.metadata.namespace,NAME:.metadata.name,VERSION:.metadata.resourceVersion'
  return clusters.names.flatMap((name) =>
    clusters
      .sh(`kubectl get ${KINDS} --context ${name} --all-namespaces --no-headers --output custom-columns=${columns}`)
      .split('\n')
      .filter((line) => !line.includes(' kube-system '))
      .map((line) => `${name} ${line.replaceAll(/ +/g, ' ')}`),
  )
}

async function assertHealthy(): Promise<void> {
  for (const name of clusters.names) await clusters.until(`${name} has no problem`, `hanse k8s status -context ${name}`)
}

test('the declared member joins, is called across clusters, and may publish only what it was granted', async () => {
  await assertHealthy()
  assert.match(clusters.sh(CALL), /^hello from server-/)
  const publishes = async (namespace: string, reason: string) => {
    const metadata = { name: 'cart', namespace }
    const defaults = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind: 'ServiceDefaults', metadata }
    const items = [
      { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } },
      { ...defaults, spec: { protocol: 'http' } },
    ]
    clusters.write('cart.json', { apiVersion: 'v1', kind: 'List', items })
    clusters.sh('kubectl apply --context dc2 --filename cart.json')
    const condition = `--output jsonpath='{.status.conditions[?(@.type=="Published")]}'`
    const resource = `servicedefaults cart --context dc2 --namespace ${namespace}`
    await clusters.until(reason, `kubectl get ${resource} ${condition}`, (output) => output.includes(reason))
    clusters.sh(`kubectl delete ${resource}`)
  }
  await publishes('shop', '"status":"True"')
  await publishes('billing', 'NotGrantedError')
})

test('applying everything again changes nothing', async () => {
  await assertHealthy()
  const before = versions()
  assert.ok(before.some((line) => line.startsWith('dc1 Secret consul consul-invitation-dc2 ')))
  await applyEverything(clusters)
  await assertHealthy()
  assert.deepEqual(versions(), before)
})

test('the member restarts without its invitation, and the primary writes no other', async () => {
  const secret = 'secret consul-invitation-dc2 --context dc1 --namespace consul'
  clusters.sh(`kubectl delete ${secret}`)
  const member = '--context dc2 --namespace consul'
  await clusters.shAsync(`set -e
    kubectl delete secret consul-invitation ${member}
    kubectl delete pod consul-server-0 ${member}`)
  await assertHealthy()
  await clusters.until('the call succeeds', CALL)
  assert.equal(clusters.sh(`kubectl get ${secret} --ignore-not-found`), '')
})

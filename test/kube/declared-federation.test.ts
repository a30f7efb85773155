/**
 * A federation that is set up from Git alone. Each test leaves the two clusters federated, and the caller working.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { APPLY_MESH, applyEverything, CALL, declareFederation, removeFederation } from './declared-federation.ts'
import { readThroughUi } from './ui-session.ts'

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
  // The controller writes this condition some seconds after the others.
  clusters.sh('kubectl wait --for condition=Enforceable serviceintentions/server --context dc1 --namespace hello')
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

/** Binds a user to a role in both clusters. @returns a function that makes a command run as that user */
function userWith(role: string): (command: string) => string {
  const config = JSON.parse(clusters.sh('kubectl config view --raw --output json'))
  for (const { user } of config.users) user.as = role
  clusters.write(`kubeconfig-${role}`, config)
  for (const name of clusters.names) {
    clusters.sh(`kubectl create clusterrolebinding test-${role} --clusterrole consul-${role} --user ${role} --dry-run=client --output json |
      kubectl apply --context ${name} --filename -`)
  }
  return (command) => `export KUBECONFIG=kubeconfig-${role}; ${command}`
}

const assertDenied = (command: string) => assert.throws(() => clusters.sh(command), /forbidden|denied|do not have/i)

test('a viewer reads the status and the traffic and opens the UI, but changes nothing and reads no secret', async () => {
  const viewer = userWith('viewer')
  for (const name of clusters.names) {
    for (const command of ['k8s status', 'k8s check', 'federation status'])
      await clusters.until(`${command} works in ${name}`, viewer(`hanse ${command} -context ${name}`))
  }
  await clusters.until('the traffic shows', `${CALL}; ${viewer('hanse traffic -edges -context dc1')}`, (text) =>
    /client.*server/.test(text),
  )
  const self = clusters.sh(viewer(readThroughUi('hanse k8s ui -context dc1', '/v1/acl/token/self')))
  assert.match(self, /<html[\s\S]*"hanse-viewer"[\s\S]*"ExpirationTime"/)

  const inRelease = '--context dc1 --namespace consul'
  for (const command of [
    'hanse intention create -deny -context dc1 hello/client hello/other',
    'hanse kv put -context dc1 a b',
    'hanse acl token list -context dc1',
    'hanse keyring -list -context dc1',
    'hanse members -context dc1 -use-management-token',
    'hanse members -context dc1 -access-role operator',
    `kubectl get secrets ${inRelease}`,
    `kubectl get configmap consul-server-config ${inRelease}`,
    `kubectl exec consul-server-0 ${inRelease} -- true`,
    `kubectl create token consul-controller ${inRelease}`,
    'kubectl delete serviceintentions server --context dc1 --namespace hello',
  ])
    assertDenied(viewer(command))
})

test('a role’s ServiceAccount cannot log in as a service', () => {
  const viewer = userWith('viewer')
  const login = `kubectl create token consul-access-viewer --context dc1 --namespace consul > jwt
    hanse login -context dc1 -method consul-k8s-auth-method -bearer-token-file jwt -token-sink-file token`
  assert.throws(() => clusters.sh(viewer(login)), /403|denied|invalid/i)
})

test('an operator follows the runbook for a stolen key, while the resources are applied again and again', async () => {
  const operator = userWith('operator')
  const runbook = new Page('docs/reference/leaked-credentials.md')
  await clusters.until('the call succeeds', CALL)
  await assert.rejects(
    clusters.shAsync(operator('hanse intention block -context dc2 hello/client')),
    /run the command in the primary/,
  )
  const blocked = await clusters.shAsync(operator(runbook.command('block')))
  assert.match(blocked, /^Blocked: hello_client => \*\nAcknowledged by all affected proxies: .* in dc2/)

  let isBlocked = true
  const outputs: string[] = []
  const repeat = async (step: () => Promise<unknown>, pauseMs: number) => {
    while (isBlocked) await Promise.all([step(), delay(pauseMs)])
  }
  const loops = Promise.all([
    repeat(async () => outputs.push(await clusters.shAsync(`${CALL} 2>&1 || true`)), 500),
    // The webhook rejects resources while the controllers restart.
    repeat(() => clusters.shAsync(`(${APPLY_MESH}) || true`), 3_000),
  ])
  try {
    const restart = (name: string) =>
      clusters.shAsync(`set -e; in='--context ${name} --namespace consul'
        kubectl delete pods $in --selector 'component in (server, controller)'
        kubectl rollout status statefulsets,deployments $in --timeout 240s`)
    await Promise.all(clusters.names.map(restart))
    await clusters.until('the resources are accepted', APPLY_MESH)
    for (const name of clusters.names)
      await clusters.until(`${name} is current`, operator(`hanse connect status -wait -context ${name}`))
    outputs.push(await clusters.shAsync(`${CALL} 2>&1 || true`))
  } finally {
    isBlocked = false
    await loops
  }
  assert.deepEqual(
    outputs.filter((each) => each.includes('hello from')),
    [],
  )
  assert.match(outputs.at(-1) ?? '', /403 Forbidden|Connection (?:refused|reset)/)

  await clusters.shAsync(operator('hanse intention block -local -wait -context dc2 hello/client hello/server'))
  await clusters.shAsync(operator(runbook.command('unblock')))
  assert.throws(() => clusters.sh(CALL), /403 Forbidden|Connection (?:refused|reset)/)
  await clusters.shAsync(operator('hanse intention unblock -local -wait -context dc2 hello/client hello/server'))
  await clusters.until('the call succeeds', CALL)
})

test('an operator cannot make itself an administrator', () => {
  const operator = userWith('operator')
  for (const command of [
    'hanse acl token create -context dc1 -policy-name global-management',
    'hanse members -context dc1 -access-role administrator',
    'hanse federation invite -context dc1 -dc dc3',
    'kubectl annotate serviceaccount consul-access-operator --context dc1 --namespace consul --overwrite a=b',
    'kubectl create clusterrolebinding mine --clusterrole consul-administrator --user operator --context dc1',
    'kubectl delete proxydefaults global --context dc1 --namespace consul',
  ])
    assertDenied(operator(command))
})

test('a member’s administrator has no rights in the primary, and its roles work while the primary is down', async () => {
  const [viewer, administrator] = [userWith('viewer'), userWith('administrator')]
  assertDenied(administrator('hanse kv put -context dc2 -datacenter dc1 a b'))
  clusters.sh(administrator('hanse kv put -context dc1 -datacenter dc2 a b'))
  const servers = 'statefulset consul-server --context dc1 --namespace consul'
  await clusters.shAsync(`kubectl scale ${servers} --replicas 0
    kubectl wait --for delete pod/consul-server-0 --context dc1 --namespace consul --timeout 120s`)
  try {
    assert.equal(clusters.sh(administrator('hanse kv get -context dc2 a')), 'b\n')
    assert.match(clusters.sh(viewer('hanse catalog services -context dc2')), /server/)
  } finally {
    await clusters.shAsync(`kubectl scale ${servers} --replicas 1; kubectl rollout status ${servers} --timeout 240s`)
  }
})

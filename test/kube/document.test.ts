/**
 * Runs the parts of the manual that install or uninstall Hanse on two real clusters: the install command with an
 * interruption, uninstalling, joining from behind NAT, and Helm with the federation secret or an invitation.
 * The `manual-*` files run the pages that start from a running federation.
 */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { seconds } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import { Page } from '../support/pages.ts'
import { Clusters, RELEASE_IMAGE } from './clusters.ts'
import { Installation } from './installation.ts'

const STATUS_INTERRUPTED = 130

const byHand = new Page('docs/reference/federation-secret.md')
const uninstalling = new Page('docs/operations/uninstall.md')

let clusters: Clusters
let dc1: Installation

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
})
after(() => clusters?.end())

async function timed(t: TestContext, what: string, run: () => unknown): Promise<void> {
  const startedMs = performance.now()
  await run()
  t.diagnostic(`${what}: ${seconds(performance.now() - startedMs)}`)
}

test('the image has the tag that the chart installs', () => {
  // The suite has already built the image with this tag.
  assert.ok(
    clusters
      .sh('helm template consul "$(hanse k8s chart)" --set global.tls.enabled=true')
      .includes(`image: "${RELEASE_IMAGE}"`),
  )
})

test('two clusters are federated by one command, which resumes after an interruption', async (t) => {
  const page = new Page('docs/get-started/second-cluster.md')
  const federate = page.example('federate').command
  const steps = (output: string) => output.match(/^\d\./gm)?.length
  // Interrupts the command while Helm installs the secondary.
  const broken = `exec 3< <(exec ${federate}); pid=$!
    while read -ru 3 line; do case $line in 5.*) kill $pid;; esac; done; wait $pid`
  await timed(t, 'hanse k8s install, broken off at the secondary', () =>
    assert.throws(() => clusters.sh(broken), new RegExp(`ended with ${STATUS_INTERRUPTED}`)),
  )
  await timed(t, 'once more, to its end', () => assert.equal(steps(clusters.sh(federate)), 8))
  if (LONG) await timed(t, 'with nothing left to do', () => assert.equal(steps(clusters.sh(federate)), 8))
  await page.until('status', clusters)
  for (const name of clusters.names) await clusters.until('all is well', `hanse k8s status -context ${name}`)
})

test('a secondary is uninstalled, with or without its data, and retired', async (t) => {
  await timed(t, 'hanse k8s uninstall', async () => {
    const left = await uninstalling.run('uninstall', clusters)
    for (const kept of ['persistentvolumeclaim/data-consul-consul-server-0', 'secret/consul-invitation']) {
      assert.ok(left.includes(`\n  ${kept}\n`), `${kept} is not among what is left:\n${left}`)
    }
  })
  await uninstalling.run('delete-data', clusters)
  const remains = clusters.sh(
    'kubectl get secrets,persistentvolumeclaims,pods,services --context dc2 --namespace consul --output name',
  )
  // The invitation was applied from outside the release, so it is kept.
  assert.equal(remains, 'secret/consul-invitation\n')
  clusters.sh('kubectl delete namespace consul --context dc2')
  await new Page('docs/operations/members.md').run('leave', clusters)
})

test('a cluster joins without a load balancer, through a tunnel', async (t) => {
  const page = new Page('docs/guides/outbound-only.md')
  const change = (command: string) => `${command} -secondary-set server.replicas=1`
  await timed(t, 'hanse k8s install -outbound-only', () => page.run('install', clusters, { change }))
  await page.until('status', clusters)
  assert.doesNotMatch(clusters.sh('kubectl get services --context dc2 --namespace consul'), /LoadBalancer/)
  clusters.clean(['dc2'])
})

test('the primary is installed by hand, and reuses the data of an earlier installation', async (t) => {
  clusters.sh(dc1.consulAsManager('kv put kept before'))
  clusters.sh('hanse k8s uninstall -context dc1')
  clusters.write('values.yaml', byHand.text('values.yaml'))
  clusters.write('proxydefaults.yaml', byHand.text('proxydefaults.yaml'))
  const [apply = '', get = ''] = byHand.commands('apply-defaults')
  const install = async () => {
    assert.doesNotMatch(await byHand.run('install-primary', clusters), /PROBLEM/)
    await clusters.until('the API takes objects', apply)
    await clusters.until('ProxyDefaults is synced', get, (text) => /^global +True /m.test(text))
  }
  await timed(t, 'the primary, with config entries', install)
  await clusters.until('the data is there', dc1.consulAsManager('kv get kept'), (text) => text === 'before\n')
  // This data lists dc2 as invited, so dc2 could not join with the federation secret below.
  clusters.clean(['dc1'])
  await install()
})

test('a snapshot is saved and restored', async () => {
  const page = new Page('docs/operations/snapshots.md')
  clusters.sh(dc1.consulAsManager('kv put kept before'))
  await page.run('save', clusters)
  clusters.sh(dc1.consulAsManager('kv put kept after'))
  await page.run('preview', clusters)
  await page.run('restore', clusters)
  assert.equal(clusters.sh(dc1.consulAsManager('kv get kept')), 'before\n')
})

test('the secondary is installed by hand, and each reads the other', async (t) => {
  await byHand.until('copy-secret', clusters)
  const apiUrl = clusters.sh(byHand.command('api-url'))
  const values = byHand.text('config-cluster2.yaml').replace('<kubernetes-api-url-of-secondary>', apiUrl)
  clusters.write('config-cluster2.yaml', values)
  const [members = '', ofDc2 = '', ofDc1 = '', status = ''] = byHand.commands('verify-clusters')
  await timed(t, 'the secondary, until each reads the other', async () => {
    assert.doesNotMatch(await byHand.run('install-secondary', clusters), /PROBLEM/)
    for (const read of [ofDc2, ofDc1])
      await clusters.until('one reads the other', read, (text) => /^mesh-gateway$/m.test(text))
  })
  for (const name of clusters.names) clusters.sh(`hanse k8s dns -context ${name}`)
  const alive = (text: string) => text.match(/ alive /g)?.length === 6
  await clusters.until('all servers are alive', members, alive)
  await clusters.until('all is well', status)
  // Neither command changes anything that was installed.
  await new Page('docs/reference/problems.md').run('replace-secret', clusters)
  clusters.sh('hanse k8s upgrade -context dc1')
  await clusters.until('all servers are alive', members, alive)
})

test('with flat names, admission warns of a Service that would rename running pods', () => {
  clusters.sh(`set -eo pipefail
    kubectl create namespace shop --context dc2
    kubectl label namespace shop consul.hashicorp.com/connect-inject=true --context dc2
    hanse example api | kubectl apply --context dc2 --filename -
    kubectl rollout status deployment/api-blue --context dc2 --namespace shop --timeout 240s`)
  const expose = 'kubectl expose deployment api-blue --port 8080 --context dc2 --namespace shop --dry-run=server 2>&1'
  assert.match(clusters.sh(expose), /^Warning: .*changes the identity/m)
})

test('the API server accepts the examples of a splitter and a resolver', () => {
  for (const name of ['canary', 'failover'])
    clusters.sh(`set -o pipefail; hanse example ${name} | kubectl apply --context dc2 --dry-run=server --filename -`)
})

test('two new clusters are federated with Helm and an invitation', async (t) => {
  const page = new Page('docs/guides/federate.md')
  const change = (command: string) => `${command} --set server.replicas=1,meshGateway.replicas=1`
  clusters.clean(clusters.names)
  clusters.write('primary.yaml', page.text('primary.yaml'))
  clusters.write('proxydefaults.yaml', page.text('proxydefaults.yaml'))
  clusters.write('invited.yaml', page.text('invited.yaml'))
  await timed(t, 'both clusters, with Helm', async () => {
    await page.run('values', clusters)
    await page.run('install-primary', clusters, { change })
    await page.until('apply-defaults', clusters)
    await page.run('namespace', clusters)
    await clusters.until('the gateway has an address', 'hanse k8s status -context dc1')
    await page.run('invite', clusters)
    await page.run('preflight', clusters)
    await page.run('install-secondary', clusters, { change })
    await page.until('status', clusters)
  })
})

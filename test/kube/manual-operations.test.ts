/**
 * Follows the manual's pages on team access, snapshots, backups and monitoring. It only plans a rotation, because the
 * federation is shared: trust-guide.test.ts rotates, and recovery.test.ts rebuilds a cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Page, type Shell } from '../support/pages.ts'
import { CALL, withHello } from './hello.ts'

const OPERATOR_KINDS = ['ServiceMonitor', 'PodMonitor', 'PrometheusRule']
const hello = withHello()

/** Returns the shell of a user who is only in this group. */
function memberOf(group: string): Shell {
  const clusters = hello()
  const config = JSON.parse(clusters.sh('kubectl config view --raw --output json'))
  for (const { user } of config.users) Object.assign(user, { as: `member-of-${group}`, 'as-groups': [group] })
  clusters.write(`kubeconfig-${group}`, config)
  return { try: (command) => clusters.try(`export KUBECONFIG=kubeconfig-${group}; ${command}`) }
}

/** A CRD with the name of one of the Prometheus Operator's, which accepts any content. */
function operatorCrd(kind: string): object {
  const [group, plural] = ['monitoring.coreos.com', `${kind.toLowerCase()}s`]
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1', served: true, storage: true, schema }]
  return {
    ...{ apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition' },
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: 'Namespaced', names: { kind, plural }, versions },
  }
}

async function untilHealthy(): Promise<void> {
  for (const name of hello().names) await hello().until(`${name} is healthy`, `hanse k8s status -context ${name}`)
  await hello().until('the call succeeds', CALL)
}

test('team access', async () => {
  const page = new Page('docs/guides/team-access.md')
  const [developer, onCall] = [memberOf('developers'), memberOf('on-call')]
  await page.run('bind', hello())
  try {
    await page.until('read', developer)
    await page.run('denied', developer)
    await page.run('write', onCall)
  } finally {
    await page.run('undo', hello())
  }
  assert.match((await developer.try('hanse members -context dc1')).output, /you have none of the roles/)
})

test('the plan of a rotation', async () => {
  assert.match(await new Page('docs/operations/rotate.md').run('plan', hello()), /^ +dc2 +invitation /m)
})

test('snapshots', async () => {
  const clusters = hello()
  const page = new Page('docs/operations/snapshots.md')
  clusters.sh('hanse kv put -context dc1 kept before')
  await page.run('save', clusters)
  clusters.sh('hanse kv put -context dc1 kept after')
  await page.run('preview', clusters)
  await page.run('restore', clusters)
  assert.equal(clusters.sh('hanse kv get -context dc1 kept'), 'before\n')
  clusters.sh('hanse kv delete -context dc1 kept')
  await untilHealthy()
})

test('backups', async () => {
  const clusters = hello()
  const page = new Page('docs/operations/backups.md')
  // The page's undo keeps the backups, and those of an earlier run have another key.
  const deleteBackups = () =>
    clusters.sh('kubectl exec consul-server-0 --context dc1 --namespace consul -- rm -rf /consul/data/backups')
  deleteBackups()
  await page.run('keygen', clusters)
  try {
    await page.run('enable', clusters)
    await page.until('download', clusters)
    await page.run('check', clusters)
  } finally {
    await page.run('undo', clusters)
  }
  assert.doesNotMatch(clusters.sh('helm get manifest consul --kube-context dc1 --namespace consul'), /age1/)
  deleteBackups()
  await untilHealthy()
})

test('monitoring', async (t) => {
  const clusters = hello()
  const page = new Page('docs/operations/monitoring.md')
  clusters.write('crds.json', { apiVersion: 'v1', kind: 'List', items: OPERATOR_KINDS.map(operatorCrd) })
  const crds = '--context dc1 --filename crds.json'
  clusters.sh(`kubectl create ${crds} && kubectl wait --for condition=Established ${crds}`)
  t.after(() => clusters.sh(`kubectl delete ${crds}`))
  try {
    await page.run('enable', clusters)
    await page.run('alerts', clusters)
    await page.run('monitors', clusters)
    await page.until('token', clusters)
    const inRelease = '--context dc1 --namespace consul'
    assert.match(clusters.sh(`kubectl get prometheusrule hanse ${inRelease} --output yaml`), /\{\{ \$value /)
    const scrape = `fetch('https://localhost:8501/v1/agent/metrics?format=prometheus', { headers: { 'X-Consul-Token': require('fs').readFileSync(0, 'utf8') } }).then((r) => r.text()).then(console.log)`
    await clusters.until(
      'the token reads the metric that the page names',
      `kubectl get secret consul-metrics-acl-token ${inRelease} --output jsonpath='{.data.token}' | base64 -d |
        kubectl exec --stdin consul-server-0 ${inRelease} -- env NODE_EXTRA_CA_CERTS=/consul/tls/ca/tls.crt node -e "${scrape}"`,
      (text) => /^hanse_federation_problems\S* 0$/m.test(text),
    )
    await page.run('dashboard', clusters)
    assert.ok(JSON.parse(clusters.sh('cat hanse-dashboard.json')).panels.length > 0)
  } finally {
    await page.run('undo', clusters)
  }
  await untilHealthy()
})

/**
 * Runs the manual's Kubernetes sections on federation trust with two real clusters: rotation, conversion, a leak,
 * cert-manager, joining with Helm, and promotion.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, test } from 'node:test'
import { Page } from '../support/pages.ts'
import { startCertManager } from './cert-manager.ts'
import { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'
import {
  allowWeb,
  changedKeys,
  deployApplications,
  restartEverything,
  untilAnswered,
  untilHealthy,
  untilSynced,
  withoutFailedCalls,
} from './trust.ts'

const withHelm = new Page('docs/guides/federate.md')
const SMALL = { server: { replicas: 1 }, meshGateway: { replicas: 1 }, controller: { replicas: 1 } }
/** The primary of this test has these values in place of those from `hanse k8s values`. */
const LIKE_PRIMARY = {
  global: {
    name: 'consul',
    enableConsulNamespaces: true,
    acls: { manageSystemACLs: true },
    gossipEncryption: { autoGenerate: true },
  },
  connectInject: { enabled: true },
}

let clusters: Clusters
let dc1: Installation
let dc2: Installation

const untilMembers = (what: string, expected: RegExp) =>
  clusters.until(what, 'hanse federation members -context dc1', (text) => expected.test(text))
const rolledOut = (each: Installation) =>
  clusters.sh(
    ['statefulset/consul-server', 'deployment/consul-controller']
      .map((what) => each.kubectl(`rollout status ${what}`))
      .join(' && '),
  )

/** Whether the servers of a datacenter accept a token. */
function isAccepted(each: Installation, token = ''): boolean {
  clusters.write('token', token)
  const read = `exec --stdin consul-server-0 -- sh -c 'CONSUL_HTTP_TOKEN=$(cat) hanse acl token read -self 2>&1 || true'`
  const output = clusters.sh(`${each.kubectl(read)} < token | grep -v SecretID`)
  assert.match(output, /AccessorID|ACL not found/)
  return output.includes('AccessorID')
}

before(async () => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
  clusters.write('small.json', SMALL)
  const values = '-primary-values small.json -secondary-values small.json'
  clusters.sh(`hanse k8s federate -primary-context dc1 -secondary-context dc2 -invite=false -verify=false ${values}`)
  deployApplications(clusters)
  allowWeb(clusters, 'dc2', 'api')
  await untilAnswered(clusters)
})
after(() => clusters?.end())

test('a rotation updates the federation secret and its copy, and every pod can restart', async (t) => {
  const before = [dc1.secrets(), dc2.secrets()] as const
  const page = new Page('docs/operations/rotate.md')
  // The page shows the plan for an invited member, which manual-operations.test.ts compares.
  assert.match(clusters.sh(page.example('plan').command), /^ +dc2 +secret /m)
  await withoutFailedCalls(clusters, t, () => page.run('rotate', clusters))
  const inSecret = (...keys: readonly string[]) => keys.map((key) => `consul-federation/${key}`)
  assert.deepEqual(changedKeys(before[0], dc1.secrets()), [
    'consul-acl-replication-acl-token/token',
    ...inSecret('caCert', 'caKey', 'gossipEncryptionKey', 'replicationToken'),
    'consul-gossip-encryption-key/key',
  ])
  assert.deepEqual(changedKeys(before[1], dc2.secrets()), inSecret('gossipEncryptionKey', 'replicationToken'))
  await restartEverything(clusters, dc1, dc2)
  await untilAnswered(clusters)
  await untilHealthy(clusters, dc1, dc2)
  assert.equal(isAccepted(dc1, before[0].get('consul-federation/replicationToken')), false)
})

test('a secondary is converted without a failed call, and loses its auth method in the primary', async (t) => {
  const methods = 'hanse acl auth-method list -context dc1'
  assert.match(clusters.sh(methods), /auth-method-dc2/)
  await withoutFailedCalls(clusters, t, async () => {
    await withHelm.run('invite', clusters)
    await new Page('docs/reference/federation-secret.md').run('convert-cluster', clusters)
    rolledOut(dc2)
    await untilMembers('dc2 is converted', /^dc2 +secondary +invitation \(converted\)/m)
    await clusters.until('the auth method is gone', methods, (text) => !/auth-method-dc2/.test(text))
  })
  await untilHealthy(clusters, dc1, dc2)
  // An entry that does not change needs no grant.
  await untilSynced(clusters, 'dc2', 'api', /^True/)
  allowWeb(clusters, 'dc2', 'billing')
  await untilSynced(clusters, 'dc2', 'billing', /^False NotGrantedError/)
  clusters.sh('hanse federation grant -context dc1 -dc dc2 -add ""')
  await untilSynced(clusters, 'dc2', 'billing', /^True/)
})

test('after a leak, the controllers replace their management tokens', async (t) => {
  const tokens = () => [
    dc1.secrets().get('consul-bootstrap-acl-token/token'),
    dc2.secrets().get('consul-local-management-acl-token/token'),
    dc1.secrets().get('consul-federation/replicationToken'),
  ]
  const accepted = ([bootstrap, local, replication]: readonly (string | undefined)[]) => [
    isAccepted(dc1, bootstrap),
    isAccepted(dc2, local),
    isAccepted(dc1, replication),
  ]
  const leaked = tokens()
  const page = new Page('docs/operations/leak.md')
  await withoutFailedCalls(clusters, t, async () => {
    await page.run('rotate', clusters)
    await page.run('delete-auth-methods', clusters, { change: (loop) => `set -e; ${loop}` })
    await page.run('remove-token', clusters)
    await untilHealthy(clusters, dc1, dc2)
  })
  assert.deepEqual(accepted(tokens()), [true, true, true])
  await restartEverything(clusters, dc1, dc2)
  await untilAnswered(clusters)
  await untilHealthy(clusters, dc1, dc2)
  assert.deepEqual(accepted(leaked), [false, false, false])
})

test('both CAs come from cert-manager, which renews them without a restart or a failed call', async (t) => {
  t.after(startCertManager(clusters, 'dc1'))
  const object = (kind: string, name: string, spec: object) => ({
    apiVersion: 'cert-manager.io/v1',
    kind,
    metadata: { name },
    spec,
  })
  const root = {
    isCA: true,
    commonName: 'Company root',
    secretName: 'company-root',
    duration: '87600h',
    issuerRef: { name: 'self' },
  }
  const items = [
    object('Issuer', 'self', { selfSigned: {} }),
    object('Certificate', 'company-root', root),
    object('Issuer', 'company-root', { ca: { secretName: 'company-root' } }),
  ]
  clusters.write('company.json', { apiVersion: 'v1', kind: 'List', items })
  clusters.sh(dc1.kubectl('apply --filename company.json'))
  const page = new Page('docs/operations/own-pki.md')
  clusters.write('cas.yaml', page.text('cas.yaml'))

  const members = () => JSON.parse(clusters.sh('hanse federation members -context dc1 -format json'))
  const activeServerCA = (): string =>
    members().ServerCAs.find(({ Active, Source }: { Active: boolean; Source: string }) => Active && Source === 'files')
      ?.ID
  /** Waits until the mesh CA in the Secret is the active root, and both datacenters use a new server CA from files. */
  const untilInUse = async (earlierServerCA?: string) => {
    const { serialNumber } = new X509Certificate(dc1.secrets().get('hanse-mesh-ca/tls.crt') ?? '')
    const get = `fetch('https://localhost:8501/v1/connect/ca/roots').then((r) => r.text()).then(console.log)`
    const roots = dc2.kubectl(`exec consul-server-0 -- env NODE_EXTRA_CA_CERTS=/consul/tls/ca/tls.crt node -e "${get}"`)
    await clusters.until('the CAs are in use', roots, (text) => {
      const { RootCert } = JSON.parse(text).Roots.find(({ Active }: { Active: boolean }) => Active)
      const id = activeServerCA()
      const inUse = members().Members.map(({ Report }: { Report: { ServerCAID: string } }) => Report.ServerCAID)
      const isServerCAInUse = id !== undefined && id !== earlierServerCA && inUse.every((each: string) => each === id)
      return isServerCAInUse && new X509Certificate(RootCert).serialNumber === serialNumber
    })
  }
  const server = () =>
    clusters.sh(dc1.kubectl(`get pod consul-server-0 --output jsonpath='{.status.containerStatuses[0].containerID}'`))
  await withoutFailedCalls(clusters, t, async () => {
    await page.run('apply', clusters)
    clusters.sh(dc1.kubectl('wait --for=condition=Ready certificates --all --timeout 120s'))
    await page.run('upgrade', clusters)
    rolledOut(dc1)
    await untilInUse()
    const [container, first] = [server(), activeServerCA()]
    // A change of the Certificate makes cert-manager renew it, with a new key.
    const names = 'certificate/hanse-server-ca certificate/hanse-mesh-ca'
    clusters.sh(dc1.kubectl(`patch ${names} --type merge --patch '{"spec":{"duration":"9000h"}}'`))
    clusters.sh(dc1.kubectl(`wait --for=jsonpath='{.status.revision}'=2 ${names} --timeout 120s`))
    await untilInUse(first)
    assert.equal(server(), container)
  })
  await untilHealthy(clusters, dc1, dc2)
})

test('an evicted cluster is installed again with Helm, and joins with an invitation', async () => {
  clusters.sh('hanse federation evict -context dc1 -auto-approve dc2')
  clusters.clean(['dc2'])
  await withHelm.run('namespace', clusters)
  clusters.write('values.yaml', LIKE_PRIMARY)
  clusters.write('invited.yaml', withHelm.text('invited.yaml'))
  assert.throws(() => clusters.sh(withHelm.example('preflight').command), /PROBLEM +invitation: .*not found/)
  await withHelm.run('invite', clusters)
  await withHelm.run('preflight', clusters)
  // The chart's default of three servers shows that all of them get the identity and the gossip keys.
  clusters.sh(`${withHelm.command('install-secondary')} --set meshGateway.replicas=1,controller.replicas=1`)
  await withHelm.until('status', clusters)
  await untilHealthy(clusters, dc2, dc1)
  deployApplications(clusters)
  await untilAnswered(clusters)
})

test('the controllers follow a promotion', async (t) => {
  allowWeb(clusters, 'dc2', 'ledger')
  await untilSynced(clusters, 'dc2', 'ledger', /^False NotGrantedError/)
  await withoutFailedCalls(clusters, t, async () => {
    await new Page('docs/operations/promote.md').until('promote', clusters)
    allowWeb(clusters, 'dc1', 'orders')
    await untilSynced(clusters, 'dc1', 'orders', /^True/)
    await untilSynced(clusters, 'dc2', 'ledger', /^True/)
    await untilMembers('dc2 is the primary', /^dc2 +primary /m)
    await untilHealthy(clusters, dc1, dc2)
  })
  const stored = clusters.sh('hanse config list -context dc2 -kind service-intentions')
  assert.match(stored, /ledger\norders\n/)
})

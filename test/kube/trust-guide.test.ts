/**
 * Runs the manual's Kubernetes sections on federation trust with two real clusters: rotation, conversion, a leak,
 * cert-manager, joining with Helm, and promotion.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, test } from 'node:test'
import { startCertManager } from './cert-manager.ts'
import { Clusters } from './clusters.ts'
import { readGuide } from './guide.ts'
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

const guide = readGuide(
  'docs/guides/federate.md#federate-with-helm',
  'docs/guides/federation-secret.md#convert-a-cluster',
  'docs/operations/rotate.md#rotate-on-kubernetes',
  'docs/operations/promote.md#promote-on-kubernetes',
  'docs/operations/own-pki.md#use-cert-manager',
)
const unused = new Set([...guide.commands.map(({ command }) => command), ...guide.files])
const SMALL = { server: { replicas: 1 }, meshGateway: { replicas: 1 }, controller: { replicas: 1 } }
/** The values that the primary of this test has in place of `global.defaults`. */
const LIKE_PRIMARY = `  enableConsulNamespaces: true
  acls: { manageSystemACLs: true }
  gossipEncryption: { autoGenerate: true }`

let clusters: Clusters
let dc1: Installation
let dc2: Installation

/** Returns the command or file of the page that matches, and marks it as used. */
function use(pattern: RegExp): string {
  const found = [...guide.commands.map(({ command }) => command), ...guide.files].find((text) => pattern.test(text))
  assert.ok(found, `the page has nothing that matches ${pattern}`)
  unused.delete(found)
  return found
}

const run = (pattern: RegExp, more = '') => clusters.sh(`set -o pipefail; ${use(pattern)} ${more}`)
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
  clusters.sh(`hanse k8s federate -primary-context dc1 -secondary-context dc2 -enable-namespaces ${values}`)
  deployApplications(clusters)
  allowWeb(clusters, 'dc2', 'api')
  await untilAnswered(clusters)
})
after(() => clusters?.end())

test("the page's values render, and its ProxyDefaults is accepted", () => {
  clusters.write('primary.yaml', use(/^ {2}datacenter: dc1$/m))
  clusters.write('invited.yaml', use(/^ {2}datacenter: dc2$/m))
  for (const install of [use(/^helm install .*primary\.yaml/), use(/^helm install .*invited\.yaml/)]) {
    const rendered = clusters.sh(`${install.replace('helm install', 'helm template')} | grep '^  name: '`)
    assert.match(rendered, /consul-mesh-gateway$/m)
  }
  clusters.write('proxydefaults.yaml', use(/^kind: ProxyDefaults$/m))
  run(/proxydefaults\.yaml$/)
})

test('a rotation updates the federation secret and its copy, and every pod can restart', async (t) => {
  const before = [dc1.secrets(), dc2.secrets()] as const
  await withoutFailedCalls(clusters, t, () => run(/^hanse federation rotate -context dc1 all$/))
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
    run(/^hanse federation invite -context dc1/)
    run(/^hanse k8s upgrade .*invitation/)
    rolledOut(dc2)
    await untilMembers('dc2 is converted', /^dc2 +secondary +invitation \(converted\)/m)
    await clusters.until('the auth method is gone', methods, (text) => !/auth-method-dc2/.test(text))
  })
  await untilHealthy(clusters, dc1, dc2)
  // An entry that does not change needs no grant.
  await untilSynced(clusters, 'dc2', 'api', /^True/)
  allowWeb(clusters, 'dc2', 'billing')
  await untilSynced(clusters, 'dc2', 'billing', /^False NotGrantedError/)
  run(/^hanse federation grant -context dc1/, '-add ""')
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
  await withoutFailedCalls(clusters, t, async () => {
    run(/-compromised/)
    run(/-delete-auth-methods/)
    run(/^rm new-management.token$/)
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
  clusters.write('cas.yaml', use(/^kind: Certificate$/m))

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
    run(/cas\.yaml$/)
    clusters.sh(dc1.kubectl('wait --for=condition=Ready certificates --all --timeout 120s'))
    run(/^hanse k8s upgrade .*meshCA/)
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
  run(/^kubectl create namespace/)
  const values = use(/^ {2}datacenter: dc2$/m).replace(/^ {2}defaults: "[\d.]+"/m, LIKE_PRIMARY)
  clusters.write('invited.yaml', `${values}connectInject: { enabled: true }\n`)
  assert.throws(() => run(/^hanse k8s preflight/), /PROBLEM +invitation: .*not found/)
  run(/^hanse federation invite -context dc1/)
  assert.match(run(/^hanse k8s preflight/), /^ok +invitation: from primary "dc1"/m)
  // The chart's default of three servers shows that all of them get the identity and the gossip keys.
  run(/^helm install .*invited\.yaml/, '--set meshGateway.replicas=1,controller.replicas=1')
  await untilHealthy(clusters, dc2, dc1)
  deployApplications(clusters)
  await untilAnswered(clusters)
})

test('the controllers follow a promotion', async (t) => {
  allowWeb(clusters, 'dc2', 'ledger')
  await untilSynced(clusters, 'dc2', 'ledger', /^False NotGrantedError/)
  await withoutFailedCalls(clusters, t, async () => {
    await clusters.until('dc2 is promoted', use(/^hanse federation promote -context dc1/))
    allowWeb(clusters, 'dc1', 'orders')
    await untilSynced(clusters, 'dc1', 'orders', /^True/)
    await untilSynced(clusters, 'dc2', 'ledger', /^True/)
    await untilMembers('dc2 is the primary', /^dc2 +primary /m)
    await untilHealthy(clusters, dc1, dc2)
  })
  const stored = clusters.sh('hanse config list -context dc2 -kind service-intentions')
  assert.match(stored, /ledger\norders\n/)
})

test('every command and file of these sections was used', () => {
  assert.deepEqual([...unused], [])
})

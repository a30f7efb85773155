/**
 * Runs every command and file of docs/kubernetes.md and docs/kubernetes/ on two real clusters. The last test fails if
 * a page has a command or file that no test used. migration.test.ts runs the commands of namespaces.md.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { after, before, type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { seconds } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import { deploy } from './applications.ts'
import { Clusters, IMAGE } from './clusters.ts'
import { installGatewayApi, removeGatewayApi } from './gateway-api.ts'
import { commandOf, type Guide, readGuide } from './guide.ts'
import { Installation } from './installation.ts'

const pathOf = (name: string): string => fileURLToPath(new URL(`../../${name}`, import.meta.url))

const STATUS_INTERRUPTED = 130
const CREATE_SHOP = 'for dc in dc1 dc2; do\n  kubectl create namespace shop'

let clusters: Clusters
let dc1: Installation
let document: Guide
/** Commands and files that no test has used yet. */
let unused: Set<string>

before(() => {
  const pages = readdirSync(pathOf('docs/kubernetes')).map((name) => `docs/kubernetes/${name}`)
  const paths = ['docs/kubernetes.md', ...pages].map(pathOf)
  const { commands } = readGuide(...paths.filter((path) => !path.endsWith('/namespaces.md')))
  document = { commands, files: readGuide(...paths).files }
  unused = new Set([...document.commands.map(({ command }) => command), ...document.files])
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
})
after(() => {
  if (clusters === undefined) return
  // Helm cannot uninstall a release after the CRDs of its objects are gone.
  clusters.clean(['dc1'])
  removeGatewayApi(clusters, 'dc1')
  clusters.end()
})

/** Finds a command by its prefix, and marks it as used. */
function command(beginning: string): string {
  const found = commandOf(document, beginning).command
  unused.delete(found)
  return found
}

/** Writes the first YAML block that matches `line`, and marks it as used. */
function write(name: string, line: RegExp, change: (text: string) => string = (text) => text): void {
  const text = document.files.find((file) => line.test(file))
  assert.ok(text, `the document has no file with ${line}`)
  unused.delete(text)
  clusters.write(name, change(text))
}

/** Later examples replace the ServiceIntentions of `api`, and must not drop the quick start's caller. */
async function assertFrontendCallsApi(): Promise<void> {
  const read = dc1.consulAsManager('config read -kind service-intentions -name shop_api')
  assert.match(clusters.sh(read), /"Name": "shop_frontend"/)
  const call = command('kubectl exec deployment/frontend')
  await clusters.until('frontend calls api', call, (text) => text === 'hello from dc2\n')
}

async function timed(t: TestContext, what: string, run: () => unknown): Promise<void> {
  const startedMs = performance.now()
  await run()
  t.diagnostic(`${what}: ${seconds(performance.now() - startedMs)}`)
}

test('the image has the tag that the chart installs', () => {
  // The suite has already built the image with this tag.
  assert.ok(clusters.sh('helm template consul ./charts/hanse').includes(`image: "${IMAGE}"`))
  assert.equal(command('docker build'), `docker build -t ${IMAGE} .`)
})

test('two clusters are federated by one command, which resumes after an interruption', async (t) => {
  const federate = command('hanse k8s federate')
  const steps = (output: string) => output.match(/^\d\./gm)?.length
  // Interrupts the command while Helm installs the secondary.
  const broken = `exec 3< <(exec ${federate}); pid=$!
    while read -ru 3 line; do case $line in 5.*) kill $pid;; esac; done; wait $pid`
  await timed(t, 'hanse k8s federate, broken off at the secondary', () =>
    assert.throws(() => clusters.sh(broken), new RegExp(`ended with ${STATUS_INTERRUPTED}`)),
  )
  await timed(t, 'once more, to its end', () => assert.equal(steps(clusters.sh(federate)), 7))
  if (LONG) await timed(t, 'with nothing left to do', () => assert.equal(steps(clusters.sh(federate)), 7))
  for (const status of [command('hanse k8s status -context dc2'), command('hanse k8s status -context dc1')]) {
    await clusters.until('all is well', status, (text) =>
      /^ok +datacenter dc1: ok\nok +datacenter dc2: ok$/m.test(text),
    )
  }
})

test('a pod calls a service of the other cluster by its name, until an intention stops it', async (t) => {
  clusters.sh(`set -e\n${command(CREATE_SHOP)}`)
  write('api.yaml', /^kind: Deployment\nmetadata:\n {2}name: api$/m)
  write('frontend.yaml', /^kind: Deployment\nmetadata:\n {2}name: frontend$/m)
  write('intentions.yaml', /^kind: ServiceIntentions$/m)
  clusters.sh(command('kubectl apply --context dc2 --filename api.yaml'))
  clusters.sh(command('kubectl apply --context dc1 --filename frontend.yaml'))
  const call = command('kubectl exec deployment/frontend')
  await timed(t, 'from the first manifest to an answer', () =>
    clusters.until('the call is answered', call, (text) => text === 'hello from dc2\n'),
  )
  clusters.sh(
    'sed -i "s/action: allow/action: deny/" intentions.yaml; kubectl apply --context dc1 --filename intentions.yaml',
  )
  await clusters.until('the call is refused', `! ${call}`)
  for (const [context, file] of [
    ['dc1', 'frontend.yaml'],
    ['dc1', 'intentions.yaml'],
    ['dc2', 'api.yaml'],
  ]) {
    clusters.sh(`kubectl delete --context ${context} --filename ${file} --grace-period 1`)
  }
})

test('a release is uninstalled, with or without its data', async (t) => {
  clusters.sh(dc1.consulAsManager('kv put kept before'))
  const uninstall = command('hanse k8s uninstall')
  await timed(t, 'hanse k8s uninstall', () => {
    const left = clusters.sh(uninstall)
    for (const kept of ['persistentvolumeclaim/data-consul-consul-server-0', 'secret/consul-invitation']) {
      assert.ok(left.includes(`\n  ${kept}\n`), `${kept} is not among what is left:\n${left}`)
    }
  })
  clusters.sh(`${uninstall} -delete-data`)
  const remains = clusters.sh(
    'kubectl get secrets,persistentvolumeclaims,pods,services --context dc2 --namespace consul --output name',
  )
  // The invitation was applied from outside the release, so it is kept.
  assert.equal(remains, 'secret/consul-invitation\n')
  clusters.sh('kubectl delete namespace consul --context dc2')
  // Keep the primary's data for the next test.
  clusters.sh(uninstall.replace('dc2', 'dc1'))
})

test('the primary is installed by hand, and reuses the data of an earlier installation', async (t) => {
  write('values.yaml', /^ {2}datacenter: dc1$/m)
  write('proxydefaults.yaml', /^kind: ProxyDefaults$/m)
  assert.doesNotMatch(clusters.sh(command('hanse k8s preflight -context dc1')), /PROBLEM/)
  const install = async () => {
    clusters.sh(command('helm install consul ./charts/hanse --kube-context dc1'))
    await clusters.until('the API takes objects', command('kubectl apply --context dc1 --namespace consul'))
    const synced = (text: string) => /^global +True /m.test(text)
    await clusters.until('ProxyDefaults is synced', command('kubectl get proxydefaults'), synced)
  }
  await timed(t, 'the primary, with config entries', install)
  await clusters.until('the data is there', dc1.consulAsManager('kv get kept'), (text) => text === 'before\n')
  // This data lists dc2 as invited, so dc2 could not join with the federation secret below.
  clusters.clean(['dc1'])
  // Cleaning also deleted the quick start's namespace, which later examples use.
  clusters.sh(`set -e\n${command(CREATE_SHOP).replace('dc1 dc2', 'dc1')}`)
  await install()
  clusters.sh(dc1.consulAsManager('kv put kept before'))
})

test('the web UI is reachable, and accepts the bootstrap token', () => {
  const forward = command('kubectl port-forward')
  const token = command('kubectl get secret consul-bootstrap-acl-token')
  const ask = 'curl --silent --show-error --insecure --retry 20 --retry-connrefused --retry-delay 1 --fail'
  const page = clusters.sh(`${forward} > forwarded & trap "kill $!" EXIT
    ${ask} https://localhost:8501/ui/
    ${token} | (echo -n 'header = "X-Consul-Token: '; cat; echo '"') | ${ask} --config - https://localhost:8501/v1/acl/token/self`)
  assert.match(page, /<html[\s\S]*"Policies":\[\{[^\]]*"global-management"/)
})

test('a snapshot is saved and restored', () => {
  const exec = 'kubectl exec --stdin consul-server-0 --context dc1 --namespace consul -- sh -c'
  const withToken = `${exec} 'CONSUL_HTTP_TOKEN=$(cat) consul snapshot`
  clusters.sh(`umask 077; ${command('kubectl get secret consul-bootstrap-acl-token')} > management.token`)
  for (const step of [`${withToken} save`, '(umask 077', 'hanse snapshot inspect']) clusters.sh(command(step))
  clusters.sh(dc1.consulAsManager('kv put kept after'))
  for (const step of [`${exec} 'cat >`, `${withToken} restore`]) clusters.sh(command(step))
  assert.equal(clusters.sh(dc1.consulAsManager('kv get kept')), 'before\n')
})

test('the secondary is installed by hand, and each reads the other', async (t) => {
  clusters.sh(command('kubectl create namespace'))
  await clusters.until('the federation secret is handed on', command('kubectl get secret consul-federation --context'))
  const apiUrl = clusters.sh(command('kubectl config view'))
  write('config-cluster2.yaml', /^ {2}datacenter: dc2$/m, (text) =>
    text.replace('<kubernetes-api-url-of-secondary>', apiUrl),
  )
  assert.doesNotMatch(clusters.sh(command('hanse k8s preflight -context dc2')), /PROBLEM/)
  await timed(t, 'the secondary, until each reads the other', async () => {
    clusters.sh(command('helm install consul ./charts/hanse --kube-context dc2'))
    const exec = (context: string) =>
      command(`kubectl exec statefulset/consul-server --context ${context} --namespace consul -- consul catalog`)
    for (const read of [exec('dc1'), exec('dc2')]) {
      await clusters.until('one reads the other', read, (text) => /^mesh-gateway$/m.test(text))
    }
  })
  for (const dns of [command('hanse k8s dns -context dc1'), command('hanse k8s dns -context dc2')]) clusters.sh(dns)
  const members = command(
    'kubectl exec statefulset/consul-server --context dc1 --namespace consul -- consul members -wan',
  )
  const alive = (text: string) => text.match(/ alive /g)?.length === 6
  await clusters.until('all servers are alive', members, alive)
  // Neither command changes anything that was installed.
  clusters.sh(command('kubectl get secret consul-federation --output'))
  clusters.sh(command('helm upgrade consul'))
  await clusters.until('all servers are alive', members, alive)
})

test('the API server accepts the examples of intentions across namespaces and of permissive mode', async () => {
  write('across-namespaces.yaml', /namespace: monitoring/)
  write('permissive.yaml', /^ {2}mutualTLSMode: permissive$/m)
  // Applying them would replace the intentions of `api` and the Mesh resource that the next tests use.
  const files = '--filename across-namespaces.yaml --filename permissive.yaml'
  await clusters.until('the webhook accepts them', `kubectl apply --context dc1 --dry-run=server ${files}`)
})

test('the chart renders the values for managed clusters', () => {
  const rendered = (values: string) =>
    clusters.sh(`helm template consul ./charts/hanse --api-versions security.openshift.io/v1 --values ${values}`)
  write('openshift.yaml', /^ {2}openshift:$/m)
  assert.match(rendered('openshift.yaml'), /securitycontextconstraints/)
  write('gke.yaml', /^ {2}webhookPort: 10250$/m)
  assert.match(rendered('gke.yaml'), /containerPort: 10250/)
})

test('ingress and terminating gateways carry traffic into and out of the mesh', async (t) => {
  write('gateways.yaml', /^terminatingGateways:$/m)
  write('ingress.yaml', /^kind: IngressGateway$/m)
  const outside = 'outside.default.svc.cluster.local'
  write('legacy.yaml', /^kind: TerminatingGateway$/m, (text) => text.replace('legacy.example.com', outside))
  deploy(clusters, 'dc1', 'outside', { isInMesh: false })
  // Reuses the quick start's files.
  clusters.sh('kubectl apply --context dc2 --filename api.yaml')
  clusters.sh('kubectl apply --context dc1 --filename frontend.yaml')
  await timed(t, 'gateways are added, and answer', async () => {
    clusters.sh(command('helm upgrade --reuse-values --values'))
    clusters.sh(command('kubectl apply --context dc1 --filename ingress.yaml'))
    clusters.sh(command('kubectl apply --context dc1 --filename legacy.yaml'))
    await clusters.until(
      'a call gets in',
      command('curl http://$(kubectl get service'),
      (text) => text === 'hello from dc2\n',
    )
    const call = `kubectl exec deployment/frontend --context dc1 --namespace shop --container frontend -- timeout 5 wget -qO- http://${outside}`
    await clusters.until('a call gets out', call, (text) => text === 'outside in dc1')
  })
  await assertFrontendCallsApi()
})

test('a Gateway and an HTTPRoute expose a service', async (t) => {
  write('edge.yaml', /^kind: HTTPRoute$/m)
  installGatewayApi(clusters, 'dc1')
  await timed(t, 'a Gateway answers', async () => {
    clusters.sh(command('helm upgrade --reuse-values --set'))
    clusters.sh(command('kubectl apply --context dc1 --filename edge.yaml'))
    const answered = (text: string) => text === 'hello from dc2\n'
    await clusters.until('a call gets in', command('curl http://$(kubectl get gateway'), answered)
  })
  write('api-shift.yaml', /^ {2}name: api-shift$/m)
  clusters.sh('kubectl apply --context dc1 --dry-run=server --filename api-shift.yaml')
  await assertFrontendCallsApi()
  clusters.sh('kubectl delete --context dc2 --filename api.yaml --grace-period 1')
  clusters.sh('kubectl delete --context dc1 --filename frontend.yaml --grace-period 1')
})

test('every command and file of the pages was used', () => {
  assert.deepEqual([...unused], [])
})

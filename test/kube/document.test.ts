/**
 * Runs every command and file of the manual's pages for Kubernetes on two real clusters. The last test fails if
 * a page has a command or file that no test used. migration.test.ts runs the migration from flat names.
 */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { seconds } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import { deploy } from './applications.ts'
import { Clusters, IMAGE, RELEASE_IMAGE } from './clusters.ts'
import { installGatewayApi, removeGatewayApi } from './gateway-api.ts'
import { commandOf, type Guide, readGuide } from './guide.ts'
import { Installation } from './installation.ts'
import { readThroughUi } from './ui-session.ts'

const STATUS_INTERRUPTED = 130
const PAGES = [
  'docs/get-started/quick-start.md',
  'docs/get-started/requirements.md#platforms',
  'docs/guides/federation-secret.md#federate-clusters-with-helm',
  'docs/guides/mesh-gateways.md',
  'docs/guides/gitops.md#publication',
  'docs/guides/adopt.md',
  'docs/guides/sidecar-injection.md',
  'docs/guides/identities.md',
  'docs/guides/services.md',
  'docs/guides/transparent-proxy.md',
  'docs/guides/dns.md',
  'docs/guides/gateway-api.md',
  'docs/guides/mesh-routes.md',
  'docs/guides/multi-cluster-services.md',
  'docs/guides/ingress.md',
  'docs/guides/egress.md#declare-a-destination',
  'docs/guides/web-ui.md#open-the-ui',
  'docs/operations/troubleshooting.md#check-a-kubernetes-installation',
  'docs/operations/uninstall.md',
  'docs/upgrading.md',
  'docs/reference/helm-values.md',
  'docs/reference/permissions.md',
  'docs/internals/controller.md',
]
const IN_BOTH = 'for dc in dc1 dc2; do'
const isFromApi = (text: string): boolean => /^hello from api-\S+\n$/.test(text)

let clusters: Clusters
let dc1: Installation
let document: Guide
/** Commands and files that no test has used yet. */
let unused: Set<string>

before(() => {
  document = readGuide(...PAGES)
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

/** The upgrade page's command, which is a prefix of other pages' commands. */
function upgradeWithoutChanges(): string {
  const found = commandOf(readGuide('docs/upgrading.md'), 'hanse k8s upgrade').command
  unused.delete(found)
  return found
}

/** Writes the only YAML block that matches `line`, and marks it as used. */
function write(name: string, line: RegExp, change: (text: string) => string = (text) => text): void {
  const found = document.files.filter((file) => line.test(file))
  const [text] = found
  assert.ok(text !== undefined && found.length === 1, `the pages have ${found.length} files with ${line}`)
  unused.delete(text)
  clusters.write(name, change(text))
}

/** Later examples replace the ServiceIntentions of `api`, and must not drop the quick start's caller. */
async function assertFrontendCallsApi(): Promise<void> {
  const read = dc1.consulAsManager('config read -kind service-intentions -name shop_api')
  assert.match(clusters.sh(read), /"Name": "shop_frontend"/)
  const call = command('kubectl exec deployment/frontend')
  await clusters.until('frontend calls api', call, isFromApi)
}

async function timed(t: TestContext, what: string, run: () => unknown): Promise<void> {
  const startedMs = performance.now()
  await run()
  t.diagnostic(`${what}: ${seconds(performance.now() - startedMs)}`)
}

test('the image has the tag that the chart installs', () => {
  // The suite has already built the image with this tag.
  assert.ok(clusters.sh('helm template consul "$(hanse k8s chart)"').includes(`image: "${RELEASE_IMAGE}"`))
  // test/registry installs the package.
  assert.equal(command('npm install --global'), `npm install --global ./${IMAGE.replace(':', '-')}.tgz`)
})

test('two clusters are federated by one command, which resumes after an interruption', async (t) => {
  const federate = command('hanse k8s install')
  const steps = (output: string) => output.match(/^\d\./gm)?.length
  // Interrupts the command while Helm installs the secondary.
  const broken = `exec 3< <(exec ${federate}); pid=$!
    while read -ru 3 line; do case $line in 5.*) kill $pid;; esac; done; wait $pid`
  await timed(t, 'hanse k8s install, broken off at the secondary', () =>
    assert.throws(() => clusters.sh(broken), new RegExp(`ended with ${STATUS_INTERRUPTED}`)),
  )
  await timed(t, 'once more, to its end', () => assert.equal(steps(clusters.sh(federate)), 8))
  if (LONG) await timed(t, 'with nothing left to do', () => assert.equal(steps(clusters.sh(federate)), 8))
  for (const status of [command('hanse k8s status -context dc2'), command('hanse k8s status -context dc1')]) {
    await clusters.until('all is well', status, (text) =>
      /^ok +datacenter dc1: ok\nok +datacenter dc2: ok$/m.test(text),
    )
  }
})

test('the example client calls the example server in the other cluster', () => {
  for (const name of ['hello-server', 'hello-client']) clusters.sh(command(`hanse example ${name}`))
  assert.match(clusters.sh(command('until kubectl exec deployment/client')), /^hello from server-\S+\n$/)
  clusters.sh(command(`${IN_BOTH} kubectl delete namespace hello`))
})

test('a running application joins the mesh, is released and moves to the other cluster, and no call fails', async () => {
  const run = (...beginnings: string[]) =>
    beginnings.map((each) => clusters.sh(`set -eo pipefail\n${command(each)}`)).join('')
  const responds = (pod: string) => clusters.until(`${pod} responds`, `tail -n 3 responses | grep ${pod}`)
  run('for name in frontend')
  run(`${IN_BOTH} kubectl create`, 'kubectl apply --context dc1 --filename frontend.yaml')
  const loop = clusters.sh(`(${command('while sleep 1')}) > responses 2>&1 & echo $!`)
  try {
    await responds('api-blue')
    const fromPod = command('kubectl run caller').replace('; done', ' && break; done')
    if (LONG) assert.match(clusters.sh(fromPod), /hello from api-blue/)
    assert.match(run('hanse k8s check -context dc1 -preview shop'), /^WARNING +Service shop\/frontend: /m)
    run(
      `${IN_BOTH} kubectl label`,
      'kubectl rollout restart deployment --context',
      'kubectl rollout status deployment --context',
    )
    await clusters.until('the calls are shown', command('hanse traffic -context dc1 -edges'), (text) =>
      /shop\/frontend.*shop\/api/.test(text),
    )
    await clusters.until(
      'the suggestion is complete',
      command('hanse intention suggest -context dc1 -namespace shop > mesh.yaml'),
    )
    assert.deepEqual(
      clusters
        .sh('cat mesh.yaml')
        .match(/(?<=^kind: ).*/gm)
        ?.sort(),
      ['PortException', 'ServiceIntentions'],
    )
    run(`${IN_BOTH}\n  kubectl apply --filename mesh.yaml`)
    const uncovered =
      'kubectl exec deployment/api-blue --context dc1 --namespace shop --container api -- wget -qO- http://frontend'
    await clusters.until('a call without an intention is refused', `! ${uncovered} 2>&1`, (text) =>
      text.includes('wget: '),
    )

    run(
      "sed 's/blue",
      'kubectl rollout status deployment/api-green --context dc1',
      'kubectl apply --context dc1 --filename canary.yaml',
    )
    await responds('api-green')
    run('kubectl set selector', 'kubectl delete --context dc1 --filename canary.yaml')

    run(
      `${IN_BOTH} kubectl apply --filename failover.yaml`,
      'sed s/blue',
      'kubectl rollout status deployment/api-green --context dc2',
    )
    const remote = await clusters.until('dc2 responds', command('kubectl exec deployment/frontend'), isFromApi)
    run('kubectl delete deployment api-blue')
    await responds(remote.replace('hello from', '').trim())
  } finally {
    clusters.sh(`kill ${loop}`)
  }
  assert.match(clusters.sh("sed -n '/^hello/,$p' responses"), /^(hello from api-\S+\n)+$/)
  for (const context of ['dc2', 'dc1']) {
    clusters.sh(`kubectl delete --context ${context} --filename mesh.yaml --filename failover.yaml`)
    clusters.sh(`kubectl delete --context ${context} --namespace shop deployments,services,pods --all --grace-period 1`)
  }
})

test('a grant is added and removed, and the API server accepts the example of a port exception', () => {
  for (const flag of ['-add', '-remove']) {
    const grant = command(`hanse federation grant -dc dc2 ${flag}`).replace('hanse ', '')
    assert.match(clusters.sh(dc1.consulAsManager(grant)), flag === '-add' ? /shop_/ : /may write no config entries/)
  }
  write('exception.yaml', /^kind: PortException$/m)
  clusters.sh('kubectl apply --context dc1 --dry-run=server --filename exception.yaml')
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
    clusters.sh(command('helm install consul "$(hanse k8s chart)" --kube-context dc1'))
    await clusters.until('the API takes objects', command('kubectl apply --context dc1 --namespace consul'))
    const synced = (text: string) => /^global +True /m.test(text)
    await clusters.until('ProxyDefaults is synced', command('kubectl get proxydefaults'), synced)
  }
  await timed(t, 'the primary, with config entries', install)
  await clusters.until('the data is there', dc1.consulAsManager('kv get kept'), (text) => text === 'before\n')
  // This data lists dc2 as invited, so dc2 could not join with the federation secret below.
  clusters.clean(['dc1'])
  // Cleaning also deleted the quick start's namespace, which later examples use.
  clusters.sh('kubectl create namespace shop --context dc1')
  clusters.sh('kubectl label namespace shop consul.hashicorp.com/connect-inject=true --context dc1')
  await install()
  clusters.sh(dc1.consulAsManager('kv put kept before'))
})

test('the web UI opens, signed in', () => {
  const page = clusters.sh(readThroughUi(command('hanse k8s ui'), '/v1/acl/token/self'))
  assert.match(page, /<html[\s\S]*"Policies":\[\{[^\]]*"global-management"/)
})

test('a snapshot is saved and restored', () => {
  const recovery = readGuide('docs/operations/disaster-recovery.md#snapshots-in-kubernetes')
  const run = (step: string) => clusters.sh(commandOf(recovery, `hanse snapshot ${step}`).command)
  run('save')
  run('inspect')
  clusters.sh(dc1.consulAsManager('kv put kept after'))
  run('restore')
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
    clusters.sh(command('helm install consul "$(hanse k8s chart)" --kube-context dc2'))
    for (const read of ['dc1', 'dc2'].map((context) => command(`hanse catalog services -context ${context}`))) {
      await clusters.until('one reads the other', read, (text) => /^mesh-gateway$/m.test(text))
    }
  })
  for (const dns of [command('hanse k8s dns -context dc1'), command('hanse k8s dns -context dc2')]) clusters.sh(dns)
  const members = command('hanse members -context dc1 -wan')
  const alive = (text: string) => text.match(/ alive /g)?.length === 6
  await clusters.until('all servers are alive', members, alive)
  // Neither command changes anything that was installed.
  clusters.sh(command('kubectl get secret consul-federation --output'))
  clusters.sh(upgradeWithoutChanges())
  await clusters.until('all servers are alive', members, alive)
})

test('the API server accepts the examples of intentions across namespaces and of permissive mode', async () => {
  write('across-namespaces.yaml', /namespace: monitoring/)
  write('permissive.yaml', /^ {2}mutualTLSMode: permissive$/m)
  // Applying them would replace the intentions of `api` and the Mesh resource that the next tests use.
  const files = '--filename across-namespaces.yaml --filename permissive.yaml'
  await clusters.until('the webhook accepts them', `kubectl apply --context dc1 --dry-run=server ${files}`)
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
    clusters.sh(command('hanse k8s upgrade -context dc1 -values'))
    clusters.sh(command('kubectl apply --context dc1 --filename ingress.yaml'))
    clusters.sh(command('kubectl apply --context dc1 --filename legacy.yaml'))
    await clusters.until('a call gets in', command('curl http://$(kubectl get service'), isFromApi)
    const call = `kubectl exec deployment/frontend --context dc1 --namespace shop --container frontend -- timeout 5 wget -qO- http://${outside}`
    await clusters.until('a call gets out', call, (text) => text === 'outside in dc1')
  })
  await assertFrontendCallsApi()
})

test('with defaults 0.2, admission warns of a Service that would rename running pods', () => {
  const expose = 'kubectl expose deployment api-blue --port 8080 --context dc2 --namespace shop --dry-run=server 2>&1'
  assert.match(clusters.sh(expose), /^Warning: .*changes the identity/m)
})

test('a Gateway and an HTTPRoute expose a service', async (t) => {
  write('edge.yaml', /^kind: Gateway$/m)
  installGatewayApi(clusters, 'dc1')
  await timed(t, 'a Gateway answers', async () => {
    clusters.sh(command('hanse k8s upgrade -context dc1 -set connectInject.apiGateway'))
    clusters.sh(command('kubectl apply --context dc1 --filename edge.yaml'))
    await clusters.until('a call gets in', command('curl http://$(kubectl get gateway'), isFromApi)
  })
  write('api-shift.yaml', /^ {2}name: api-shift$/m)
  clusters.sh('kubectl apply --context dc1 --dry-run=server --filename api-shift.yaml')
  // The CRDs of these tests predate the version v1 of TLSRoute.
  write('vault.yaml', /^kind: TLSRoute$/m, (text) => text.replace('k8s.io/v1', 'k8s.io/v1alpha2'))
  clusters.sh('kubectl apply --context dc1 --dry-run=server --filename vault.yaml')
  await assertFrontendCallsApi()
  clusters.sh('kubectl delete --context dc2 --filename api.yaml --grace-period 1')
  clusters.sh('kubectl delete --context dc1 --filename frontend.yaml --grace-period 1')
})

test('every command and file of the pages was used', () => {
  assert.deepEqual([...unused], [])
})

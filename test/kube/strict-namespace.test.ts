/**
 * Tests injected pods in a namespace with the restricted Pod Security Standard, where the redirector installs their
 * redirection rules. The same installation is used to test the admission webhook and its recovery.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Clusters, IMAGE } from './clusters.ts'
import { Installation, primaryValues } from './installation.ts'

const NAMESPACE = 'strict'
const ANSWERING =
  "require('http').createServer(({ url, socket }, answer) => answer.end(url === '/caller' ? socket.remoteAddress : 'from api')).listen(8080)"
const RESTRICTED = {
  pod: { runAsNonRoot: true, runAsUser: 1_000, seccompProfile: { type: 'RuntimeDefault' } },
  container: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
}

let clusters: Clusters
let dc1: Installation

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc1.apply(primaryValues({ connectInject: { enabled: true, cni: { enabled: true } } }))
  clusters.sh(dc1.kubectl('rollout status daemonset/consul-redirector deployment/consul-controller --timeout 240s'))
  clusters.sh(`kubectl --context dc1 create namespace ${NAMESPACE}`)
  clusters.sh(`kubectl --context dc1 label namespace ${NAMESPACE} pod-security.kubernetes.io/enforce=restricted`)
})
after(() => clusters?.end())

function objectsOf(name: string, program: string): readonly object[] {
  const metadata = { name, namespace: NAMESPACE }
  const labels = { app: name }
  const container = {
    name: 'main',
    image: IMAGE,
    command: ['node', '-e', program],
    securityContext: RESTRICTED.container,
  }
  const spec = {
    serviceAccountName: name,
    securityContext: RESTRICTED.pod,
    containers: [{ ...container, ports: [{ containerPort: 8_080 }] }],
  }
  const annotations = {
    'consul.hashicorp.com/connect-inject': 'true',
    'consul.hashicorp.com/transparent-proxy-preserve-caller-ip': 'true',
    'consul.hashicorp.com/transparent-proxy-refuse-unavailable': 'true',
  }
  const template = { metadata: { labels, annotations }, spec }
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      spec: { selector: labels, ports: [{ port: 80, targetPort: 8_080 }] },
    },
    { apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec: { selector: { matchLabels: labels }, template } },
  ]
}

test('pods of a restricted namespace call each other through their proxies, under intentions', async (context) => {
  const items = [...objectsOf('api', ANSWERING), ...objectsOf('web', 'setInterval(() => {}, 1e6)')]
  clusters.write('pods.json', { apiVersion: 'v1', kind: 'List', items })
  clusters.sh('kubectl --context dc1 apply --filename pods.json')
  const asked =
    "fetch('http://api').then(async (r) => console.log(r.status, await r.text()), () => console.log('refused'))"
  const call = `kubectl --context dc1 --namespace ${NAMESPACE} exec deployment/web --container main -- node -e "${asked}"`
  // No intention exists yet, and the default policy is deny.
  await clusters.until('the call is refused', call, (text) => text === 'refused\n')
  const spec = { destination: { name: 'api' }, sources: [{ name: 'web', action: 'allow' }] }
  const metadata = { name: 'api', namespace: NAMESPACE }
  const intentions = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind: 'ServiceIntentions', metadata, spec }
  clusters.write('intentions.json', intentions)
  clusters.sh('kubectl --context dc1 apply --filename intentions.json')
  await clusters.until('the call is answered', call, (text) => text === '200 from api\n')
  const ofCaller = (path: string) =>
    clusters.sh(
      `kubectl --context dc1 --namespace ${NAMESPACE} get pods --selector app=web --output jsonpath='{.items[0].status.${path}}'`,
    )
  assert.equal(ofCaller('initContainerStatuses[0].state.terminated.message'), '')
  assert.equal(clusters.sh(call.replace('//api', '//api/caller')).replace('::ffff:', ''), `200 ${ofCaller('podIP')}\n`)
  assert.match(clusters.sh('hanse k8s status -context dc1 || true'), /^ok +pod consul-redirector-\w+/m)

  const apply = (source: object) => {
    clusters.write('intentions.json', { ...intentions, spec: { ...spec, sources: [{ name: 'web', ...source }] } })
    clusters.sh('kubectl --context dc1 apply --filename intentions.json')
  }
  const wait = 'hanse connect status -context dc1 -wait'
  apply({ action: 'deny' })
  const table = clusters.sh(wait)
  assert.equal(clusters.sh(call), 'refused\n')
  assert.match(table, /^api +api-\S+ .* envoy 1\.\d+\.\d+ +consul-server-\d .* current /m)
  assert.match(table, /^mesh-gateway .* current /m)
  assert.match(table, /^Acknowledged by all affected proxies: \d proxies in dc1\.$/m)
  apply({ permissions: [{ action: 'allow', http: { pathPrefix: '/' } }] })
  assert.match(clusters.sh(`! ${wait} -timeout 2s 2>&1`), /^ {2}.*: ServiceIntentions strict\/api: /m)

  // The CRDs of Consul and of earlier releases cannot store the generation.
  const field = '/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/conditions/items/properties'
  const patchCrd = (change: object) => {
    const patch = JSON.stringify([{ path: `${field}/observedGeneration`, ...change }])
    clusters.sh(`kubectl --context dc1 patch crd serviceintentions.consul.hashicorp.com --type json --patch '${patch}'`)
  }
  patchCrd({ op: 'remove' })
  context.after(() => patchCrd({ op: 'add', value: { type: 'integer' } }))
  apply({ action: 'allow' })
  clusters.sh(`kubectl --context dc1 --namespace ${NAMESPACE} wait --for condition=Synced serviceintentions/api`)
})

test('troubleshoot makes a live call from a restricted pod, and names TLS on an HTTP port', async () => {
  const kubectl = `kubectl --context dc1 --namespace ${NAMESPACE}`
  const pod = clusters.sh(`${kubectl} get pods --selector app=web --output jsonpath='{.items[0].metadata.name}'`)
  const troubleshoot = `hanse k8s troubleshoot -context dc1 ${NAMESPACE}/${pod} api`
  const silent = clusters.sh(`${troubleshoot} -live || true`)
  assert.match(silent, /✓ live: api\.strict\.svc resolves to .*\n.*connected.*\n.*✓ live: .* mTLS handshake/)

  const metadata = { name: 'api', namespace: NAMESPACE }
  const spec = { protocol: 'http' }
  clusters.write('defaults.json', {
    apiVersion: 'consul.hashicorp.com/v1alpha1',
    kind: 'ServiceDefaults',
    metadata,
    spec,
  })
  clusters.sh('kubectl --context dc1 apply --filename defaults.json')
  const withTls = `${kubectl} exec ${pod} --container main -- node -e "fetch('https://api:80').catch(() => {})"`
  await clusters.until('the protocol errors are named', `${withTls}; ${troubleshoot} || true`, (text) =>
    /^(?:web cannot call|cannot determine) .* sends TLS .* expects http\n.*ServiceDefaults/.test(text),
  )
  const live = clusters.sh(`${troubleshoot} -live -path '/$(HOME)' || true`)
  assert.match(live, /✓ live: .* mTLS connection \[observed\]\n.*✓ live: GET \/\$\(HOME\) returned 200/)
})

test('preflight rejects the shorthand while pods have flat names, unless the values keep those names', () => {
  const preflight = 'hanse k8s preflight -context dc1 -defaults 0.6'
  const report = clusters.sh(`! ${preflight}`)
  assert.match(report, /^PROBLEM +switches: enables namespaces .* pods have a sidecar.*\n.*flat-names\.md/m)
  clusters.write('flat.json', primaryValues({ global: { enableConsulNamespaces: false } }))
  assert.doesNotMatch(clusters.sh(`${preflight} -f flat.json`), /enables namespaces/)
})

/** Creates a pod with a server-side dry run. @returns the names of its init containers, or the rejection message */
function admitted(namespace: string, annotations: object, runAsUser = 1_000): string {
  const containers = [{ name: 'main', image: IMAGE, securityContext: RESTRICTED.container }]
  const spec = { securityContext: { ...RESTRICTED.pod, runAsUser }, containers }
  clusters.write('pod.json', {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'trial', namespace, annotations },
    spec,
  })
  const create = "create --dry-run=server --filename pod.json --output jsonpath='{.spec.initContainers[*].name}'"
  return clusters.sh(`kubectl --context dc1 ${create} 2>&1 || true`)
}
const ASKS = { 'consul.hashicorp.com/connect-inject': 'true' }

test("a pod in the release's namespace is injected if it has the annotation", () => {
  assert.match(admitted(dc1.namespace, ASKS), /envoy-sidecar/)
  assert.equal(admitted(dc1.namespace, {}), '')
})

test("containers that run as Envoy's user are rejected, ephemeral ones too", () => {
  assert.match(admitted(NAMESPACE, ASKS, 5_995), /"main" runs as user 5995/)
  const kubectl = `kubectl --context dc1 --namespace ${NAMESPACE}`
  const pod = clusters.sh(`${kubectl} get pods --selector app=web --output name`).trim()
  const debug = (runAsUser: number) => {
    const container = { name: 'debug', image: IMAGE, securityContext: { ...RESTRICTED.container, runAsUser } }
    const patch = JSON.stringify({ spec: { ephemeralContainers: [container] } })
    return clusters.sh(
      `${kubectl} patch ${pod} --subresource ephemeralcontainers --dry-run=server --patch '${patch}' 2>&1 || true`,
    )
  }
  assert.match(debug(5_995), /"debug" runs as user 5995/)
  assert.match(debug(1_000), /patched/)
})

test('pods are admitted again after the webhook configuration was replaced, and by a new controller while no server runs', async () => {
  const configuration = JSON.parse(
    clusters.sh('kubectl --context dc1 get mutatingwebhookconfiguration consul-connect-injector --output json'),
  )
  assert.equal(configuration.metadata.annotations['hanse/bootstrapped'], 'true')
  for (const { clientConfig } of configuration.webhooks) clientConfig.caBundle = undefined
  clusters.write('webhook.json', configuration)
  clusters.sh('kubectl --context dc1 replace --filename webhook.json')
  const isInjecting = () => /envoy-sidecar/.test(admitted(NAMESPACE, ASKS))
  await eventually('caBundle is restored', isInjecting)

  clusters.sh(dc1.kubectl('scale statefulset/consul-server deployment/consul-controller --replicas=0'))
  clusters.sh(dc1.kubectl("wait --for=delete pods --selector 'component in (server,controller)' --timeout 120s"))
  assert.equal(admitted(NAMESPACE, { 'consul.hashicorp.com/connect-inject': 'false' }), '')
  clusters.sh(dc1.kubectl('scale deployment/consul-controller --replicas=1'))
  clusters.sh(dc1.kubectl('rollout status deployment/consul-controller --timeout 120s'))
  await eventually('the new controller injects', isInjecting)
})

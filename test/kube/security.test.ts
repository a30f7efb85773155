/**
 * Tests the security of an installation: pods meet the restricted Pod Security Standard, every RBAC rule is documented,
 * and secret values appear only in Secrets.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Clusters } from './clusters.ts'
import { Installation, primaryValues, SECRET } from './installation.ts'
import { leaks } from './leaks.ts'
import { type AccessObject, asRows, documentedPermissions, permissionsOf } from './permissions.ts'

const COMPONENTS = ['controller', 'mesh-gateway', 'server']
/** One pod of each component, with only the base permissions. */
const BASE = { controller: { replicas: 1 }, connectInject: { enabled: false } }
/** Secret keys that hold public data: certificates, names and addresses. */
const PUBLIC_KEY = /^(?:ca\.crt|tls\.crt|caCert|namespace|serverConfigJSON)$/

interface KubeObject {
  readonly kind: string
  readonly metadata: { readonly name: string; readonly labels?: Readonly<Record<string, string>> }
}

interface Secret extends KubeObject {
  readonly data?: Readonly<Record<string, string>>
}

interface Pod extends KubeObject {
  readonly spec: {
    readonly volumes: readonly {
      readonly name: string
      readonly projected?: { readonly sources: readonly object[] }
    }[]
  }
  readonly status: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] }
}

let clusters: Clusters
let dc1: Installation

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
})
after(() => clusters?.end())

function items<T>(command: string): readonly T[] {
  const { items: found }: { readonly items: readonly T[] } = JSON.parse(clusters.sh(`${command} --output json`))
  return found
}

const componentOf = ({ metadata }: KubeObject): string => metadata.labels?.component ?? metadata.name

test('all pods of a primary come up under the restricted Pod Security Standard', async () => {
  clusters.sh('kubectl --context dc1 create namespace consul')
  clusters.sh('kubectl --context dc1 label namespace consul pod-security.kubernetes.io/enforce=restricted')
  const ordinary = 'run ordinary --image busybox:1.36 --dry-run=server'
  assert.throws(() => clusters.sh(dc1.kubectl(ordinary)), /violates PodSecurity "restricted/)
  // A later test searches the trace-level logs for secrets.
  dc1.apply(primaryValues({ global: { logLevel: 'trace' }, ...BASE }))
  const isReady = ({ status }: Pod) => status.conditions?.some((one) => one.type === 'Ready' && one.status === 'True')
  await clusters.until('all pods are ready', dc1.kubectl('get pods --output json'), (text) => {
    const { items: pods }: { readonly items: readonly Pod[] } = JSON.parse(text)
    return pods.map(componentOf).sort().join() === COMPONENTS.join() && pods.every(isReady)
  })
})

test('the RBAC rules in the cluster are exactly the documented base permissions', () => {
  const kinds = 'roles,rolebindings,clusterroles,clusterrolebindings'
  const objects = items<AccessObject>(`kubectl --context dc1 get ${kinds} --all-namespaces`)
  const [base = []] = documentedPermissions()
  assert.deepEqual(asRows(permissionsOf('consul', objects)), asRows(base))
})

test('servers have no ServiceAccount token, and gateways have only their login token', () => {
  const withToken = items<Pod>(dc1.kubectl('get pods')).flatMap((pod) =>
    pod.spec.volumes
      .filter(({ projected }) => projected?.sources.some((source) => 'serviceAccountToken' in source))
      .map(({ name }) => `${componentOf(pod)}: ${name.replace(/-\w+$/, '')}`),
  )
  assert.deepEqual(withToken.sort(), ['controller: kube-api-access', 'mesh-gateway: login'])
})

test('no Secret value or ACL token appears in a log, an event, a Helm release or any object other than a Secret', async () => {
  await clusters.until('the federation secret is there', dc1.kubectl(`get secret ${SECRET}`))
  const entry = { apiVersion: 'consul.hashicorp.com/v1alpha1', kind: 'ServiceDefaults', metadata: { name: 'api' } }
  clusters.write('api.json', { ...entry, spec: { protocol: 'http' } })
  clusters.sh(dc1.kubectl('apply --filename api.json'))
  const synced = dc1.kubectl('get servicedefaults api --no-headers')
  await clusters.until('it is synced', synced, (row) => row.split(/ +/)[1] === 'True')

  const secrets = secretValues()
  assert.deepEqual([...secrets.keys()].sort(), [
    'consul-acl-replication-acl-token token',
    'consul-auth-method token',
    'consul-bootstrap-acl-token token',
    'consul-ca-key tls.key',
    'consul-controller-webhook-cert tls.key',
    'consul-federation caKey',
    'consul-federation gossipEncryptionKey',
    'consul-federation replicationToken',
    'consul-gossip-encryption-key key',
    'consul-server-cert tls.key',
    'sh.helm.release.v1.consul.v1 release',
  ])
  const bootstrapToken = secrets.get('consul-bootstrap-acl-token token') ?? ''
  for (const [name, token] of await loginTokens(bootstrapToken)) secrets.set(name, token)

  assert.deepEqual(leaks(secrets, texts()), [])
  const planted = Buffer.from(`{"token":"${bootstrapToken}"}`).toString('base64')
  clusters.sh(dc1.kubectl(`create configmap planted --from-literal=setting=${planted}`))
  assert.deepEqual(leaks(secrets, texts()), ['ConfigMap planted has consul-bootstrap-acl-token token'])
})

/** The secret values, keyed by Secret name and key. */
function secretValues(): Map<string, string> {
  const secrets = new Map<string, string>()
  for (const { metadata, data = {} } of items<Secret>(dc1.kubectl('get secrets'))) {
    for (const [key, value] of Object.entries(data)) {
      if (!PUBLIC_KEY.test(key)) secrets.set(`${metadata.name} ${key}`, Buffer.from(value, 'base64').toString('utf8'))
    }
  }
  return secrets
}

interface Token {
  readonly SecretID: string
  readonly Description: string
}

/** The ACL tokens that components got by logging in. They are not stored in any Secret. */
async function loginTokens(bootstrapToken: string): Promise<ReadonlyMap<string, string>> {
  clusters.write('token', bootstrapToken)
  const list = 'CONSUL_HTTP_TOKEN=$(cat) consul acl token list -format json'
  const command = dc1.kubectl(`exec --stdin statefulset/consul-server -- sh -c '${list}' < token`)
  const found = (text: string) => {
    const tokens: readonly Token[] = JSON.parse(text)
    return tokens.filter(({ Description }) => Description.startsWith('token created via login'))
  }
  const both = await clusters.until('controller and gateway have logged in', command, (text) =>
    ['controller', 'mesh-gateway'].every((name) => found(text).some(({ Description }) => Description.includes(name))),
  )
  return new Map(found(both).map(({ SecretID, Description }) => [Description, SecretID]))
}

/** Everything that is readable without access to Secrets, keyed by its source. */
function texts(): ReadonlyMap<string, string> {
  const kinds = clusters.sh('kubectl --context dc1 api-resources --namespaced --verbs=list --output name').trim()
  const inCluster = 'clusterroles,clusterrolebindings,validatingwebhookconfigurations,customresourcedefinitions'
  const objects = [
    ...items<Secret>(dc1.kubectl(`get ${kinds.replaceAll('\n', ',')}`)),
    ...items<Secret>(`kubectl --context dc1 get ${inCluster} --selector release=consul`),
  ]
  const found = new Map(
    objects.map((object) => {
      const { kind, metadata } = object
      return [`${kind} ${metadata.name}`, JSON.stringify(kind === 'Secret' ? metadata : object)]
    }),
  )
  for (const pod of objects.filter(({ kind }) => kind === 'Pod')) {
    const log = clusters.sh(dc1.kubectl(`logs ${pod.metadata.name} --all-containers`))
    assert.match(log, /\[(?:INFO|warning)\]/, `the log of ${pod.metadata.name}`)
    found.set(`log of ${componentOf(pod)}`, log)
  }
  found.set('release', clusters.sh('helm get all consul --kube-context dc1 --namespace consul'))
  return found
}

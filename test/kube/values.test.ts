/**
 * Tests how the chart handles values: invalid values are rejected before installation, with the key and a fix, and
 * changed values take effect.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { parseHostPort } from '#base'
import { PREVIOUS_RELEASE, unpackRelease } from '../releases/released.ts'
import { Clusters, RELEASE_IMAGE } from './clusters.ts'
import { merged, primaryValues, secondaryValues } from './installation.ts'
import { previousChart, withOptOut } from './rendering.ts'

const API_URL = 'https://192.0.2.1:6443'
const secondary = secondaryValues('dc2', API_URL)

/** Values that enable only these gateways. */
const listed = ({
  ingress = [],
  terminating = [],
}: {
  ingress?: readonly unknown[]
  terminating?: readonly unknown[]
}) => ({
  ingressGateways: { enabled: true, gateways: ingress },
  terminatingGateways: { enabled: true, gateways: terminating },
})

/** For each invalid case, the values and the expected error. */
const REFUSED: Readonly<Record<string, readonly [object, RegExp]>> = {
  'a misspelled key': [primaryValues({ meshGatway: {} }), /"meshGatway" is unknown: did you mean "meshGateway"\?/],
  'several misspelled keys': [
    primaryValues({ global: { imageK9S: 'x' }, servr: {} }),
    /"global\.imageK9S" is unknown.*"servr" is unknown: did you mean "server"\?/s,
  ],
  'admin partitions': [
    primaryValues({ global: { adminPartitions: { enabled: true } } }),
    /global\.adminPartitions\.enabled: admin partitions are not supported/,
  ],
  'a federation without TLS': [
    primaryValues({ global: { tls: { enabled: false } } }),
    /global\.federation\.enabled requires global\.tls\.enabled/,
  ],
  'a secondary with the same name as its primary': [
    merged(secondary, { global: { datacenter: 'dc1' } }),
    /global\.datacenter is "dc1", global\.federation\.primaryDatacenter is "dc1"; give each datacenter a unique name/,
  ],
  'a secondary without k8sAuthMethodHost': [
    merged(secondary, { global: { federation: { k8sAuthMethodHost: null } } }),
    /requires global\.federation\.k8sAuthMethodHost/,
  ],
  'two servers': [primaryValues({ server: { replicas: 2 } }), /server\.replicas is 2: it must be 1, 3, 5 or 7/],
  'a datacenter without servers': [primaryValues({ global: { enabled: false } }), /disables the servers/],
  'a section whose lines are all commented out': [
    primaryValues({ global: { gossipEncryption: null } }),
    /"global\.gossipEncryption" is empty: remove the key/,
  ],
  'an unknown key in a list item': [
    primaryValues({ server: { extraVolumes: [{ type: 'secret', name: 'more', loads: true }] } }),
    /server\/extraVolumes\/0'.* 'loads' not allowed/,
  ],
  'an invalid Service type': [
    primaryValues({ meshGateway: { service: { type: 'Nodeport' } } }),
    /meshGateway\.service\.type is "Nodeport": it must be LoadBalancer, NodePort or ClusterIP/,
  ],
  'several values of the wrong type': [
    primaryValues({ server: { replicas: 'three' }, global: { tls: { verify: 'maybe' } } }),
    /global\.tls\.verify is "maybe": it must be true or false.*server\.replicas is "three": it must be an integer/s,
  ],
  'a string that includes an undefined template': [
    primaryValues({ server: { affinity: '{{ include "consul.zone" . }}' } }),
    /server\.affinity uses the template "consul\.zone", which this chart does not define/,
  ],
  'a secondary without primaryDatacenter and k8sAuthMethodHost': [
    merged(secondary, { global: { federation: { primaryDatacenter: null, k8sAuthMethodHost: null } } }),
    /requires global\.federation\.k8sAuthMethodHost.*set global\.federation\.primaryDatacenter to the name of the primary/s,
  ],
  'an incomplete secondary whose primary is set only in server.extraConfig': [
    primaryValues({
      global: { federation: { createFederationSecret: false } },
      server: { extraConfig: '{"primary_datacenter": "vm-west", "primary_gateways": ["203.0.113.7:8443"]}' },
    }),
    /a secondary requires global\.tls\.caCert.*requires global\.federation\.k8sAuthMethodHost/s,
  ],
  'two names for the primary': [
    merged(secondary, { server: { extraConfig: 'primary_datacenter = "vm-west"' } }),
    /server\.extraConfig sets primary_datacenter to "vm-west", but global\.federation\.primaryDatacenter is "dc1"/,
  ],
  'malformed gateway entries': [
    listed({ ingress: [{ name: 'mesh-gateway' }, { replica: 2 }], terminating: ['exit', { name: 'Exit' }] }),
    /gateways\[1\]\.replica" is unknown: did you mean .*terminatingGateways\.gateways\[0\] is "exit": it must be a map/s,
  ],
  'reserved, duplicate and missing gateway names': [
    listed({ ingress: [{ name: 'mesh-gateway' }, { name: 'a' }], terminating: [{ name: 'a' }, {}] }),
    /"mesh-gateway", which is already used by the mesh gateways.*"a", which is already used by ingressGateways\.gateways\[1\].*gateways\[1\] has no name/s,
  ],
  'ports at which an ingress gateway cannot listen': [
    listed({ ingress: [{ name: 'edge', service: { ports: [{ port: 8080 }, { port: 70_000 }, { port: 20_600 }] } }] }),
    /contains \{"port":70000\}: each entry must have the form "- port: 8080".*contains 20600, which is reserved for the gateway's readiness probe/s,
  ],
  'an invalid log level': [
    primaryValues({ global: { logLevel: 'verbose' } }),
    /global\.logLevel is "verbose": it must be trace, debug, info, warn or error/,
  ],
}

let clusters: Clusters

before(() => {
  clusters = new Clusters()
})
after(() => clusters?.end())

// Runs without access to any cluster.
const preflight = 'KUBECONFIG=/dev/null hanse k8s preflight -offline -f values.json'

for (const [what, [values, said]] of Object.entries(REFUSED)) {
  test(`the chart rejects ${what} before anything is installed`, () => {
    clusters.write('values.json', values)
    assert.throws(() => clusters.sh(preflight), said)
  })
}

/**
 * Values as they appear in guides and in the documentation of several versions of Consul's chart, some with YAML given
 * as strings.
 */
const OF_CONSUL = {
  fullnameOverride: 'consul',
  global: {
    image: 'registry.example.com/hashicorp/consul-enterprise:1.21.0-ent',
    imageK8S: 'hashicorp/consul-k8s-control-plane:1.7.0',
    imagePullPolicy: '',
    datacenter: 'DC1',
    adminPartitions: { enabled: false, name: 'default' },
    dualStack: { defaultEnabled: false },
    bootstrapACLs: true,
    someKeyOfTheNextVersion: { enabled: true },
  },
  server: {
    replicas: '1',
    connect: true,
    resources: 'requests:\n  memory: "300Mi"\n',
    exposeService: { enabled: true, type: 'NodePort', nodePort: { http: 30501 } },
    affinity: `podAntiAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    - labelSelector:
        matchLabels: { app: {{ template "consul.name" . }}, release: "{{ .Release.Name }}", component: server }
      topologyKey: kubernetes.io/hostname`,
  },
  connectInject: { enabled: '-' },
  ui: { service: { enabled: 'true', type: null, nodePort: { http: 30500 } } },
}

test("the chart accepts values for a primary, for a secondary, and for Consul's chart", () => {
  for (const values of [primaryValues(), secondary, primaryValues(OF_CONSUL), OF_CONSUL]) {
    clusters.write('values.json', values)
    assert.match(clusters.sh(preflight), /^ok +values: accepted by the chart$/m)
  }
})

interface Rendered {
  readonly kind: string
  readonly metadata: { readonly name: string }
}

/** Renders the chart, and returns the object with this kind and name. */
function objectOf<T>(kind: string, name: string, values: object): T {
  clusters.write('values.json', withOptOut(values))
  const text = clusters.sh('helm template consul "$(hanse k8s chart)" --kube-version 1.30 --values values.json')
  const objects: readonly (Rendered & T)[] = parseAllDocuments(text).map((document) => document.toJS())
  const found = objects.find((each) => each?.kind === kind && each.metadata.name === name)
  assert.ok(found, `the chart makes no ${kind} "${name}"`)
  return found
}

test("values for Consul's chart have the same meaning here, except that Consul images are not used", () => {
  interface Workload {
    readonly spec: { readonly replicas: number; readonly template: { readonly spec: PodSpec } }
  }
  interface PodSpec {
    readonly affinity: object
    readonly containers: readonly { readonly image: string; readonly resources: object }[]
  }
  const { spec } = objectOf<Workload>('StatefulSet', 'consul-server', OF_CONSUL)
  assert.equal(spec.replicas, 1)
  const [container] = spec.template.spec.containers
  assert.equal(container?.image, RELEASE_IMAGE)
  assert.deepEqual(container?.resources, { requests: { memory: '300Mi' } })
  assert.match(JSON.stringify(spec.template.spec.affinity), /"app":"consul","release":"consul"/)
  const { data } = objectOf<{ data: Record<string, string> }>('ConfigMap', 'consul-controller-config', OF_CONSUL)
  const settings: { datacenter: string; acls: { manage: boolean } } = JSON.parse(data['controller.json'] ?? '')
  assert.deepEqual([settings.datacenter, settings.acls.manage], ['dc1', true])
  interface Ports {
    readonly spec: { readonly ports: readonly { readonly name: string; readonly nodePort?: number }[] }
  }
  const exposed = objectOf<Ports>('Service', 'consul-expose-servers', OF_CONSUL)
  assert.equal(exposed.spec.ports.find(({ name }) => name === 'http')?.nodePort, 30501)
  // Node ports apply only to the type NodePort. Kubernetes rejects them for ClusterIP.
  const ui = objectOf<Ports>('Service', 'consul-ui', OF_CONSUL)
  assert.equal(ui.spec.ports.find(({ name }) => name === 'http')?.nodePort, undefined)
})

test('sidecars and servers expose metrics to Prometheus, unless a value turns them off', () => {
  interface Server {
    readonly spec: {
      readonly template: { readonly metadata: { readonly annotations: Readonly<Record<string, string>> } }
    }
  }
  const shown = (metrics: object, more: object = {}) => {
    const values = { ...more, fullnameOverride: 'consul', global: { metrics } }
    const dataOf = (name: string) => objectOf<{ data: Record<string, string> }>('ConfigMap', name, values).data
    const sidecars = /"metrics":\s*\{\s*"enabled":\s*(\w+)/.exec(
      JSON.stringify(dataOf('consul-controller-config')).replaceAll('\\', ''),
    )
    const { annotations } = objectOf<Server>('StatefulSet', 'consul-server', values).spec.template.metadata
    const { telemetry } = JSON.parse(dataOf('consul-server-config')['server.json'] ?? '')
    return [sidecars?.[1], annotations['prometheus.io/port'], telemetry?.prometheus_retention_time]
  }
  assert.deepEqual(shown({}), ['true', '8500', '1m'])
  // Consul's chart writes this default as "-".
  assert.deepEqual(shown({ enabled: false }, { connectInject: { metrics: { defaultEnabled: '-' } } }), [
    'false',
    undefined,
    undefined,
  ])
  assert.deepEqual(shown({ enableAgentMetrics: false }), ['true', undefined, undefined])
  const all = { enabled: true, enableAgentMetrics: true, agentMetricsRetentionTime: '5m' }
  assert.deepEqual(shown(all, { connectInject: { metrics: { defaultEnabled: false } } }), ['false', '8500', '5m'])
  const own = { server: { annotations: { 'prometheus.io/port': '9' } } }
  assert.deepEqual(shown(all, own), ['true', '9', '5m'])
})

/** The immutable fields of an object. */
interface Fixed {
  readonly roleRef?: object
  readonly type?: string
  readonly spec?: Readonly<Record<string, unknown>>
}

test('an upgrade from the previous release keeps its objects, adds no workload, and changes no immutable field', () => {
  const fixedOf = (chart: string) => {
    const text = clusters.sh(`helm template consul ${chart} --kube-version 1.30 --is-upgrade --values values.json`)
    const objects: readonly (Rendered & Fixed)[] = parseAllDocuments(text).map((document) => document.toJS())
    return objects.filter(Boolean).map(({ kind, metadata, roleRef, type, spec = {} }) => {
      const { replicas: _replicas, template: _template, updateStrategy: _strategy, ...rest } = spec
      const fixed = kind === 'StatefulSet' ? rest : kind === 'Deployment' ? spec['selector'] : spec['clusterIP']
      return { kind, name: metadata.name, roleRef, type, fixed }
    })
  }
  for (const values of [{}, primaryValues({ server: { replicas: 3 } }), secondary]) {
    clusters.write('values.json', values)
    const before = fixedOf(previousChart())
    assert.ok(before.some(({ kind }) => kind === 'StatefulSet'))
    const mayBeNew = /^(?!Deployment|StatefulSet|DaemonSet)/
    const after = fixedOf('"$(hanse k8s chart)"').filter(
      ({ kind, name }) => !mayBeNew.test(kind) || before.some((each) => each.kind === kind && each.name === name),
    )
    assert.deepEqual(after, before)
  }
})

test("the previous release's controller that restarts during an upgrade accepts the current settings", () => {
  const earlier = unpackRelease(PREVIOUS_RELEASE, clusters.folder)
  for (const values of [{}, primaryValues({ connectInject: { enabled: true } }), secondary]) {
    const name = `${'global' in values ? 'consul' : 'consul-consul'}-controller-config`
    const { data } = objectOf<{ data: Record<string, string> }>('ConfigMap', name, values)
    clusters.write('controller.json', JSON.parse(data['controller.json'] ?? ''))
    clusters.write('further.json', JSON.parse(data['further.json'] ?? ''))
    // The controller parses its settings before it connects to the cluster.
    const said = clusters.sh(`${earlier} k8s controller -config-file=controller.json -identity=pod 2>&1 || true`)
    assert.match(said, /KUBERNETES_SERVICE_HOST is not set/)
  }
})

test('the controller uses a primary datacenter that is set only in server.extraConfig', () => {
  const named = merged(secondary, {
    global: { federation: { primaryDatacenter: null } },
    server: { extraConfig: '{"primary_datacenter": "vm-west"}', extraVolumes: [] },
  })
  const { data } = objectOf<{ data: Record<string, string> }>('ConfigMap', 'consul-controller-config', named)
  assert.match(data['controller.json'] ?? '', /"primaryDatacenter": "vm-west"/)
})

test('several servers get certificates for etcd even with TLS disabled', () => {
  const config = (values: object) =>
    objectOf<{ data: Record<string, string> }>('ConfigMap', 'consul-consul-server-config', values).data[
      'tls-config.json'
    ]
  const files = { ca_file: '/consul/tls/ca/tls.crt', cert_file: '/consul/tls/server/tls.crt' }
  const tls = { internal_rpc: { ...files, key_file: '/consul/tls/server/tls.key' } }
  assert.deepEqual(JSON.parse(config({}) ?? ''), { tls })
  assert.equal(config({ server: { replicas: 1 } }), undefined)
})

test('servers and gateways accept both IPv4 and IPv6 pod addresses', () => {
  interface Workload {
    readonly spec: {
      readonly template: { readonly spec: { readonly containers: readonly { readonly args: readonly string[] }[] } }
    }
  }
  // Envoy gateways get their address from the controller's registration instead.
  const values = primaryValues({ meshGateway: { proxy: 'BuiltIn' } })
  const argsOf = (kind: string, name: string, podIp: string) => {
    const [container] = objectOf<Workload>(kind, name, values).spec.template.spec.containers
    return (container?.args ?? []).map((arg) => arg.replaceAll('$(POD_IP)', podIp))
  }
  const flagIn = (args: readonly string[], flag: string) =>
    args.find((arg) => arg.startsWith(`-${flag}=`))?.slice(flag.length + 2) ?? ''
  for (const podIp of ['10.0.0.5', 'fd00::5']) {
    const gateway = argsOf('Deployment', 'consul-mesh-gateway', podIp)
    assert.deepEqual(parseHostPort(flagIn(gateway, 'address')), { host: podIp, port: 8443 })
    assert.deepEqual(parseHostPort(flagIn(gateway, 'bind-address')), { host: '::', port: 8443 })
    const server = argsOf('StatefulSet', 'consul-server', podIp)
    assert.deepEqual([flagIn(server, 'bind'), flagIn(server, 'client')], [podIp, `${podIp} 127.0.0.1`])
  }
})

test('hostNetwork gateways use cluster DNS to find the servers', () => {
  const policy = (meshGateway: object) => {
    interface Deployment {
      readonly spec: { readonly template: { readonly spec: { readonly dnsPolicy?: string } } }
    }
    const made = objectOf<Deployment>('Deployment', 'consul-mesh-gateway', primaryValues({ meshGateway }))
    return made.spec.template.spec.dnsPolicy
  }
  assert.equal(policy({ hostNetwork: true }), 'ClusterFirstWithHostNet')
  assert.equal(policy({ hostNetwork: true, dnsPolicy: 'Default' }), 'Default')
  assert.equal(policy({}), undefined)
})

test('the disruption budget accepts maxUnavailable 0', () => {
  const values = primaryValues({ server: { replicas: 3, disruptionBudget: { maxUnavailable: 0 } } })
  const budget = objectOf<{ spec: { maxUnavailable: number } }>('PodDisruptionBudget', 'consul-server', values)
  assert.equal(budget.spec.maxUnavailable, 0)
})

test("any change to the controller's settings restarts the controller", () => {
  interface Deployment {
    readonly spec: { readonly template: object }
  }
  const settings = (values: object) =>
    objectOf<{ data: Record<string, string> }>('ConfigMap', 'consul-controller-config', values).data['controller.json']
  const pods = (values: object) => objectOf<Deployment>('Deployment', 'consul-controller', values).spec.template
  for (const change of [
    { connectInject: { aclBindingRuleSelector: 'serviceaccount.namespace=="shop"' } },
    { controller: { enabled: false } },
    { meshGateway: { consulServiceName: 'gateway' } },
    { global: { tls: { serverAdditionalDNSSANs: ['consul.example.com'] } } },
  ]) {
    const changed = primaryValues(change)
    assert.notEqual(settings(changed), settings(primaryValues()))
    assert.notDeepEqual(pods(changed), pods(primaryValues()), `no restart follows ${JSON.stringify(change)}`)
  }
})

test("a gateway's own values override the defaults of its kind", () => {
  interface Workload {
    readonly spec: { readonly replicas: number; readonly template: { readonly spec: PodSpec } & Rendered }
  }
  interface PodSpec {
    readonly securityContext: { readonly sysctls?: readonly object[] }
    readonly containers: readonly { readonly resources: object }[]
  }
  interface Exposed {
    readonly metadata: { readonly annotations: object }
    readonly spec: { readonly type: string; readonly ports: readonly { readonly port: number }[] }
  }
  const defaults = { replicas: 3, service: { type: 'LoadBalancer', annotations: 'zone: a\nteam: all' } }
  const own = { name: 'edge', resources: {}, service: { ports: [{ port: '80' }], annotations: { team: 'shop' } } }
  const values = {
    global: { name: 'consul' },
    ingressGateways: { enabled: true, defaults, gateways: [own, { name: 'b' }] },
  }
  const { spec } = objectOf<Workload>('Deployment', 'consul-edge', values)
  assert.deepEqual([spec.replicas, spec.template.spec.containers[0]?.resources], [3, {}])
  // Envoy does not run as root, so port 80 needs a sysctl.
  assert.equal(spec.template.spec.securityContext.sysctls?.length, 1)
  const service = objectOf<Exposed>('Service', 'consul-edge', values)
  assert.deepEqual(service.metadata.annotations, { zone: 'a', team: 'shop' })
  const portsOf = ({ spec: { type, ports } }: Exposed) => [type, ...ports.map(({ port }) => port)]
  assert.deepEqual(portsOf(service), ['LoadBalancer', 80])
  assert.deepEqual(portsOf(objectOf<Exposed>('Service', 'consul-b', values)), ['LoadBalancer', 8080, 8443])
})

/**
 * Test fixture: a federated cluster with a release, cluster DNS and two applications, for tests of NetworkPolicies.
 */
import type { KubeObject, MeshPod } from '#kubernetes'
import { testService } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import type { Finding } from '../cluster/finding.ts'
import { checkClusterStatus } from '../status/cluster-status.ts'
import { FakeCluster, podIn } from './fake-cluster.ts'

const NODE_IP = '192.0.2.10'

/** A running pod with these labels. @param key - as in `namespace/name` */
export function labeledPod(key: string, labels: Readonly<Record<string, string>>, spec: object = {}): MeshPod {
  const [namespace = '', name = ''] = key.split('/')
  return {
    metadata: { name, namespace, labels },
    spec: { containers: [{ name: 'main' }], initContainers: [], ...spec },
    status: { phase: 'Running', podIP: '10.1.0.9', hostIP: NODE_IP },
  }
}

/** A pod of the release. */
export const releasePod = (component: string, ordinal = 0, spec: object = {}): MeshPod =>
  labeledPod(`consul/${component}-${ordinal}`, { app: 'consul', release: 'consul', component }, spec)

export class PolicyCluster extends FakeCluster {
  readonly policies: KubeObject[] = []
  /** The address of the Kubernetes API server. */
  readonly apiServer = { addresses: ['192.0.2.1'] }

  constructor() {
    super({ transparentProxy: true })
    Object.assign(this.settings, { servers: { port: 8501 } })
    this.pods = ['shop/web', 'bank/web'].map((key) => podIn('Running', key, { ports: { http: 8080 } }))
    this.selected['app=consul,release=consul'] = [
      releasePod('server', 1),
      ...['server', 'controller', 'mesh-gateway'].map((component) => releasePod(component)),
    ]
    this.selected['k8s-app in (kube-dns,node-local-dns)'] = [
      labeledPod('kube-system/coredns', { 'k8s-app': 'kube-dns' }),
    ]
    const slice = {
      metadata: { name: 'kubernetes', namespace: 'default' },
      endpoints: [this.apiServer],
      ports: [{ port: 6443 }],
    }
    Object.assign(this.objects, {
      'networkpolicies.networking.k8s.io': this.policies,
      namespaces: ['consul', 'shop', 'bank', 'kube-system'].map((name) => ({ metadata: { name } })),
      services: ['shop/web', 'bank/web', 'consul/consul-dns'].map((key) =>
        testService(key, [{ port: 80, targetPort: 8080 }]),
      ),
      endpointslices: [slice],
    })
    this.api = async () => ({ Datacenters: [{ Name: 'dc2', Gateways: [{ Address: '198.51.100.1:443' }] }] })
  }

  /** Adds the policy `deny`, which selects all pods of a namespace. */
  deny(namespace: string, type: 'Ingress' | 'Egress', rules: readonly object[] = []): void {
    const spec = { podSelector: {}, policyTypes: [type], [type.toLowerCase()]: rules }
    const policy = { metadata: { name: 'deny', namespace }, spec }
    this.policies.push(policy)
  }

  /** What `hanse k8s check` says about NetworkPolicies. */
  async check(): Promise<readonly Finding[]> {
    const findings = await checkClusterStatus(this, undefined, 0, { pods: true })
    return findings.filter(({ what, text }) => /networkpolic/i.test(`${what} ${text}`))
  }
}

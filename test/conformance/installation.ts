/**
 * Installs what the conformance suites need in dc1 and dc2: the CRDs of both APIs, and a federation with ACLs.
 */

import { fileURLToPath } from 'node:url'
import type { Clusters } from '../kube/clusters.ts'
import { Installation } from '../kube/installation.ts'

const MODULE = fileURLToPath(new URL('./', import.meta.url))
const CONTEXTS = ['dc1', 'dc2']

/** Some 60 pods must fit on a node with two cores. */
const SMALL = { resources: { requests: { cpu: '10m' } } }

/** `hanse k8s federate` adds TLS, ACLs, gossip encryption and namespaces. */
const VALUES = {
  server: { replicas: 1 },
  meshGateway: { replicas: 1 },
  controller: { replicas: 1 },
  connectInject: {
    default: true,
    initContainer: SMALL,
    sidecarProxy: SMALL,
    apiGateway: {
      enabled: true,
      allNamespaces: true,
      meshRoutes: true,
      managedGatewayClass: { ...SMALL, deployment: { defaultInstances: 1 } },
    },
    multiClusterServices: { enabled: true },
    zoneAwareRouting: { enabled: true },
  },
}

/** The suites know nothing of intentions, and ACLs deny every call by default. */
const ALLOW_ALL = {
  apiVersion: 'consul.hashicorp.com/v1alpha1',
  kind: 'ServiceIntentions',
  metadata: { name: 'allow-all' },
  spec: { destination: { name: '*', namespace: '*' }, sources: [{ name: '*', namespace: '*', action: 'allow' }] },
}

/** A patch for the ProxyDefaults that `hanse k8s federate` creates. MeshFrontend calls the IP address of a pod. */
const DIALED_DIRECTLY = { spec: { transparentProxy: { dialedDirectly: true } } }

export async function install(clusters: Clusters): Promise<void> {
  const definitions = definitionFiles(clusters)
  for (const context of CONTEXTS) clusters.sh(`kubectl --context ${context} apply --server-side ${definitions}`)
  clusters.write('values.json', VALUES)
  const values = '-primary-values values.json -secondary-values values.json'
  // An invited cluster would need a grant for the namespaces that the suites create.
  const setUp = `-invite=false -verify=false`
  clusters.sh(`hanse k8s federate -primary-context dc1 -secondary-context dc2 ${setUp} ${values}`)
  // `federate` only warns if it fails to configure DNS, but the tests of clusterset.local depend on it.
  for (const context of CONTEXTS) {
    clusters.sh(`hanse k8s dns -context ${context}`)
    // A running CoreDNS may take more than a minute to load the change, and a DNS test waits for only 20 s.
    const rollout = `kubectl --context ${context} --namespace kube-system rollout`
    clusters.sh(`${rollout} restart deployment/coredns && ${rollout} status deployment/coredns --timeout=120s`)
  }
  const primary = new Installation(clusters, 'dc1')
  clusters.write('patch.json', DIALED_DIRECTLY)
  clusters.sh(primary.kubectl('patch proxydefaults/global --type merge --patch-file patch.json'))
  clusters.write('allow-all.json', ALLOW_ALL)
  await clusters.until('the intention is admitted', primary.kubectl('apply --filename allow-all.json'))
  clusters.sh(primary.kubectl('wait --for=condition=Synced serviceintentions/allow-all --timeout=120s'))
}

/** The experimental channel of the Gateway API is the only one that has `ExternalAuth`. */
function definitionFiles(clusters: Clusters): string {
  const folderOf = (module: string): string =>
    JSON.parse(clusters.sh(`GOTOOLCHAIN=local go -C ${MODULE} mod download -json ${module}`)).Dir
  const patterns = [
    `${folderOf('sigs.k8s.io/gateway-api')}/config/crd/experimental/gateway.networking.k8s.io_*.yaml`,
    `${folderOf('sigs.k8s.io/mcs-api')}/config/crd/*.yaml`,
  ]
  // The admission policy among them forbids other versions of the CRDs, which the Kubernetes tests install.
  const files = clusters.sh(`grep --files-with-matches '^kind: CustomResourceDefinition' ${patterns.join(' ')}`)
  return `--filename ${files.trim().split('\n').join()}`
}

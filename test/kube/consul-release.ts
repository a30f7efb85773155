/**
 * Installs a real Consul server with the chart in consul-stand-in/, and fills it as Consul's own chart would: with Secrets
 * outside Helm, ACL objects, custom resources and a registered pod.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { consulBinary } from '../support/consul.ts'
import { eventually } from '../support/eventually.ts'
import { APPLICATION, type Clusters, IMAGE } from './clusters.ts'

/** The path of the chart. */
export const STAND_IN = fileURLToPath(new URL('./consul-stand-in', import.meta.url))
const CONSUL_IMAGE = 'consul:1.7.3'
const KUBECTL = 'kubectl --namespace consul'
const INJECTED = { 'consul.hashicorp.com/connect-inject-status': 'injected' }
/** The port on which Consul's sidecar would serve a rewritten probe. */
export const PROBE_PORT = 20_300

/** Calls the HTTP API of the servers with the bootstrap token, whether they are Consul's or Hanse's. */
export function api(clusters: Clusters, method: string, path: string, body?: object | string): string {
  clusters.write('body', body ?? '')
  const curl = `curl --silent --show-error --fail-with-body --max-time 30 --noproxy '*' --cacert consul-agent-ca.pem`
  const request = `--header @token.header --request ${method} ${body ? '--data-binary @body' : ''}`
  const address = `$(${KUBECTL} get service test-api --output jsonpath='{.status.loadBalancer.ingress[0].ip}')`
  return clusters.sh(`${curl} ${request} --connect-to ::${address}: 'https://localhost:8501/v1/${path}'`)
}

function loadImage(clusters: Clusters): void {
  clusters.sh(`mkdir image && cp ${consulBinary()} image/consul`)
  clusters.write('image/Dockerfile', 'FROM debian:trixie-slim\nCOPY consul /usr/local/bin/consul\n')
  const image = '"$KUBE_HARNESS/image"'
  clusters.sh(`set -e; ${image} list | grep -q '${CONSUL_IMAGE.replace(':', '.*')}' || flock ${image} ${image} build -t ${CONSUL_IMAGE} image
    ${image} load \${HANSE_KUBE_CONTEXTS%%,*} -- ${CONSUL_IMAGE}`)
}

/** Installs the release "consul", and bootstraps its ACLs. */
export async function installConsul(clusters: Clusters): Promise<void> {
  loadImage(clusters)
  const global = { name: 'consul', image: CONSUL_IMAGE, tls: { enabled: true }, acls: { manageSystemACLs: true } }
  clusters.write('stand-in.json', {
    global: { ...global, gossipEncryption: { autoGenerate: true } },
    server: { replicas: 3 },
    controller: { replicas: 1 },
  })
  clusters.write('gossip.key', randomBytes(32).toString('base64'))
  const secret = `${KUBECTL} create secret`
  clusters.sh(`set -e; ${consulBinary()} tls ca create; ${consulBinary()} tls cert create -server
    kubectl create namespace consul
    ${secret} generic consul-ca-cert --from-file tls.crt=consul-agent-ca.pem
    ${secret} generic consul-ca-key --from-file tls.key=consul-agent-ca-key.pem
    ${secret} tls consul-server-cert --cert dc1-server-consul-0.pem --key dc1-server-consul-0-key.pem
    ${secret} generic consul-gossip-encryption-key --from-file key=gossip.key
    helm install consul ${STAND_IN} --namespace consul --values stand-in.json
    ${KUBECTL} expose service consul-server --name test-api --port 8501 --type LoadBalancer --labels test=api`)
  const created = await clusters.until('Consul has a leader', `${KUBECTL} exec consul-server-0 -- consul acl bootstrap`)
  const token = /SecretID: +(\S+)/.exec(created)?.[1] ?? ''
  clusters.write('bootstrap.token', token)
  clusters.write('token.header', `X-Consul-Token: ${token}`)
  clusters.sh(`${secret} generic consul-bootstrap-acl-token --from-file token=bootstrap.token`)
  await eventually('the load balancer works', () => api(clusters, 'GET', 'status/leader'))
}

/** Runs `api` with an Envoy that waits for the file /tmp/bootstrap.json, and registers the pod. @returns the pod and its token */
export async function deployConsulPod(clusters: Clusters) {
  const metadata = { name: 'api', labels: { [APPLICATION]: 'api' } }
  const program = "require('http').createServer((_, r) => r.end('old api')).listen(8080)"
  const envoy = 'until [ -f /tmp/bootstrap.json ]; do sleep 1; done; exec envoy -c /tmp/bootstrap.json --concurrency 1'
  const containers = [
    { name: 'main', image: IMAGE, command: ['node', '-e', program] },
    { name: 'sidecar', image: process.env.HANSE_ENVOY_IMAGE, command: ['sh', '-c', envoy] },
  ]
  const template = {
    metadata: { labels: { app: 'api', ...INJECTED }, annotations: INJECTED },
    spec: { serviceAccountName: 'api', terminationGracePeriodSeconds: 1, containers },
  }
  const ports = [{ name: 'http', port: 80, targetPort: 8080 }]
  const items = [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata },
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector: { app: 'api' }, ports } },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata,
      spec: { selector: { matchLabels: { app: 'api' } }, template },
    },
  ]
  clusters.write('old.json', { apiVersion: 'v1', kind: 'List', items })
  clusters.sh('kubectl apply --filename old.json && kubectl rollout status deployment/api')
  const path = '{..metadata.name} {..nodeName} {..status.podIP}'
  const [pod = '', host, Address] = clusters
    .sh(`kubectl get pods --selector app=api --output jsonpath='${path}'`)
    .split(' ')
  const node = `${host}-virtual`
  const Meta = { 'managed-by': 'consul-k8s-endpoints-controller', 'k8s-namespace': 'default', 'pod-name': pod }
  const Expose = { Paths: [{ Path: '/ready', ListenerPort: PROBE_PORT, LocalPathPort: 8080, Protocol: 'http' }] }
  const target = { DestinationServiceName: 'api', DestinationServiceID: `${pod}-api`, LocalServicePort: 8080, Expose }
  const proxyId = `${pod}-api-sidecar-proxy`
  for (const service of [
    { ID: `${pod}-api`, Service: 'api', Port: 8080 },
    { ID: proxyId, Service: 'api-sidecar-proxy', Port: 20_000, Kind: 'connect-proxy', Proxy: target },
  ]) {
    api(clusters, 'PUT', 'catalog/register', {
      ...{ Node: node, Address, NodeMeta: { 'synthetic-node': 'true' }, Service: { ...service, Address, Meta } },
      Check: { CheckID: `default/${service.ID}`, Name: 'Readiness', Status: 'passing', ServiceID: service.ID },
    })
  }
  const token = randomUUID()
  api(clusters, 'PUT', 'acl/token', { SecretID: token, ServiceIdentities: [{ ServiceName: 'api' }] })
  return { pod, node, proxyId, token, address: Address }
}

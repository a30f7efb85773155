/**
 * Tests variations of the guide: no ACLs or gossip encryption, gateways at custom hostnames, nodes and ports, another
 * release name, and a changed federation secret.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { seconds } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import { Clusters } from './clusters.ts'
import { federated, Installation, installFederation, primaryValues, secondaryValues } from './installation.ts'

let clusters: Clusters

before(() => {
  clusters = new Clusters()
})
after(() => clusters?.end())

const GATEWAY_PORT = 30_443
const RELEASE = { release: 'edge', namespace: 'mesh', name: 'edge-consul' }
/** Disables both as the guide does: the secondary still refers to their keys, which the Secret does not contain. */
const OPEN = { name: null, acls: { manageSystemACLs: false, createReplicationToken: false } }

const nodeIp = ({ context }: Installation): string =>
  clusters.sh(`kubectl --context ${context} get nodes --output jsonpath='{.items[0].status.addresses[0].address}'`)

/** Creates a DNS name for a cluster's node in every cluster. Cluster DNS resolves only Service names. */
function nameNode(of: Installation, everywhere: readonly Installation[]): string {
  const name = `gateway-${of.context}`
  const ip = nodeIp(of)
  const labels = { 'kubernetes.io/service-name': name }
  const items = [
    { apiVersion: 'v1', kind: 'Service', metadata: { name }, spec: { clusterIP: 'None' } },
    {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { name, labels },
      addressType: 'IPv4',
      endpoints: [{ addresses: [ip] }],
    },
  ]
  clusters.write('name.json', { apiVersion: 'v1', kind: 'List', items })
  for (const cluster of everywhere) clusters.sh(cluster.kubectl('apply --filename name.json'))
  return `${name}.${of.namespace}.svc.cluster.local`
}

test('without ACLs, gossip encryption or global.name, gateways and servers are reachable by hostname, node and port', async (t) => {
  const [dc1, dc2] = [new Installation(clusters, 'dc1', RELEASE), new Installation(clusters, 'dc2', RELEASE)]
  for (const { context, namespace } of [dc1, dc2])
    clusters.sh(`kubectl --context ${context} create namespace ${namespace}`)
  const port = { type: 'NodePort', nodePort: GATEWAY_PORT }
  const byName = { source: 'Static', static: nameNode(dc1, [dc1, dc2]), port: GATEWAY_PORT }
  const primary = { ...OPEN, gossipEncryption: { autoGenerate: false } }
  dc1.apply(primaryValues({ global: primary, meshGateway: { service: port, wanAddress: byName } }))
  await dc1.giveSecretTo(dc2)
  const secondary = (meshGateway: object, server = {}) => {
    const global = { ...OPEN, gossipEncryption: { secretName: '', secretKey: '' } }
    return secondaryValues('dc2', dc2.apiUrl, { global, meshGateway, server }, dc1.secret)
  }
  dc2.apply(secondary({ service: port }))
  await federated(clusters, [dc1, dc2], t, 'secondary at a node port, primary at a DNS name')
  const status = `hanse k8s status -context dc1 -namespace ${dc1.namespace}`
  assert.match(await clusters.until('nothing is wrong', status), /^ok +datacenter dc2: ok$/m)

  const atNode = { service: { enabled: false }, hostPort: 8_443, wanAddress: { source: 'NodeIP', port: 8_443 } }
  dc2.apply(secondary(atNode, { exposeGossipAndRPCPorts: true, exposeService: { enabled: true } }))
  for (const workload of [`statefulset/${dc2.name}-server`, `deployment/${dc2.name}-mesh-gateway`]) {
    clusters.sh(dc2.kubectl(`rollout status ${workload} --timeout=300s`))
  }
  await federated(clusters, [dc1, dc2], t, 'secondary at ports of its node')
  assert.match(clusters.sh(dc2.consul('members')), new RegExp(` ${nodeIp(dc2)}:8301 +alive `))
  const exposed = `get service ${dc2.name}-expose-servers --output jsonpath='{.status.loadBalancer.ingress[0].ip}'`
  const leader = `curl --silent --insecure --max-time 5 https://$(${dc2.kubectl(exposed)}):8501/v1/status/leader`
  assert.match(clusters.sh(leader), /:8300"$/)
})

test('hanse k8s federate works with a custom release name and name prefix', () => {
  clusters.clean(['dc1', 'dc2'])
  const names = '-namespace mesh -release edge -set global.name=shore'
  // The primary has three servers, to show that they can join each other under these names.
  clusters.write('small.json', { server: { replicas: 1 }, meshGateway: { replicas: 1 } })
  const federate = `hanse k8s federate -primary-context dc1 -secondary-context dc2 -secondary-values small.json -verify=false ${names}`
  assert.match(clusters.sh(federate), /^Federated: dc1 and dc2$/m)
})

// Kubernetes can take 90 seconds to update a mounted Secret.
if (LONG) {
  test('a running secondary picks up a changed federation secret', async (t) => {
    const [dc1, dc2] = await installFederation(clusters, t, ['dc1', 'dc2'])
    assert.ok(dc1 && dc2)
    const pods = dc2.kubectl("get pods --selector component=server --output jsonpath='{.items[*].metadata.uid}'")
    const servers = clusters.sh(pods)
    const secret = (key: string) =>
      dc1.kubectl(`get secret ${dc1.secret} --output jsonpath='{.data.${key}}' | base64 -d`)

    const token = clusters.sh(secret('replicationToken'))
    clusters.sh(dc1.kubectl('delete secret consul-acl-replication-acl-token'))
    await clusters.until('there is another token', secret('replicationToken'), (text) => text !== token)
    const tokens: readonly { SecretID: string; AccessorID: string }[] = JSON.parse(
      clusters.sh(dc1.consulAsManager('acl token list -format json')),
    )
    const old = tokens.find(({ SecretID }) => SecretID === token)?.AccessorID
    clusters.sh(dc1.consulAsManager(`acl token delete -id ${old}`))
    clusters.sh(dc1.consulAsManager('acl policy create -name after-rotation'))
    await dc1.giveSecretTo(dc2)
    let startedMs = performance.now()
    const read = `${secret('replicationToken')} | ${dc2.kubectl("exec --stdin statefulset/consul-server -- sh -c 'CONSUL_HTTP_TOKEN=$(cat) consul acl policy read -name after-rotation'")}`
    await clusters.until('access control is copied with the new token', read)
    t.diagnostic(`token rotated → copied again: ${seconds(performance.now() - startedMs)}`)

    // With no gateway in the secondary, the primary cannot push its new address, so only the Secret carries it.
    clusters.sh(dc2.kubectl('scale deployment/consul-mesh-gateway --replicas=0'))
    clusters.sh(dc2.kubectl('wait --for=delete pod --selector component=mesh-gateway --timeout=60s'))
    const config = clusters.sh(secret('serverConfigJSON'))
    clusters.sh(dc1.kubectl(`patch service consul-mesh-gateway --patch '{"spec":{"type":"NodePort"}}'`))
    await clusters.until('the secret has the new address', secret('serverConfigJSON'), (text) => text !== config)
    await dc1.giveSecretTo(dc2)
    startedMs = performance.now()
    await clusters.until('dc2 reads dc1', `timeout 10 ${dc2.consul('catalog services -datacenter dc1')}`)
    t.diagnostic(`gateway of the primary elsewhere → read again: ${seconds(performance.now() - startedMs)}`)
    assert.equal(clusters.sh(pods), servers)
  })
}

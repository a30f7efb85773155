/**
 * The nodes' agents join servers on machines, which have no route to the pods.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { ExternalServers } from './external-servers.ts'
import { Installation, merged } from './installation.ts'

test('agents join external servers through host ports, and from the host network', { timeout: 900_000 }, async (t) => {
  const page = new Page('docs/guides/external-servers.md')
  const clusters = new Clusters()
  const servers = new ExternalServers(clusters, page.text('kubernetes.hcl'))
  t.after(() => servers.end().finally(() => clusters.end()))
  const east = new Installation(clusters, 'dc1')
  await servers.start()
  clusters.sh(servers.on(page.text('token')))
  clusters.sh(`set -e; kubectl config use-context dc1\n${page.text('secret')}`)
  clusters.sh(east.kubectl('create secret generic gossip --from-file key=gossip.key'))
  const values = merged(parse(page.text('east.yaml')), {
    global: { gossipEncryption: { secretName: 'gossip', secretKey: 'key' }, networkPolicy: { enabled: true } },
    externalServers: { hosts: servers.addresses, k8sAuthMethodHost: east.apiUrl },
    controller: { replicas: 1 },
    dns: { enabled: false },
  })
  const read = (path: string) => JSON.parse(clusters.sh(servers.get(path)))
  const agentTokens = () => read('acl/tokens').filter((token: object) => 'NodeIdentities' in token)
  const ids = new Set<string>()

  for (const mode of ['exposeGossipPorts', 'hostNetwork']) {
    east.apply(merged(values, { client: { enabled: true, [mode]: true } }))
    clusters.sh(east.kubectl('rollout status daemonset/consul-client --timeout 300s'))
    const [pod] = JSON.parse(clusters.sh(east.kubectl('get pods --selector component=client --output json'))).items
    const { nodeName } = pod.spec
    const registered = await clusters.until('the pod has registered', servers.get(`catalog/node/${nodeName}`), (text) =>
      text.includes(pod.metadata.name),
    )
    const { ID, Address } = JSON.parse(registered).Node
    ids.add(ID)
    assert.equal(Address, pod.status.hostIP)
    await clusters.until('the node is healthy', servers.get(`health/node/${nodeName}`), (text) => /passing/.test(text))
    clusters.sh(servers.on('curl -sSf "http://127.0.0.1:8500/v1/connect/ca/roots?pem=true" > mesh-ca.pem'))
    assert.match(
      clusters.sh(servers.on(`curl -sSf --cacert mesh-ca.pem https://${Address}:8501/v1/status/leader`)),
      /:8300/,
    )
    assert.partialDeepStrictEqual(agentTokens(), [{ NodeIdentities: [{ NodeName: nodeName }] }])
    assert.equal(agentTokens().length, 1)
  }
  assert.equal(ids.size, 1)
  clusters.sh('hanse k8s uninstall -context dc1 -namespace consul -delete-data')
  assert.deepEqual(agentTokens(), [])
})

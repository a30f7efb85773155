/**
 * Tests which tokens get the private keys in a gateway's record.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ACLPolicy,
  ACLToken,
  GatewayCertificate,
  KubernetesGateway,
  KubernetesListener,
  Node,
  NodeService,
} from '#codec'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const TOKEN = 'dddddddd-0000-4000-8000-00000000000d'
const Certificates = [
  GatewayCertificate.of({ Name: 'vault/cert', Certificate: 'PEM', PrivateKey: 'the granted key' }),
  GatewayCertificate.of({ Name: 'mounted', AreFiles: true, Certificate: '/tls.crt', PrivateKey: '/tls.key' }),
]
const Listeners = Certificates.map(({ Name }, at) =>
  KubernetesListener.of({ Name, Port: 443 + at, Protocol: 'HTTPS', Certificates: [Name] }),
)

test("an unqualified gateway's identity alone does not unlock the keys in its record", async (context) => {
  const datacenters = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    for (const Service of ['edge', 'shop_edge']) {
      tx.putService(NODE, NodeService.of({ Kind: 'api-gateway', ID: Service, Service }))
      tx.putKubernetesGateway(
        KubernetesGateway.of({ Service, Listeners, Certificates, ClientCertificate: 'vault/cert' }),
      )
    }
  })
  const configOf = async (id: string, Rules = '') => {
    await dc1.state.write((tx) => {
      tx.putAclPolicy(ACLPolicy.of({ ID: TOKEN, Name: 'gateway', Rules }))
      const links = { Policies: [{ ID: TOKEN, Name: '' }], ServiceIdentities: [{ ServiceName: id, Datacenters: null }] }
      tx.putAclToken(ACLToken.of({ AccessorID: TOKEN, SecretID: TOKEN, ...links }))
    })
    return JSON.stringify((await proxies.get({ id }, watchOptions(TOKEN))).proxyConfig)
  }

  assert.match(await configOf('shop_edge'), /the granted key/)
  assert.match(await configOf('edge', 'service "edge/private-keys" { policy = "write" }'), /the granted key/)
  const withheld = await configOf('edge')
  assert.doesNotMatch(withheld, /the granted key|vault\/cert|:443/)
  assert.match(withheld, /\/tls\.key/)
  assert.match(withheld, /lacks service:write on ..edge\/private-keys/)
})

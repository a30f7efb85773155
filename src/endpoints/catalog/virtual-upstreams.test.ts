/**
 * Upstreams that a transparent proxy may call, in local and remote datacenters, without disclosing any others.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, silentLogger, systemClock } from '#base'
import {
  ACLPolicy,
  ACLToken,
  ConnectProxyConfig,
  FederationState,
  KubernetesService,
  Node,
  NodeService,
  ServiceDefaults,
  ServiceSpecificRequest,
} from '#codec'
import { decodeEntryValue } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { catalog, startVirtualIpReconciler } from '../index.ts'
import { type Datacenter, type FederationOptions, federation } from '../testing/fixture.ts'

const TOKEN = 'aaaaaaaa-0000-4000-8000-00000000000a'
const OF_OTHERS = 'bbbbbbbb-0000-4000-8000-00000000000b'

/** Runs dc1 with web and db, plus the federation state of dc2, which has api and db. */
async function datacenter(options: FederationOptions, run: (dc1: Datacenter) => Promise<void>): Promise<void> {
  const all = await federation(['dc1'], options)
  const dc1 = all.of('dc1')
  const stop = startVirtualIpReconciler(dc1.state, { clock: systemClock, log: silentLogger, metrics: new Metrics() })
  try {
    await dc1.state.write((tx) => {
      tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
      for (const DestinationServiceName of ['db', 'web']) {
        const ID = `${DestinationServiceName}-proxy`
        const sidecar = ConnectProxyConfig.of({ DestinationServiceName })
        tx.putService('n1', NodeService.of({ Kind: 'connect-proxy', ID, Service: ID, Proxy: sidecar }))
      }
      tx.putFederationState(FederationState.of({ Datacenter: 'dc1', Services: ['db', 'web'] }))
      tx.putFederationState(FederationState.of({ Datacenter: 'dc2', Services: ['api', 'db'] }))
    })
    await eventually('all services have a virtual IP', () =>
      assert.equal(dc1.state.read((tx) => tx.virtualAddresses.all()).value.length, 4),
    )
    await run(dc1)
  } finally {
    stop()
    await all.close()
  }
}

async function callable({ endpoints }: Datacenter, ServiceName: string, token = ''): Promise<readonly string[]> {
  const args = ServiceSpecificRequest.of({ ServiceName })
  const { Upstreams } = await endpoints.call(catalog.listImplicitUpstreams, args, { token })
  return (Upstreams ?? []).map(({ Service, Datacenter: where, Address }) => `${Service} ${where} ${Address}`)
}

const intention = (Name: string, source: string, Action: string) =>
  decodeEntryValue({ Kind: 'service-intentions', Name, Sources: [{ Name: source, Action, Precedence: 9 }] })

test('a service may call all other mesh services, local and remote, except where an intention denies it', async () => {
  await datacenter({}, async (dc1) => {
    const [api, db, dbElsewhere] = ['api dc2 240.0.0.3', 'db dc1 240.0.0.1', 'db dc2 240.0.0.4']
    assert.deepEqual(await callable(dc1, 'web'), [api, db, dbElsewhere])
    await dc1.state.write((tx) => tx.putConfigEntry(intention('db', 'WEB', 'deny')))
    assert.deepEqual(await callable(dc1, 'web'), [api])

    const { endpoints, state } = dc1
    const addressOf = (ServiceName: string) =>
      endpoints.call(catalog.virtualIpForService, ServiceSpecificRequest.of({ ServiceName }))
    assert.equal(await addressOf('api?dc=dc2'), '240.0.0.3')
    await state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter: 'dc2', Services: ['db'] })))
    await eventually('a removed remote service loses its virtual IP', async () =>
      assert.equal(await addressOf('api?dc=dc2'), ''),
    )
    assert.equal(await addressOf('db?dc=dc2'), '240.0.0.4', 'other services keep their virtual IPs')
  })
})

test('with default deny, only upstreams that an intention allows and the token may read are returned', async () => {
  await datacenter({ acl: { enabled: true, defaultPolicy: 'deny' } }, async (dc1) => {
    await dc1.state.write((tx) => {
      for (const [ID, Rules] of [
        [TOKEN, 'service_prefix "" { policy = "read" }'],
        [OF_OTHERS, 'service "web" { policy = "write" } service "db" { policy = "read" }'],
      ] as const) {
        tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules }))
        tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: ID }] }))
      }
    })
    assert.deepEqual(await callable(dc1, 'web', TOKEN), [])
    await dc1.state.write((tx) => {
      tx.putConfigEntry(intention('api', 'web', 'allow'))
      tx.putConfigEntry(intention('db', 'other', 'allow'))
    })
    // The entry also allocates a local virtual IP for the name.
    await eventually('api may be called', async () =>
      assert.deepEqual(await callable(dc1, 'web', TOKEN), ['api dc1 240.0.0.5', 'api dc2 240.0.0.3']),
    )
    assert.deepEqual(await callable(dc1, 'web', OF_OTHERS), [])
    await assert.rejects(callable(dc1, 'api', OF_OTHERS), { code: 'PERMISSION_DENIED' })
    const asked = ServiceSpecificRequest.of({ ServiceName: 'api?dc=dc2' })
    const asOther = dc1.endpoints.call(catalog.virtualIpForService, asked, { token: OF_OTHERS })
    await assert.rejects(asOther, { code: 'PERMISSION_DENIED' })
  })
})

test('a service is its own upstream if an intention allows it, or by default if it is a Kubernetes Service', async () => {
  await datacenter({}, async (dc1) => {
    const callsItself = async () => (await callable(dc1, 'web')).includes('web dc1 240.0.0.2')
    await dc1.state.write((tx) => tx.putConfigEntry(intention('web', 'web', 'allow')))
    assert.equal(await callsItself(), true)
    await dc1.state.write((tx) => tx.deleteConfigEntry('service-intentions', 'web'))
    assert.equal(await callsItself(), false)
    await dc1.state.write((tx) => tx.putKubernetesService(KubernetesService.of({ ID: 'web', Service: 'web' })))
    assert.equal(await callsItself(), true)
    await dc1.state.write((tx) => tx.putConfigEntry(intention('web', 'web', 'deny')))
    assert.equal(await callsItself(), false)
  })
})

test('each upstream includes the settings of its service', async () => {
  await datacenter({}, async (dc1) => {
    await dc1.state.write((tx) => {
      const Destination = { Addresses: ['db.example.com'], Port: 5432, TargetPort: 0 }
      tx.putConfigEntry(ServiceDefaults.of({ Name: 'DB', Destination, MeshGateway: { Mode: 'remote' } }))
    })
    const args = ServiceSpecificRequest.of({ ServiceName: 'web' })
    const { Upstreams } = await dc1.endpoints.call(catalog.listImplicitUpstreams, args)
    const settings = Upstreams?.map(({ Service, Destination, MeshGateway }) => [
      Service,
      Destination?.Port,
      MeshGateway,
    ])
    assert.deepEqual(settings, [
      ['api', undefined, 'local'],
      ['db', 5432, 'remote'],
      ['db', 5432, 'remote'],
    ])
  })
})

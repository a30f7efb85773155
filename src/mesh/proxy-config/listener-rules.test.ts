/**
 * Tests which pod addresses stay in the outbound listener.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANY_NODE } from './implicit-routes.ts'
import { listenerRulesOf } from './listener-rules.ts'
import type { TransparentProxyUpstream } from './types.ts'

test('a host port stays in the listener if a load balancer address or a node port would take its calls', () => {
  const Address = '10.5.0.1'
  const HostPorts = [1, 2, 3, 4, 5].map((Port) => ({ Address, Port, PodAddress: '10.1.0.1' }))
  const Upstream = {} as TransparentProxyUpstream['Upstream']
  const { Pods } = listenerRulesOf({
    ...{ Port: 15_001, MeshOnly: false, RoutesPorts: true, ClusterIPs: [], Destinations: [], NodeAddresses: [Address] },
    Upstreams: [{ Upstream, Addresses: [], InstanceAddresses: [], AddressPorts: [{ Address: ANY_NODE, Port: 1 }] }],
    RefusedPorts: [{ Address, Port: 2 }],
    Denied: [
      { Address, Port: 3 },
      { Address: ANY_NODE, Port: 4 },
    ],
    Pods: [
      { Service: 'db', PortName: '', SidecarPort: 9, AddressPorts: [{ Address: '10.1.0.1', Port: 1 }], HostPorts },
    ],
  })
  assert.deepEqual([Pods[0]?.HostPorts, Pods[0]?.AddressPorts], [HostPorts.slice(0, 4), []])
})

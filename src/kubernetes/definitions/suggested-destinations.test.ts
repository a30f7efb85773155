/**
 * Tests the suggested resources for egress with flat names, and for a gateway whose resource is known.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configEntryName, EgressCall, TerminatingGateway } from '#codec'
import { suggestEgress, withGatewayLinks } from '#mesh'
import { entryOfResource } from '../testing/definitions-fixture.ts'
import { FLAT_SERVICE_NAMING } from './naming.ts'
import { destinationResourceFor, gatewayResourceFor } from './suggested-destinations.ts'

const CLUSTER = { datacenter: 'dc1', releaseNamespace: 'consul', services: [], entries: [], known: undefined }
const GATEWAY = withGatewayLinks(TerminatingGateway.of({ Name: 'exit' }), ['*', 'legacy'])

test('with flat names, each namespace gets its own Destination under a distinct name', () => {
  const calls = ['shop', 'hr'].map((Namespace) =>
    EgressCall.of({
      Service: `${Namespace}web`,
      Namespace,
      ServerName: 'example.com',
      Address: '192.0.2.1',
      Port: 443,
    }),
  )
  const { destinations, links } = suggestEgress(
    { calls, hosts: [], services: [], defaults: [], gateways: [GATEWAY], takenNames: [] },
    { edges: [], datacenters: [], entries: [], routes: [], observedOnly: false },
  )
  assert.deepEqual(links, ['hr-example-com-443', 'shop-example-com-443'])
  assert.deepEqual(
    destinations.map((each) => configEntryName(entryOfResource(destinationResourceFor(each), FLAT_SERVICE_NAMING))),
    links,
  )
  const entry = entryOfResource(gatewayResourceFor(GATEWAY, links, [], CLUSTER), FLAT_SERVICE_NAMING)
  assert.deepEqual((entry as TerminatingGateway).Services, withGatewayLinks(GATEWAY, links).Services)
})

test("a gateway's resource keeps its labels, and the links that its entry does not have yet", () => {
  const metadata = { name: 'exit', namespace: 'consul', labels: { team: 'platform' } }
  const services = [
    { name: 'pending', sni: 'example.org' },
    { name: 'first', namespace: 'default' },
  ]
  const amended = gatewayResourceFor(GATEWAY, ['first', 'second'], [{ metadata, spec: { services } }], CLUSTER)
  assert.deepEqual(amended.metadata, metadata)
  assert.deepEqual(amended.spec, { services: [...services, { name: 'second', namespace: 'default' }] })
})

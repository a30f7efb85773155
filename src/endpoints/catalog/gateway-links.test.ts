/**
 * Lookup of the gateways that config entries link to a service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Node, NodeService } from '#codec'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { federation } from '../testing/fixture.ts'
import { linkedGatewayNames, listGatewayLinks } from './gateway-links.ts'

const SERVICES = ['web', 'Api', 'db', 'consul']
const ENTRIES = [
  { Kind: 'service-defaults', Name: 'web', Protocol: 'http' },
  { Kind: 'service-defaults', Name: 'Api', Protocol: 'http' },
  { Kind: 'ingress-gateway', Name: 'http-gw', Listeners: [{ Port: 80, Protocol: 'http', Services: [{ Name: '*' }] }] },
  {
    Kind: 'ingress-gateway',
    Name: 'tcp-gw',
    Listeners: [
      { Port: 90, Protocol: 'tcp', Services: [{ Name: '*' }] },
      { Port: 91, Protocol: 'tcp', Services: [{ Name: 'Gone' }] },
    ],
  },
  { Kind: 'terminating-gateway', Name: 'any-exit', Services: [{ Name: '*' }] },
  { Kind: 'terminating-gateway', Name: 'gone-exit', Services: [{ Name: 'GONE' }] },
]

test('"*" matches every ordinary service with the listener\'s protocol, in lookups by gateway and by service', async (context) => {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state } = all.of('dc1')
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    for (const Service of SERVICES) tx.putService('n1', NodeService.of({ ID: Service, Service }))
    tx.putService('n1', NodeService.of({ Kind: 'connect-proxy', ID: 'web-proxy', Service: 'web-proxy' }))
    for (const entry of ENTRIES) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
  })

  const before = (service: string) =>
    state.read((tx) => [
      ...linkedGatewayNames(tx, 'ingress-gateway', service),
      ...linkedGatewayNames(tx, 'terminating-gateway', service),
    ]).value
  assert.deepEqual(before('WEB'), ['http-gw', 'any-exit'])
  assert.deepEqual(before('api'), ['http-gw', 'any-exit'])
  assert.deepEqual(before('db'), ['tcp-gw', 'any-exit'])
  assert.deepEqual(before('gone'), ['tcp-gw', 'gone-exit'])
  assert.deepEqual(before('web-proxy'), [])
  assert.deepEqual(before('consul'), [])

  const behind = (gateway: string) =>
    state.read((tx) => listGatewayLinks(tx, gateway).map(({ Service }) => Service.Name)).value
  assert.deepEqual(['http-gw', 'tcp-gw', 'any-exit'].map(behind), [
    ['Api', 'web'],
    ['Gone', 'db'],
    ['Api', 'db', 'web'],
  ])
})

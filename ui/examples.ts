/**
 * Sample data for the component gallery.
 */

import type { IntentionDecision, ServicePair } from './intentions/decisions.ts'
import type { NodeCoordinate } from './nodes/round-trips.tsx'
import type { Health } from './parts/health.tsx'
import type { ChainTarget, DiscoveryChain } from './server/responses.ts'
import type { TargetHealth } from './services/target-health.ts'

/** An extremely long name, to test overflow. */
export const EXAMPLE_LONG_NAME = 'a-name-that-somebody-has-made-by-a-program-'.repeat(5)

/** HTTP status codes and messages of sample failures. */
export const EXAMPLE_FAILURES = [
  [403, "Permission denied: token lacks permission 'node:read'"],
  [404, 'No such node'],
  [500, 'No path to datacenter'],
] as const

const neighbour = (name: string, datacenter: string, health: Health, pair: ServicePair) => ({
  name,
  datacenter,
  health,
  pair,
})

/** A sample service's downstreams and upstreams. */
export const EXAMPLE_CALLS = {
  callers: [neighbour('mobile', 'dc2', 'passing', { source: 'mobile', sourceDatacenter: 'dc2', destination: 'web' })],
  upstreams: [
    neighbour('basket', 'dc1', 'critical', { source: 'web', sourceDatacenter: 'dc1', destination: 'basket' }),
    neighbour('payments', 'dc2', 'warning', { source: 'web', sourceDatacenter: 'dc1', destination: 'payments' }),
    neighbour(EXAMPLE_LONG_NAME, 'dc2', 'unknown', {
      source: 'web',
      sourceDatacenter: 'dc1',
      destination: EXAMPLE_LONG_NAME,
    }),
  ],
  decide: ({ destination }: ServicePair): IntentionDecision => ({
    verdict: destination === 'payments' ? 'denied' : destination === EXAMPLE_LONG_NAME ? 'unknown' : 'allowed',
  }),
}

/** A discovery chain: a router followed by a splitter, both of which route to the same resolver. */
export const EXAMPLE_DISCOVERY_CHAIN: DiscoveryChain = {
  StartNode: 'router',
  Nodes: {
    router: {
      Type: 'router',
      Name: 'web',
      Routes: [
        { Definition: { Match: { HTTP: { PathPrefix: '/admin', Methods: ['GET'] } } }, NextNode: 'admin' },
        { Definition: { Match: { HTTP: { PathRegex: EXAMPLE_LONG_NAME } } }, NextNode: 'admin' },
        { NextNode: 'splitter' },
      ],
    },
    splitter: {
      Type: 'splitter',
      Name: 'web',
      Splits: [
        { Weight: 90, NextNode: 'web' },
        { Weight: 10, NextNode: 'admin' },
      ],
    },
    admin: { Type: 'resolver', Name: 'admin', Resolver: { Default: true, Target: 'admin' } },
    web: { Type: 'resolver', Name: 'web', Resolver: { Target: 'web', Failover: { Targets: ['other'] } } },
  },
  Targets: {
    admin: { Service: 'admin', Datacenter: 'dc1' },
    web: { Service: 'web', Datacenter: 'dc1' },
    other: { Service: 'web', Datacenter: 'dc2' },
  },
}

/** Network coordinates of sample nodes, at increasing distances from the first node. */
export const EXAMPLE_COORDINATES: readonly NodeCoordinate[] = [...'abcdefgh'].map((Node, index) => ({
  Node,
  Coord: { Vec: [0.001 * index ** 2], Adjustment: 0, Height: 0.0001 },
}))

/** Instance health of the chain's targets: the service has no healthy instance in its own datacenter. */
export const exampleTargetHealth = ({ Service, Datacenter }: ChainTarget): TargetHealth =>
  Service === 'web' && Datacenter === 'dc1' ? { healthy: 0, all: 3 } : { healthy: 2, all: 2 }

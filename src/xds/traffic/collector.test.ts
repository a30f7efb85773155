/**
 * Tests how long the collector remembers the callee of a cluster, and how it names reached limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { ServiceResolver } from '#codec'
import { service, withState } from '../../state/testing/test-state.ts'
import { EnvoyTrafficCollector } from './collector.ts'
import type { ReportingProxy } from './report-streams.ts'
import { clusterOf, metricsReport, statistic } from './testing/report-fixture.ts'

test('a callee that depends on a config entry follows it, although reports keep naming the cluster', (t) =>
  withState(async (state) => {
    const clock = new ManualClock()
    let peers: string[] = []
    const collector = new EnvoyTrafficCollector({
      state,
      clock,
      limits: { report: () => assert.fail('no limit was reached') },
      sink: {
        report: (_, samples) => {
          peers = samples.map(({ Peer }) => Peer)
        },
        reportDenials: () => {},
      },
    })
    const proxy = { node: 'n', service: service('ingress', { Kind: 'ingress-gateway' }) } as ReportingProxy
    const stats = { upstream_cx_total: 1 }
    const report = () => {
      collector.receive(metricsReport({ [clusterOf('v1.api')]: stats, [clusterOf('db')]: stats }), proxy)
      return peers
    }
    report()
    assert.deepEqual(report(), ['v1.api', 'db'])
    const resolver = ServiceResolver.fromJson(
      { Kind: 'service-resolver', Name: 'api', Subsets: { v1: {} } },
      'resolver',
      { unknownKeys: 'refuse' },
    )
    await state.write((tx) => tx.putConfigEntry(resolver))
    clock.advance(5_000)
    assert.deepEqual(report(), ['api', 'db'])
    // The timer runs until the collector has forgotten every name.
    clock.advance(75_000)
    const after = t.mock.method(clock, 'after')
    clock.advance(30_000)
    assert.equal(after.mock.callCount(), 0)
  }))

test('overflows of any cluster count as reached limits, but gRPC methods with such names do not', () =>
  withState(async (state) => {
    const reached: string[] = []
    const collector = new EnvoyTrafficCollector({
      state,
      clock: new ManualClock(),
      sink: { report: () => {}, reportDenials: () => {} },
      limits: {
        report: (_, __, samples) => reached.push(...samples.map(({ Limit, Upstream }) => `${Limit} ${Upstream}`)),
      },
    })
    const scopes = ['local_app', 'custom', clusterOf('grpc'), 'local_app.grpc.a.b', `${clusterOf('db')}.grpc.a.b`]
    const report = Buffer.concat(scopes.map((scope) => statistic(`cluster.${scope}.upstream_cx_overflow`, 1)))
    collector.receive(report, { node: 'n', service: service('gateway', { Kind: 'mesh-gateway' }) } as ReportingProxy)
    assert.deepEqual(reached, ['MaxInboundConnections ', 'MaxConnections ', 'MaxConnections grpc'])
  }))

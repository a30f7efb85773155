/**
 * Tests the change events between two views of the federation, and the size limit of their history.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import { federationChangesBetween } from './changes.ts'
import { FederationHistory, MAX_FEDERATION_HISTORY_ENTRIES } from './history.ts'
import type { CertificateStatus, DatacenterStatus, FederationView } from './status.ts'

/** The error of a datacenter that has never responded. */
const NEVER = 'closed during the TLS handshake'
const AT = Date.parse('2026-12-21T10:00:00.000Z')

function datacenter(Name: string, Since: string, LastError = '', gateways: readonly string[] = []): DatacenterStatus {
  return {
    Name,
    Primary: Name === 'dc1',
    Local: Name === 'dc2',
    State: 'ok',
    Since,
    Gateways: gateways.map((Address) => ({ Address, Healthy: true, Source: 'local', LastError: '', Unknown: [] })),
    Unknown: [],
    Gossip: { Alive: 1, Failed: 0, Left: 0 },
    RPC: { OK: LastError === '', LastSuccessSeconds: LastError === NEVER ? null : 1, LastError, Since },
    Replication: null,
    Problems: [],
  }
}

const certificate = (Kind: CertificateStatus['Kind'], Name: string, NotAfter: string): CertificateStatus => ({
  ...{ Kind, Name, NotAfter, KeyID: 'aa', NotBefore: '', RemainingSeconds: 1, State: 'ok', Active: true, Warning: '' },
})

const view = (
  Datacenters: readonly DatacenterStatus[],
  Certificates: readonly CertificateStatus[] = [],
  Datacenter = 'dc2',
): FederationView => ({
  ...{
    Datacenter,
    PrimaryDatacenter: 'dc1',
    Domain: 'consul',
    Node: 's',
    Unknown: [],
    GossipEncrypted: true,
    Problems: [],
  },
  Datacenters,
  Certificates,
})

const told = (before: FederationView | undefined, after: FederationView) =>
  federationChangesBetween(before, after, AT).map(({ At, Code, Message }) => `${At.slice(11, 19)} ${Code} ${Message}`)

test('a link is reported when it is established, breaks and recovers, with the time of each change', () => {
  const unknown = view([datacenter('dc1', '2026-12-21T08:00:00.000Z', NEVER)])
  const made = view([datacenter('dc1', '2026-12-21T09:00:00.000Z')])
  const broken = view([datacenter('dc1', '2026-12-21T09:30:00.000Z', 'connection refused')])
  const healed = view([datacenter('dc1', '2026-12-21T09:31:00.000Z')])
  assert.deepEqual(told(undefined, unknown), [])
  assert.deepEqual(told(undefined, made), told(unknown, made))
  assert.deepEqual(told(unknown, made), ['09:00:00 LINK_MADE The primary "dc1" is reachable'])
  assert.deepEqual(told(made, made), [])
  assert.deepEqual(told(made, broken), [
    '09:30:00 LINK_BROKEN The primary "dc1" is no longer reachable: connection refused',
  ])
  assert.deepEqual(told(healed, view([])), ['10:00:00 DATACENTER_LEFT The datacenter "dc1" has left'])
  assert.deepEqual(told(broken, healed), ['09:31:00 LINK_HEALED The primary "dc1" is reachable again'])
})

test('a datacenter reports its own gateways and certificates, and only the primary reports root rotation', () => {
  const since = '2026-12-21T09:00:00.000Z'
  const before = view(
    [datacenter('dc1', since, '', ['a:1']), datacenter('dc2', since, '', ['b:1'])],
    [certificate('leaf', 'spiffe://x/svc/web', '1'), certificate('server', 'server.dc2.consul', '1')],
  )
  const after = view(
    [datacenter('dc1', since, '', ['a:2']), datacenter('dc2', since, '', ['b:2'])],
    [
      ...[certificate('leaf', 'spiffe://x/svc/web', '2'), certificate('leaf', 'spiffe://x/svc/new', '2')],
      certificate('server', 'server.dc2.consul', '2'),
    ],
  )
  assert.deepEqual(told(before, after), [
    '10:00:00 GATEWAY_GONE Mesh gateway b:1 was removed',
    '10:00:00 GATEWAY_CAME Mesh gateway b:2 was added',
    '10:00:00 CERTIFICATE_RENEWED Certificate renewed: leaf of web',
    '10:00:00 CERTIFICATE_RENEWED Certificate renewed: server',
  ])
  const rooted = (name: string, by: string) => view([], [certificate('root', name, name)], by)
  assert.deepEqual(told(rooted('one', 'dc1'), rooted('two', 'dc1')), [
    '10:00:00 ROOT_ROTATED The mesh root certificate was rotated',
  ])
  assert.deepEqual(told(rooted('one', 'dc2'), rooted('two', 'dc2')), [])
})

test('of two leaves with one name, only a replaced one counts as renewed', () => {
  const leaves = (...ends: string[]) =>
    view(
      [],
      ends.map((end) => certificate('leaf', 'spiffe://x/svc/web', end)),
    )
  assert.deepEqual(told(leaves('1'), leaves('1', '2')), [])
  assert.deepEqual(told(leaves('1', '2'), leaves('1', '2')), [])
  assert.deepEqual(told(leaves('1', '2'), leaves('2')), [])
  assert.deepEqual(told(leaves('1', '2'), leaves('2', '3')), [
    '10:00:00 CERTIFICATE_RENEWED Certificate renewed: leaf of web',
  ])
})

test('the history is bounded, and evicts certificate renewals first', () => {
  const dependencies = { clock: new ManualClock(), metrics: new Metrics(), log: silentLogger, datacenters: () => [] }
  const history = new FederationHistory(dependencies)
  history.record(view([datacenter('dc1', '', NEVER)]))
  history.record(view([datacenter('dc1', '2026-12-21T09:30:00.000Z', 'refused')], [certificate('leaf', 'web', '0')]))
  for (let at = 1; at <= 2 * MAX_FEDERATION_HISTORY_ENTRIES; at++) {
    history.record(
      view([datacenter('dc1', '2026-12-21T09:30:00.000Z', 'refused')], [certificate('leaf', 'web', `${at}`)]),
    )
  }
  const { Changes } = history.own
  assert.equal(Changes.length, MAX_FEDERATION_HISTORY_ENTRIES)
  assert.equal(Changes[0]?.Code, 'CERTIFICATE_RENEWED')
  assert.equal(Changes.at(-1)?.Code, 'LINK_BROKEN')
})

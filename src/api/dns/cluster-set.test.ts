/**
 * Tests the SRV records of a headless import at the limits of a DNS message.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ServiceImport } from '#codec'
import { clusterSetAnswer, clusterSetLookupOf } from './cluster-set.ts'
import { TYPE } from './message.ts'
import { addressRecord } from './resolution.ts'

function srvTargets(label: string, hostnames: readonly string[], ports: number): readonly string[] {
  const Ports = Array.from({ length: ports }, (_, at) => ({ Name: `p${at}`, Protocol: 'TCP', Port: at + 1 }))
  const Endpoints = hostnames.map((Hostname, at) => ({ Address: `10.0.${at >> 8}.${at & 255}`, Hostname }))
  const Sources = [{ Cluster: label, Slices: [{ AddressType: 'IPv4', Ports, Endpoints }] }]
  const found = ServiceImport.fromJson({ Namespace: label, Name: label, Headless: true, Sources }, '', {
    unknownKeys: 'refuse',
  })
  const lookup = clusterSetLookupOf([label, label, 'svc'])
  const { units } = clusterSetAnswer(TYPE.SRV, lookup, found, addressRecord(undefined, '10.0.0.1', 0))
  return units.map(({ answer: { data } }) => (data.kind === 'srv' ? (data.target.labels[0] ?? '') : ''))
}

test('an endpoint whose name exceeds 255 bytes has no SRV record', () => {
  assert.deepEqual(srvTargets('a'.repeat(63), ['h'.repeat(40), 'h'.repeat(41), ''], 1), ['h'.repeat(40), '10-0-0-2'])
})

test('the largest export does not yield 50,000 SRV records for each query', () => {
  assert.equal(srvTargets('a', Array(500).fill(''), 100).length, 4_100)
})

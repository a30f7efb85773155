/**
 * Tests how both sides report an eviction that a promoted primary has missed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FederationMember, FederationTrust, MemberTrustReport } from '#codec'
import { federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import { mergeLocalEvictions, putTrustRecordReplica, readEvictionsMissingInPrimary } from '../replica.ts'
import type { TrustCore } from '../trust-core.ts'
import { findMissingEvictionProblems } from './status.ts'

const record = (Primary: string, Epoch: number, Status: 'active' | 'evicted') =>
  FederationTrust.of({ Primary, Epoch, Members: [FederationMember.of({ Datacenter: 'dc3', ID: 'id', Status })] })

test('an eviction that the new primary has missed is a problem on both sides, until it is repeated', async (context) => {
  const all = await federation(['dc2', 'dc4'])
  context.after(() => all.close())
  const [witness, primary] = [all.of('dc2').state, all.of('dc4').state]
  const problems = (datacenter: string) => {
    const dependencies = { state: all.of(datacenter).state }
    const core = { datacenter, primary: 'dc4', isPrimary: datacenter === 'dc4', dependencies } as TrustCore
    return findMissingEvictionProblems(core)
  }
  const replicate = (received: FederationTrust) =>
    witness.write((tx) => putTrustRecordReplica(tx, mergeLocalEvictions(tx.federationTrust(), received, 'dc2')))

  await replicate(record('dc1', 0, 'evicted'))
  const missed = record('dc4', 1, 'active')
  await replicate(missed)
  const LostEvictions = witness.read(readEvictionsMissingInPrimary).value
  await primary.write((tx) => {
    tx.putFederationTrust(missed)
    tx.putMemberReport(MemberTrustReport.of({ Datacenter: 'dc2', LostEvictions }))
  })
  for (const datacenter of ['dc2', 'dc4']) {
    const [problem, ...others] = problems(datacenter)
    assert.deepEqual([problem?.Code, others], ['EVICTION_LOST', []])
    assert.match(problem?.Message ?? '', /"dc2" has recorded that "dc3" was evicted, but primary "dc4"/)
  }

  const repeated = record('dc4', 1, 'evicted')
  await primary.write((tx) => tx.putFederationTrust(repeated))
  assert.deepEqual(problems('dc4'), [], 'before the next report')
  await replicate(repeated)
  assert.deepEqual(problems('dc2'), [])
})

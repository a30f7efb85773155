/**
 * Tests the description of an upgrade's impact that is shown beforehand.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeUpgradeEffects, type ReleaseSnapshot } from './upgrade-effects.ts'

const key = { secretName: '', secretKey: '' }

function installed(servers: number, secure: boolean): ReleaseSnapshot {
  const tls = { enabled: secure, caCert: key, caKey: key, dnsNames: [], ipAddresses: [] }
  const acls = {
    manage: secure,
    createReplicationToken: false,
    bootstrapToken: key,
    replicationToken: key,
    bindingRuleSelector: '',
    anonymousReads: true,
  }
  const port = secure ? 8501 : 8500
  return { settings: { tls, acls, servers: { port, certificates: secure, updatePartition: 0 } }, servers }
}

test("describeUpgradeEffects() reports a single server's downtime, and what clients must change", () => {
  const text = describeUpgradeEffects(installed(1, false), installed(1, true), true)
  assert.match(
    text,
    /^the only server restarts, so its API is unavailable for 5 to 15 seconds; .*HTTPS on port 8501; .*an ACL token$/,
  )
})

test('describeUpgradeEffects() reports a rolling restart for several servers, or that there is no restart', () => {
  assert.match(
    describeUpgradeEffects(installed(3, true), installed(3, true), true),
    /one at a time.*up to 40 more to hand over.* the others continue to serve requests$/,
  )
  assert.equal(describeUpgradeEffects(installed(3, true), installed(3, true), false), 'the servers are not restarted')
})

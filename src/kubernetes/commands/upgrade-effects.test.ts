/**
 * What is said of an upgrade before it is made.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ReleaseSnapshot, upgradeEffects } from './upgrade-effects.ts'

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

test('upgradeEffects() says how long the only server is away, and what clients have to do from then on', () => {
  const text = upgradeEffects(installed(1, false), installed(1, true), true)
  assert.match(
    text,
    /^the only server restarts, and its API is away for 5 to 15 seconds; .*HTTPS to port 8501; .*a token$/,
  )
})

test('upgradeEffects() says that others answer while one of several restarts, and of no restart nothing else', () => {
  assert.match(upgradeEffects(installed(3, true), installed(3, true), true), /one after the other.* the others answer$/)
  assert.equal(upgradeEffects(installed(3, true), installed(3, true), false), 'the servers go on as they are')
})

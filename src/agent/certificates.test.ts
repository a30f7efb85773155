/**
 * Tests the certificate expiry gauges: one per certificate, counting down, removed with the certificate.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS, ManualClock, Metrics, silentLogger } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import type { TlsIdentity } from '#net'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { CertificateMonitor } from './certificates.ts'
import { portCertificates } from './loaded-certificates.ts'

const LEAF = 'spiffe://x.consul/ns/default/dc/dc2/svc/web'

test('expiry gauges report the remaining lifetime, count down, and are removed with their certificate', async (t) => {
  const [clock, metrics] = [new ManualClock(), new Metrics()]
  const ca = createCertificateAuthority({ commonName: 'CA' }, { clock })
  const own = createCertificate({ ca, commonName: 'server.dc2.consul', days: 30 }, { clock })
  const api = createCertificate({ ca, commonName: 'api.dc2', days: 60 }, { clock })
  const leaf = createCertificate({ ca, commonName: '', uris: [LEAF], days: 3 }, { clock })
  const engine = await openMemoryStore()
  const state = await State.open({ engine, clock, log: silentLogger, metrics: new Metrics(), datacenter: 'dc2' })
  t.after(async () => {
    state.close()
    await engine.close()
  })
  const identity = { caPem: ca.certPem, certPem: own.certPem, keyPem: own.keyPem }
  const now: { leafs: string[]; certPem: string; https: TlsIdentity | undefined } = {
    leafs: [leaf.certPem],
    certPem: own.certPem,
    https: { ...identity, ...api },
  }
  const certificates = new CertificateMonitor('dc2', {
    state,
    tls: () =>
      portCertificates(true, { server: { ...identity, certPem: now.certPem }, https: now.https, grpc: undefined }),
    clock,
    log: silentLogger,
    metrics,
  })
  certificates.connect(() => now.leafs)
  const value = (name: string, kind?: string) =>
    [...metrics.gauges.values()].find((gauge) => gauge.name === name && gauge.labels['kind'] === kind)?.value
  certificates.start()
  assert.deepEqual(
    certificates.list().map(({ kind, name }) => [kind, name]),
    [
      ['leaf', LEAF],
      ['server', 'server.dc2.consul'],
      ['https', 'api.dc2'],
      ['local CA', 'CA'],
    ],
  )
  assert.equal(value('consul.agent.tls.cert.expiry'), 30 * 86_400)
  assert.equal(value('hanse.certificate.expiry', 'leaf'), 3 * 86_400)
  assert.equal(value('hanse.certificate.expiry', 'https'), 60 * 86_400)
  assert.equal(value('hanse.certificate.expiry', 'local CA'), 1825 * 86_400)
  assert.equal(value('consul.mesh.active-root-ca.expiry'), undefined)

  clock.advance(DAY_MS)
  assert.equal(value('consul.agent.tls.cert.expiry'), 29 * 86_400)
  now.leafs = []
  now.https = undefined
  clock.advance(5_000)
  assert.equal(value('hanse.certificate.expiry', 'leaf'), undefined)
  assert.equal(value('hanse.certificate.expiry', 'https'), undefined)
  assert.equal(metrics.gauges.size, 3)

  now.certPem = 'no certificate'
  assert.deepEqual(certificates.list(), [])
  certificates.stop()
  clock.advance(DAY_MS)
  assert.equal(metrics.gauges.size, 3)
})

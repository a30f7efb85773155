/**
 * Tests which files of a local datacenter are regenerated when it is resumed.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { DAY_MS, systemClock, systemRandom } from '#base'
import { certificatesFromPem, createCertificate, summarizeCertificate } from '#codec'
import {
  datacenterFilePaths,
  newPrimarySetupData,
  renewCertificateIfExpiring,
  writeDatacenterFiles,
} from './datacenter-files.ts'
import { createFederationPlan } from './plan.ts'

test('renewCertificateIfExpiring() reissues an expiring certificate from the same CA, and keeps a fresh one', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'hanse-files-'))
  t.after(() => rmSync(root, { recursive: true }))
  const safeguards = { acls: true, gossipEncryption: true }
  const { datacenters } = await createFederationPlan(root, ['dc1', 'dc2'], { servers: 1, basePort: 20_000 }, safeguards)
  const [made] = datacenters
  assert.ok(made)
  const plan = { ...made, directory: root }
  const files = datacenterFilePaths(plan)
  const material = newPrimarySetupData('dc1', safeguards)
  writeDatacenterFiles(plan, material, 'etcd')

  const fresh = readFileSync(files.cert, 'utf8')
  renewCertificateIfExpiring(plan)
  assert.equal(readFileSync(files.cert, 'utf8'), fresh)

  const ending = createCertificate(
    {
      ca: material.ca,
      commonName: 'server.dc1.consul',
      dnsNames: ['server.dc1.consul'],
      ipAddresses: [],
      uris: [],
      days: 2,
      serverAuth: true,
      clientAuth: true,
    },
    { clock: systemClock, random: systemRandom },
  )
  writeFileSync(files.cert, ending.certPem)
  renewCertificateIfExpiring(plan)
  const [renewed] = certificatesFromPem(readFileSync(files.cert, 'utf8'), files.cert)
  const [authority] = certificatesFromPem(material.ca.certPem, files.caCert)
  assert.ok(renewed && authority)
  assert.ok(summarizeCertificate(renewed).notAfterMs > systemClock.wallMs() + 300 * DAY_MS)
  assert.ok(renewed.verify(authority.publicKey))
})

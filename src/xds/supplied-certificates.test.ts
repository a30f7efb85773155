/**
 * Tests which supplied certificates can be a problem of the datacenter.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ProxyConfig } from '#mesh'
import { listSuppliedCertificates } from './supplied-certificates.ts'

test("CA files and Secrets that are not mounted are advisory, and an operator's certificates are not", () => {
  const Certificates = ['inline-certificate/own', 'shop/tls'].map((Name) => ({
    Name,
    AreFiles: false,
    Certificate: '',
  }))
  const trusted = { Kind: 'api-gateway', Service: 'edge', Certificates } as unknown as ProxyConfig
  const fileSecrets = ['certificate:mounted', 'client:db', 'authority:db']
  const listed = listSuppliedCertificates({ trusted, fileSecrets, refusals: [] }, 0)
  assert.deepEqual(
    listed.flatMap(({ name, isAdvisory }) => (isAdvisory ? name : [])),
    ['shop/tls', 'authority:db'],
  )
})

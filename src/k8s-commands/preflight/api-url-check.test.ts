/**
 * Tests what `hanse k8s preflight` reports about the URL of a cluster's API server.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { createServer } from 'node:tls'
import { formatHostPort } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { checkApiUrl } from './api-url-check.ts'

for (const address of ['127.0.0.1', '::1']) {
  test(`an API server at ${address} is accepted only with its address and this cluster's CA`, async (context) => {
    const ca = createCertificateAuthority()
    const check = async (certified: string, clusterCa: string) => {
      const { certPem: cert, keyPem: key } = createCertificate({ ca, commonName: 'api', ipAddresses: [certified] })
      const server = createServer({ cert, key }, (socket) => socket.on('error', () => {})).listen(0, address)
      context.after(() => server.close())
      await once(server, 'listening')
      const url = `https://${formatHostPort(address, (server.address() as AddressInfo).port)}`
      const { level, text } = await checkApiUrl(url, { get: async <T>() => ({ data: { 'ca.crt': clusterCa } }) as T })
      return `${level}: ${text}`
    }
    const another = /^problem: .* issued by another CA or for another name$/
    assert.match(await check(address, ca.certPem), /^ok: /)
    assert.match(await check('10.0.0.1', ca.certPem), another)
    assert.match(await check(address, createCertificateAuthority().certPem), another)
  })
}

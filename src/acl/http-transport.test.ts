/**
 * Tests the reuse of connections to an identity provider.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { systemClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { httpsTransport } from './http-transport.ts'

test('httpsTransport() reuses a connection only for the same CA, and replaces one that the provider closes', async (t) => {
  const dependencies = { clock: systemClock }
  const ca = createCertificateAuthority({}, dependencies)
  const pair = createCertificate({ ca, commonName: 'api', ipAddresses: ['127.0.0.1'], days: 1 }, dependencies)
  let closedPort = ''
  const server = createServer({ cert: pair.certPem, key: pair.keyPem }, ({ socket }, response) =>
    `${socket.remotePort}` === closedPort ? socket.destroy() : response.end(`${socket.remotePort}`),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const clientPort = async (caPem: string) => (await httpsTransport({ method: 'GET', url, headers: {}, caPem })).body
  const otherCa = createCertificateAuthority({}, dependencies)

  const first = await clientPort(ca.certPem)
  assert.equal(await clientPort(ca.certPem), first)
  await assert.rejects(clientPort(otherCa.certPem), /not signed by the auth method's CA/)
  closedPort = first
  assert.notEqual(await clientPort(ca.certPem), first)
})

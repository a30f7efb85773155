/**
 * Test helper: a real HTTPS server on loopback, with its own CA, that records the requests it receives.
 */
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { createCertificate, createCertificateAuthority } from '#codec'

export interface ReceivedRequest {
  readonly method: string
  readonly path: string
  readonly authorization: string | undefined
  readonly body: string
}

export interface TestServer {
  readonly url: string
  readonly caPem: string
  readonly received: readonly ReceivedRequest[]
  close(): Promise<void>
}

/**
 * Starts a server that responds with the handler's result. An object is sent as JSON, and the default status is 200.
 */
export async function httpsServer(
  handler: (received: ReceivedRequest) => { status?: number; body: unknown },
): Promise<TestServer> {
  const ca = createCertificateAuthority()
  const { certPem, keyPem } = createCertificate({
    ca,
    commonName: 'provider',
    ipAddresses: ['127.0.0.1'],
    serverAuth: true,
  })
  const received: ReceivedRequest[] = []
  const server = createServer({ cert: certPem, key: keyPem }, (request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      const incoming = {
        method: request.method ?? '',
        path: request.url ?? '',
        authorization: request.headers.authorization,
        body: Buffer.concat(chunks).toString('utf8'),
      }
      received.push(incoming)
      const { status = 200, body } = handler(incoming)
      response.writeHead(status, { 'Content-Type': 'application/json' })
      response.end(typeof body === 'string' ? body : JSON.stringify(body))
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  return {
    url: `https://127.0.0.1:${port}`,
    caPem: ca.certPem,
    received,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}

/**
 * Connects to a test server's RPC port as the server of another datacenter would, to see which certificates it accepts.
 */
import type { TLSSocket } from 'node:tls'
import { connect } from 'node:tls'
import { createCertificate, Empty, encode, type PemCertAndKey } from '#codec'
import { RpcStreamClient } from '#net'

/** Returns a server certificate for a datacenter, followed by its CA's chain. */
export function serverCertificate(ca: PemCertAndKey, datacenter: string, uris: readonly string[] = []): PemCertAndKey {
  const name = `server.${datacenter}.consul`
  const { certPem, keyPem } = createCertificate({
    ca,
    commonName: name,
    dnsNames: [name, `*.${name}`],
    ipAddresses: ['127.0.0.1'],
    uris,
    days: 1,
  })
  return { certPem: certPem + ca.certPem, keyPem }
}

/** Returns an open connection on which a ping has succeeded, or undefined if the server refuses the certificate. */
export async function pingAs(port: number, { certPem, keyPem }: PemCertAndKey): Promise<TLSSocket | undefined> {
  const tls = { cert: certPem, key: keyPem, ALPNProtocols: ['consul/rpc-single'], rejectUnauthorized: false }
  const socket = connect({ host: '127.0.0.1', port, ...tls })
  try {
    const caller = new RpcStreamClient(socket, { target: 'server' })
    await caller.call(1, 'Status.Ping', encode(Empty, {}), new AbortController().signal)
    return socket
  } catch {
    socket.destroy()
    return undefined
  }
}

export async function accepts(port: number, pair: PemCertAndKey): Promise<boolean> {
  return (await pingAs(port, pair))?.destroy() !== undefined
}

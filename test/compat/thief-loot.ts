/**
 * Copies everything that a test datacenter holds, and uses its server identity for RPCs, as its thief could.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { createServer, type TLSSocket } from 'node:tls'
import { systemClock } from '#base'
import { decode, encode, FederationTrust, type PemCertAndKey, type Struct, signerFromPem, TrustSecret } from '#codec'
import { dialTls, RpcConnectionPool, type TlsIdentity } from '#net'
import { readArchive } from '#snapshot'
import { StoredSigningCa } from '#state'
import type { Datacenter } from '../support/datacenter.ts'
import type { TestIssuer } from '../support/mesh-issuers.ts'
import { LOOPBACK } from './thief-world.ts'

export const RPC_ALPN = 'consul/rpc-multi'

export interface Loot {
  /** The bytes of the configuration directory, the data directory and a snapshot. */
  readonly text: string
  /** The mesh intermediate, with its key. */
  readonly issuer: TestIssuer
  /** The certificate and key that the servers present to other datacenters. */
  readonly server: PemCertAndKey
  /** The CAs that verify the servers of other datacenters. */
  readonly serverCas: string
  readonly credential: string
}

/** @param directory - holds the datacenter's configuration, TLS files and data */
export async function steal({ client }: Datacenter, directory: string): Promise<Loot> {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  const parts = files.map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1'))
  const records = new Map<string, Buffer>()
  await readArchive(Readable.from([(await client.expect('GET', '/v1/snapshot')).body]), {
    onState(_, found) {
      for (const { key, value } of found) records.set(key, Buffer.from(value))
    },
  })
  const table = (name: string) => [...records].flatMap(([key, value]) => (key.startsWith(name) ? [value] : []))
  const secrets = table('trust-secrets').map((value) => decode(TrustSecret, value))
  const secret = (name: string) => secrets.find(({ Name }) => Name === name)?.SecretValue ?? assert.fail(name)
  const { CertPEM, KeyPEM } = decode(StoredSigningCa, table('connect-ca-authority')[0] ?? assert.fail('no CA'))
  const { ServerCAs } = decode(FederationTrust, table('federation-trust')[0] ?? assert.fail('no trust record'))
  return {
    text: [...parts, ...[...records.values()].map((value) => value.toString('latin1'))].join('\n'),
    issuer: { signer: signerFromPem(CertPEM, KeyPEM, 'snapshot'), chain: CertPEM },
    server: JSON.parse(secret('wan-identity')),
    serverCas: (ServerCAs ?? []).map((ca) => ca.CertPEM).join(''),
    credential: secret('member-credential'),
  }
}

export const ASSERTION = /hanse-assertion-1\.[\w-]{43}\.[\w-]+\.\d+\.[\w-]{86}/g

/** Returns everything in a text that has the form of a token, of a token's hash, or of an assertion. */
export function possibleTokens(text: string): readonly string[] {
  const forms = [/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, /(?<![\w+/-])[\w-]{43}(?![\w+/=-])/g, ASSERTION]
  return [...new Set(forms.flatMap((form) => text.match(form) ?? []))]
}

/** Takes the place of a stopped server, and records what other datacenters send to it. */
export async function listenAsServer({ ports }: Datacenter, { certPem: cert, keyPem: key }: PemCertAndKey) {
  const sockets = new Set<TLSSocket>()
  let received = ''
  const server = createServer({ cert, key, ALPNCallback: ({ protocols }) => protocols[0] }, (socket) => {
    sockets.add(socket.on('error', () => socket.destroy()))
    socket.on('data', (chunk: Buffer) => {
      received += chunk.toString('latin1')
    })
  })
  await once(server.listen(ports.server, LOOPBACK), 'listening')
  return {
    received: () => received,
    close() {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}

/** The servers of a datacenter, behind its mesh gateway. */
export interface RemoteServers {
  readonly datacenter: string
  readonly gatewayPort: number
}

export function dialServer({ datacenter, gatewayPort: port }: RemoteServers, identity: TlsIdentity, alpn: string) {
  const servername = `server.${datacenter}.consul`
  return dialTls({ host: LOOPBACK, port, servername, verifyName: servername, identity, alpn })
}

/** Makes one RPC on a new connection. @returns the reply's bytes */
export async function callServer<A>(
  to: RemoteServers,
  identity: TlsIdentity,
  method: string,
  [schema, args]: readonly [Struct<A>, Partial<NoInfer<A>>],
): Promise<Buffer> {
  const pool = new RpcConnectionPool({ clock: systemClock, dial: () => dialServer(to, identity, RPC_ALPN) })
  const body = encode(schema, schema.of({ Datacenter: to.datacenter, ...args }))
  try {
    return Buffer.from(
      await pool.call({ target: { datacenter: to.datacenter, node: '*' }, method, body, timeoutMs: 5_000 }),
    )
  } finally {
    pool.close()
  }
}

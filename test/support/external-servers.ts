/**
 * Servers as a Kubernetes cluster finds them on machines: with TLS, and the same ports at different loopback addresses.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { systemClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { ControllerSettings } from '#kubernetes'
import { findFreePorts } from '#local'
import { testServers } from './servers.ts'

const SERVER_NAME = 'server.dc1.consul'

/** Prepares a datacenter. Its certificate names no address. */
export async function externalServers(context: TestContext, shared = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-external-'))
  const servers = await testServers(context, shared)
  context.after(() => rmSync(folder, { recursive: true }))
  const file = (name: string, text: string) => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const ca = createCertificateAuthority({}, { clock: systemClock })
  const own = createCertificate(
    { ca, commonName: SERVER_NAME, dnsNames: [SERVER_NAME], days: 365 },
    { clock: systemClock },
  )
  const files = {
    ca_file: file('ca.pem', ca.certPem),
    cert_file: file('cert.pem', own.certPem),
    key_file: file('key.pem', own.keyPem),
  }
  const [https = 0, grpc_tls = 0, server = 0, serf_lan = 0] = await findFreePorts(4)
  const ports = { http: 0, https, grpc_tls, server, serf_lan, serf_wan: 0, dns: -1 }
  return {
    caPem: ca.certPem,
    folder,
    file,
    ports,
    /** @param datacenter - another one, for a stranger with the same certificate */
    start: (address: string, retry_join: readonly string[] = [], more = {}, datacenter = servers) =>
      datacenter.start(`s${address.replace(/\W/g, '-')}`, {
        bind_addr: address,
        client_addr: address,
        retry_join,
        ports,
        tls: { https: files, grpc: files },
        ...more,
      }),
    /** The settings of a release that uses the servers. */
    settings: (external: object, more = {}) =>
      ControllerSettings.fromJson(
        {
          name: 'consul',
          release: 'consul',
          namespace: 'mesh',
          datacenter: 'dc1',
          domain: 'consul',
          cluster: 'east',
          tls: { enabled: true, caCert: { secretName: 'ca' } },
          servers: { port: https },
          externalServers: { grpcPort: grpc_tls, tlsServerName: SERVER_NAME, dnsProxy: true, ...external },
          ...more,
        },
        '',
        { unknownKeys: 'refuse' },
      ),
  }
}

// The tests in src/kubernetes may not import a folder below their own.
export { findFreePorts } from '#local'

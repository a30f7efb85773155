/**
 * Config entry kinds for API gateways: api-gateway, its routes (http-route, tcp-route), its certificates, and
 * bound-api-gateway, which the servers derive from them.
 */
import { createPrivateKey } from 'node:crypto'
import type { ApiGateway, BoundApiGateway, FileSystemCertificate, HttpRoute, InlineCertificate, TcpRoute } from '#codec'
import type { EntryKindDefinition } from './kind.ts'

function* apiGatewayProblems(entry: ApiGateway): Generator<string> {
  for (const { Protocol } of entry.Listeners ?? []) {
    if (Protocol !== 'tcp' && Protocol !== 'http') {
      yield `unsupported listener protocol ${JSON.stringify(Protocol)}, must be one of 'tcp', or 'http'`
    }
  }
}

/** Checks the PEM format of the key and the certificate, but not that the key matches the certificate. */
function* certificateProblems(entry: InlineCertificate): Generator<string> {
  try {
    createPrivateKey(entry.PrivateKey)
  } catch {
    yield 'failed to parse private key PEM'
  }
  if (!entry.Certificate.includes('-----BEGIN CERTIFICATE-----')) yield 'failed to parse certificate PEM'
}

export const apiGatewayKind: EntryKindDefinition<ApiGateway> = {
  about: 'An API gateway into the mesh. Its routes are separate config entries.',
  example: { Name: 'api', Listeners: [{ Name: 'http', Port: 8080, Protocol: 'http' }] },
  read: 'service',
  write: 'mesh',
  normalize: (entry) => ({
    ...entry,
    Listeners: entry.Listeners?.map((listener) => ({ ...listener, Protocol: listener.Protocol.toLowerCase() })) ?? null,
  }),
  problems: apiGatewayProblems,
}

export const httpRouteKind: EntryKindDefinition<HttpRoute> = {
  about: 'Routes the HTTP requests of an API gateway to services.',
  example: {
    Name: 'to-web',
    Parents: [{ Kind: 'api-gateway', Name: 'api' }],
    Rules: [{ Matches: [{ Path: { Match: 'prefix', Value: '/' } }], Services: [{ Name: 'web' }] }],
  },
  read: 'mesh',
  write: 'mesh',
}

export const tcpRouteKind: EntryKindDefinition<TcpRoute> = {
  about: 'Routes the TCP connections of an API gateway listener to a service.',
  example: { Name: 'to-database', Parents: [{ Kind: 'api-gateway', Name: 'api' }], Services: [{ Name: 'database' }] },
  read: 'mesh',
  write: 'mesh',
  problems: ({ Services }) => ((Services?.length ?? 0) > 1 ? ['tcp-route currently only supports one service'] : []),
}

export const fileSystemCertificateKind: EntryKindDefinition<FileSystemCertificate> = {
  about: 'A certificate for an API gateway, read from files on the host of the gateway.',
  example: { Name: 'shop', Certificate: '/etc/gateway/shop.crt', PrivateKey: '/etc/gateway/shop.key' },
  read: 'mesh',
  write: 'mesh',
}

export const inlineCertificateKind: EntryKindDefinition<InlineCertificate> = {
  about: 'A certificate and private key for an API gateway, stored on the servers.',
  read: 'mesh',
  write: 'mesh',
  problems: certificateProblems,
}

export const boundApiGatewayKind: EntryKindDefinition<BoundApiGateway> = {
  about: 'The routes and certificates bound to the listeners of an API gateway. Written by the servers.',
  read: 'service',
  write: 'mesh',
}

/**
 * Config entry kinds for gateways at the edge of the mesh: ingress-gateway and terminating-gateway.
 */
import type { IngressGateway, IngressListener, TerminatingGateway } from '#codec'
import type { EntryKindDefinition } from './kind.ts'

const L7_PROTOCOLS: ReadonlySet<string> = new Set(['http', 'http2', 'grpc'])

function* ingressProblems(entry: IngressGateway): Generator<string> {
  const ports = new Set<number>()
  for (const listener of entry.Listeners ?? []) {
    if (ports.has(listener.Port)) yield `port ${listener.Port} declared on two listeners`
    ports.add(listener.Port)
    yield* listenerProblems(listener)
  }
}

function* listenerProblems({ Port, Protocol, Services }: IngressListener): Generator<string> {
  const services = Services ?? []
  if (Protocol !== 'tcp' && !L7_PROTOCOLS.has(Protocol)) {
    yield `protocol must be 'tcp', 'http', 'http2', or 'grpc'. '${Protocol}' is an unsupported protocol`
  }
  if (services.length === 0) yield `No service declared for listener with port ${Port}`
  if (services.length > 1 && !L7_PROTOCOLS.has(Protocol)) {
    yield `Multiple services per listener are only supported for L7 protocols, 'http', 'grpc' and 'http2' (listener on port ${Port})`
  }
  const names = new Set<string>()
  for (const { Name } of services) {
    if (Name === '') yield `Service name cannot be blank (listener on port ${Port})`
    if (Name === '*' && Protocol !== 'http') {
      yield `Wildcard service name is only valid for protocol = 'http' (listener on port ${Port})`
    }
    if (names.has(Name)) yield `Service ${Name} cannot be added multiple times (listener on port ${Port})`
    names.add(Name)
  }
}

function* terminatingGatewayProblems(entry: TerminatingGateway): Generator<string> {
  const names = new Set<string>()
  for (const { Name, CAFile, CertFile, KeyFile } of entry.Services ?? []) {
    if (Name === '') yield 'Service name cannot be blank.'
    if (names.has(Name)) yield `Service ${JSON.stringify(Name)} was specified more than once within a namespace`
    names.add(Name)
    const partial = (CertFile !== '' || KeyFile !== '') && (CertFile === '' || KeyFile === '' || CAFile === '')
    if (partial) {
      yield `Service ${JSON.stringify(Name)} must have a CertFile, CAFile, and KeyFile specified for TLS origination`
    }
  }
}

export const ingressGatewayKind: EntryKindDefinition<IngressGateway> = {
  about: 'The services that an ingress gateway exposes outside the mesh, and their ports.',
  example: {
    Name: 'ingress',
    Listeners: [{ Port: 8080, Protocol: 'http', Services: [{ Name: 'web', Hosts: ['shop.example.com'] }] }],
  },
  read: 'service',
  write: 'mesh',
  resource: { kind: 'IngressGateway' },
  normalize: (entry) => ({
    ...entry,
    Listeners:
      entry.Listeners?.map((listener) => ({
        ...listener,
        Protocol: listener.Protocol === '' ? 'tcp' : listener.Protocol.toLowerCase(),
      })) ?? null,
  }),
  problems: ingressProblems,
}

export const terminatingGatewayKind: EntryKindDefinition<TerminatingGateway> = {
  about: 'The external services that mesh services reach through a terminating gateway.',
  example: { Name: 'terminating', Services: [{ Name: 'billing', SNI: 'billing.example.com' }] },
  read: 'service',
  write: 'mesh',
  resource: { kind: 'TerminatingGateway' },
  problems: terminatingGatewayProblems,
}

/**
 * Random records of the Kubernetes controller: Services, ServiceExports, namespace policies, Gateways and routes.
 */
import { splitQualifiedName } from '#base'
import { type Choices, PROTOCOLS, SERVICES } from './choices.ts'
import { KEY_PAIR } from './random-config.ts'

const HOSTS = ['a.test', '*.test', 'b.a.test', '*.a.test']

function objectName(service: string) {
  const { namespace, name } = splitQualifiedName(service)
  return { Namespace: namespace, Name: name }
}

export function kubernetesService(c: Choices, Service: string, ID = Service): object {
  const host = SERVICES.indexOf(Service) + (ID === Service ? 1 : 101)
  const ports = [
    { Port: 80, Name: c.pick('', 'main'), Default: true },
    ...c.subset([
      { Port: 81, Name: 'admin' },
      { Port: 82, Name: 'data' },
    ]),
  ]
  return {
    ID,
    ...objectName(ID),
    Service,
    ClusterIPs: c.oneIn(4) ? [] : [`10.96.0.${host}`, ...c.subset([`fd96::${host}`], 4)],
    Ports: ports.map((port) => ({ ...port, Protocol: c.maybe(c.pick(...PROTOCOLS)) })),
    AppliesToVirtualIPs: ID === Service && !c.oneIn(6),
    ...c.fields(
      {
        AnyPort: true,
        DialedDirectly: true,
        Hosts: ['pod-0'],
        SessionAffinity: true,
        TrafficDistribution: c.pick('PreferClose', 'PreferSameNode'),
      },
      4,
    ),
  }
}

export const serviceExport = (c: Choices, service: string): object => ({
  ...objectName(service),
  CreatedAt: c.pick(1, 2),
  IPFamilies: ['IPv4'],
  Ports: c.some(2, (at) => ({ Name: `p${at}`, Protocol: 'TCP', Port: 80 + at })),
  ...c.fields({ Headless: c.oneIn(2), SessionAffinitySeconds: 60, TrafficDistribution: 'PreferClose' }, 3),
})

export const namespacePolicy = (c: Choices, Namespace: string): object => ({
  Namespace,
  Audit: c.oneIn(2),
  Exceptions: c
    .subset(SERVICES.filter((name) => objectName(name).Namespace === Namespace))
    .map((Service) => ({ Service, Port: c.pick(8080, 8081, 9090) })),
})

/** The Gateway `edge`. */
export function kubernetesGateway(c: Choices): object {
  const Listeners = ['HTTP', 'HTTPS', 'TCP', ...c.subset(['HTTP', 'HTTPS', 'HTTPS'])].map((Protocol, at) => ({
    Name: `l${at}`,
    Protocol,
    Port: { HTTP: c.pick(80, 8080), HTTPS: c.pick(443, 443, 8443) }[Protocol] ?? (c.oneIn(8) ? 8080 : 5000),
    Hostname: Protocol === 'TCP' ? '' : c.maybe(c.pick(...HOSTS)),
    ...(Protocol === 'HTTPS' && {
      Certificates: c.subset(['inline', 'files']),
      ...c.fields(
        { MinVersion: 'TLSv1_2', MaxVersion: 'TLSv1_3', ClientCAs: KEY_PAIR.certPem, AllowsInsecureClients: true },
        3,
      ),
    }),
  }))
  const Certificates = [
    { Name: 'inline', Certificate: KEY_PAIR.certPem, PrivateKey: KEY_PAIR.keyPem },
    { Name: 'files', AreFiles: true, Certificate: '/tls/..data/tls.crt', PrivateKey: '/tls/..data/tls.key' },
  ]
  return {
    Service: 'edge',
    ...objectName('edge'),
    Listeners,
    Certificates,
    ClientCertificate: c.pick('', 'inline', 'files'),
  }
}

function servicePort(c: Choices) {
  const Service = c.service()
  const ClusterSet = c.oneIn(5)
  return { Service, ClusterSet, Record: ClusterSet ? '' : Service, Port: c.pick(80, 80, 80, 81) }
}

function target(c: Choices): object {
  const TLS = {
    Hostname: 'backend.test',
    ...c.fields({ CACertificates: KEY_PAIR.certPem, DNSNames: ['a.test'], URIs: ['spiffe://a.test/b'] }),
  }
  const faults = c.fields({ Service: c.pick('', 'absent'), InvalidTLS: true, NotFound: true, Record: '' }, 12)
  return { ...servicePort(c), PortName: c.pick('main', 'admin', '80'), TLS: c.maybe(TLS, 5), ...faults }
}

function filters(c: Choices, isPrefix: boolean): object {
  const pairs = () => c.some(2, () => ({ Name: c.pick('x-a', 'X-A', 'x-b'), Value: c.pick('a', '50%', '') }))
  const headers = () => c.fields({ Add: pairs(), Set: pairs(), Remove: [c.pick('x-a', 'x-d')] })
  const url = () =>
    c.fields({
      Hostname: 'new.test',
      Path: { Type: isPrefix ? c.pick('full', 'prefix', 'prefix') : 'full', Value: c.pick('/', '/new', '/new/') },
    })
  const redirect = {
    ...url(),
    ...c.fields({ Scheme: c.pick('http', 'https'), Port: c.pick(80, 443, 8443) }),
    StatusCode: c.pick(301, 302, 303, 307, 308),
  }
  const names = (name: string) => c.pick([], ['*'], [name])
  const CORS = {
    AllowOrigins: c.subset(['*', 'https://a.test', 'https://*.test']),
    AllowMethods: names('PUT'),
    AllowHeaders: names('x-a'),
    ExposeHeaders: names('x-b'),
    AllowCredentials: c.oneIn(2),
    MaxAgeSeconds: c.pick(0, 5),
  }
  const Mirrors = c.some(2, () => ({ Target: target(c), Percent: c.pick(0, 12.5, 100) }))
  return c.fields(
    {
      RequestHeaders: headers(),
      ResponseHeaders: headers(),
      Redirect: c.maybe(redirect),
      Rewrite: url(),
      Mirrors,
      CORS,
    },
    3,
  )
}

function rule(c: Choices, at: number): object {
  const isPrefix = c.oneIn(2)
  const conditions = () => c.some(2, (at) => ({ Name: `x-${at}`, Type: c.pick('exact', 'regex'), Value: 'a' }))
  const match = () => ({
    Path: { Type: isPrefix ? 'prefix' : c.pick('prefix', 'exact', 'regex'), Value: c.pick('/', '/a', '/a/', '/a/b.c') },
    ...c.fields({ Method: 'GET', Headers: conditions(), Query: conditions() }, 4),
  })
  const backend = () => ({
    Target: target(c),
    Weight: c.pick(0, 1, 1, 7, 1_000_000),
    Filters: c.maybe(filters(c, isPrefix), 3),
  })
  return {
    Name: c.maybe(`rule${at}`),
    Matches: c.some(3, match).slice(1),
    Filters: filters(c, isPrefix),
    Backends: c.oneIn(10) ? [] : c.some(3, backend),
    ...c.fields(
      {
        RequestTimeoutMs: c.pick(-1, 2500, 600_000),
        BackendTimeoutMs: c.pick(-1, 500),
        Retry: c.fields({ Attempts: 2, Codes: [500, 503], BackoffMs: 20 }),
      },
      3,
    ),
  }
}

/** A route that is attached to the Gateway `edge`, to Services, or to both. */
export function kubernetesRoute(c: Choices, Name: string): object {
  const Kind = c.pick('HTTPRoute', 'HTTPRoute', 'GRPCRoute', 'TCPRoute')
  const Namespace = c.pick('default', 'bank')
  const isTcp = Kind === 'TCPRoute'
  return {
    ID: `${Kind}/${Namespace}/${Name}`,
    Kind,
    Namespace,
    Name,
    CreatedAt: `202${c.pick(0, 1)}-01-01T00:00:00Z`,
    Gateways: (isTcp ? ['l2'] : c.subset(['l0', 'l1', 'l3', 'l4'])).map((Listener) => ({
      Gateway: c.oneIn(12) ? 'other' : 'edge',
      Listener,
    })),
    Services: c.maybe(c.some(2, () => ({ ...servicePort(c), CallerNamespace: c.pick('', '', 'default', 'bank') }))),
    Hostnames: c.subset(HOSTS, 4),
    Grants: c.maybe([c.pick('default_*', 'bank_*', 'wiki')]),
    Rules: isTcp
      ? [{ Backends: c.some(3, () => ({ Target: target(c), Weight: c.pick(0, 1, 7) })) }]
      : c.some(3, (at) => rule(c, at)),
  }
}

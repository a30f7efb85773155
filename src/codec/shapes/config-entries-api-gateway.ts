/**
 * Config entry schemas for the API gateway: listeners, the routes bound to them, and certificates.
 */
import { checkNestingDepth, type Kind, setKey } from '../schema/kind.ts'
import { pointer } from '../schema/schema.ts'
import { ServiceName } from './catalog-replies.ts'
import { commonTrailingEntryFields } from './config-entries-defaults.ts'
import { JwtRequirement } from './config-entries-intentions.ts'
import {
  constant,
  durationNumber,
  lenientBool,
  lenientInt,
  lenientTime,
  lenientUint,
  list,
  map,
  omit,
  record,
  text,
} from './config-entry-fields.ts'

const Reference = record('ResourceReference', { Kind: text, Name: text, SectionName: text })
type Reference = ReturnType<typeof Reference.of>
const Status = record('Status', {
  Conditions: list(
    record('Condition', {
      Type: text,
      Status: text,
      Reason: text,
      Message: text,
      Resource: omit(pointer(Reference)),
      LastTransitionTime: omit(pointer(lenientTime)),
    }),
  ),
})
const ListenerPolicy = record('APIGatewayPolicy', { JWT: omit(pointer(JwtRequirement)) })
/** The `api-gateway` entry: a gateway's listeners, to which routes bind. */
export const ApiGateway = record('APIGatewayConfigEntry', {
  Kind: constant('api-gateway'),
  Name: text,
  Listeners: list(
    record('APIGatewayListener', {
      Name: text,
      Hostname: text,
      Port: lenientInt,
      Protocol: text,
      TLS: record('APIGatewayTLSConfiguration', {
        Certificates: list(Reference),
        MinVersion: text,
        MaxVersion: text,
        CipherSuites: list(text),
      }),
      Override: omit(pointer(ListenerPolicy)),
      Default: omit(pointer(ListenerPolicy)),
    }),
  ),
  Status,
  ...commonTrailingEntryFields,
})
export type ApiGateway = ReturnType<typeof ApiGateway.of>
/**
 * A map keyed by service name. On the wire each key is itself a map, `{Name}`. In JSON and in memory each key is a
 * string.
 */
const byServiceName: Kind<Readonly<Record<string, readonly Reference[] | null>> | null> = {
  ...map(list(Reference)),
  write: (writer, value) => {
    if (value === null) return writer.nil()
    const names = Object.keys(value).sort()
    writer.mapHeader(names.length)
    for (const name of names) {
      ServiceName.write(writer, { Name: name })
      list(Reference).write(writer, value[name] ?? null)
    }
  },
  read: (reader, depth) => {
    if (reader.nil()) return null
    checkNestingDepth(reader, depth)
    const out: Record<string, readonly Reference[] | null> = {}
    for (let left = reader.mapHeader(); left > 0; left--) {
      const { Name } = ServiceName.read(reader, depth + 1)
      setKey(out, Name, list(Reference).read(reader, depth + 1))
    }
    return out
  },
}
/** The server-generated `bound-api-gateway` entry: the routes and certificates actually bound to each listener. */
export const BoundApiGateway = record('BoundAPIGatewayConfigEntry', {
  Kind: constant('bound-api-gateway'),
  Name: text,
  Services: omit(byServiceName),
  Listeners: list(
    record('BoundAPIGatewayListener', { Name: text, Routes: list(Reference), Certificates: list(Reference) }),
  ),
  ...commonTrailingEntryFields,
})
export type BoundApiGateway = ReturnType<typeof BoundApiGateway.of>

const HeaderFilters = list(record('HTTPHeaderFilter', { Add: map(text), Remove: list(text), Set: map(text) }))
const HttpFilters = record('HTTPFilters', {
  Headers: HeaderFilters,
  URLRewrite: omit(pointer(record('URLRewrite', { Path: text }))),
  RetryFilter: omit(
    pointer(
      record('RetryFilter', {
        NumRetries: lenientUint,
        RetryOn: list(text),
        RetryOnStatusCodes: list(lenientUint),
        RetryOnConnectFailure: lenientBool,
      }),
    ),
  ),
  TimeoutFilter: omit(
    pointer(record('TimeoutFilter', { RequestTimeout: durationNumber, IdleTimeout: durationNumber })),
  ),
  JWT: omit(pointer(JwtRequirement)),
})
const HttpResponseFilters = record('HTTPResponseFilters', { Headers: HeaderFilters })
/** The `http-route` entry: routes a listener's HTTP requests to services. */
export const HttpRoute = record('HTTPRouteConfigEntry', {
  Kind: constant('http-route'),
  Name: text,
  Parents: list(Reference),
  Rules: list(
    record('HTTPRouteRule', {
      Filters: HttpFilters,
      ResponseFilters: HttpResponseFilters,
      Matches: list(
        record('HTTPMatch', {
          Headers: list(record('HTTPHeaderMatch', { Match: text, Name: text, Value: text })),
          Method: text,
          Path: record('HTTPPathMatch', { Match: text, Value: text }),
          Query: list(record('HTTPQueryMatch', { Match: text, Name: text, Value: text })),
        }),
      ),
      Services: list(
        record('HTTPService', {
          Name: text,
          Weight: lenientInt,
          Filters: HttpFilters,
          ResponseFilters: HttpResponseFilters,
        }),
      ),
    }),
  ),
  Hostnames: list(text),
  Status,
  ...commonTrailingEntryFields,
})
export type HttpRoute = ReturnType<typeof HttpRoute.of>
/** The `tcp-route` entry: routes a listener's connections to a service. */
export const TcpRoute = record('TCPRouteConfigEntry', {
  Kind: constant('tcp-route'),
  Name: text,
  Parents: list(Reference),
  Services: list(record('TCPService', { Name: text })),
  Status,
  ...commonTrailingEntryFields,
})
export type TcpRoute = ReturnType<typeof TcpRoute.of>

/** The `inline-certificate` entry: a PEM certificate and its key. The key is a secret. */
export const InlineCertificate = record('InlineCertificateConfigEntry', {
  Kind: constant('inline-certificate'),
  Name: text,
  Certificate: text,
  PrivateKey: text,
  ...commonTrailingEntryFields,
})
export type InlineCertificate = ReturnType<typeof InlineCertificate.of>
/** The `file-system-certificate` entry: paths to a certificate and its key on the gateway's host. */
export const FileSystemCertificate = record('FileSystemCertificateConfigEntry', {
  Kind: constant('file-system-certificate'),
  Name: text,
  Certificate: text,
  PrivateKey: text,
  ...commonTrailingEntryFields,
})
export type FileSystemCertificate = ReturnType<typeof FileSystemCertificate.of>

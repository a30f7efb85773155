/**
 * Config entry schemas for the API gateway: listeners, the routes bound to them, and certificates.
 */
import { checkNestingDepth, type Kind, setPropertySafely } from '../schema/kind.ts'
import { pointer } from '../schema/schema.ts'
import { ServiceName } from './catalog-replies.ts'
import { commonConfigEntryFields } from './config-entries-defaults.ts'
import { JwtRequirement } from './config-entries-intentions.ts'
import {
  constant,
  lenientBool,
  lenientInt,
  lenientStruct,
  lenientTime,
  lenientUint,
  list,
  map,
  numericDurationNs,
  omitEmpty,
  text,
} from './config-entry-fields.ts'

const Reference = lenientStruct('ResourceReference', { Kind: text, Name: text, SectionName: text })
type Reference = ReturnType<typeof Reference.of>
const Status = lenientStruct('Status', {
  Conditions: list(
    lenientStruct('Condition', {
      Type: text,
      Status: text,
      Reason: text,
      Message: text,
      Resource: omitEmpty(pointer(Reference)),
      LastTransitionTime: omitEmpty(pointer(lenientTime)),
    }),
  ),
})
const ListenerPolicy = lenientStruct('APIGatewayPolicy', { JWT: omitEmpty(pointer(JwtRequirement)) })
/** The `api-gateway` entry: a gateway's listeners, to which routes bind. */
export const ApiGateway = lenientStruct('APIGatewayConfigEntry', {
  Kind: constant('api-gateway'),
  Name: text,
  Listeners: list(
    lenientStruct('APIGatewayListener', {
      Name: text,
      Hostname: text,
      Port: lenientInt,
      Protocol: text,
      TLS: lenientStruct('APIGatewayTLSConfiguration', {
        Certificates: list(Reference),
        MinVersion: text,
        MaxVersion: text,
        CipherSuites: list(text),
      }),
      Override: omitEmpty(pointer(ListenerPolicy)),
      Default: omitEmpty(pointer(ListenerPolicy)),
    }),
  ),
  Status,
  ...commonConfigEntryFields,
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
      setPropertySafely(out, Name, list(Reference).read(reader, depth + 1))
    }
    return out
  },
}
/** The server-generated `bound-api-gateway` entry: the routes and certificates actually bound to each listener. */
export const BoundApiGateway = lenientStruct('BoundAPIGatewayConfigEntry', {
  Kind: constant('bound-api-gateway'),
  Name: text,
  Services: omitEmpty(byServiceName),
  Listeners: list(
    lenientStruct('BoundAPIGatewayListener', { Name: text, Routes: list(Reference), Certificates: list(Reference) }),
  ),
  ...commonConfigEntryFields,
})
export type BoundApiGateway = ReturnType<typeof BoundApiGateway.of>

const HeaderFilters = list(lenientStruct('HTTPHeaderFilter', { Add: map(text), Remove: list(text), Set: map(text) }))
const HttpFilters = lenientStruct('HTTPFilters', {
  Headers: HeaderFilters,
  URLRewrite: omitEmpty(pointer(lenientStruct('URLRewrite', { Path: text }))),
  RetryFilter: omitEmpty(
    pointer(
      lenientStruct('RetryFilter', {
        NumRetries: lenientUint,
        RetryOn: list(text),
        RetryOnStatusCodes: list(lenientUint),
        RetryOnConnectFailure: lenientBool,
      }),
    ),
  ),
  TimeoutFilter: omitEmpty(
    pointer(lenientStruct('TimeoutFilter', { RequestTimeout: numericDurationNs, IdleTimeout: numericDurationNs })),
  ),
  JWT: omitEmpty(pointer(JwtRequirement)),
})
const HttpResponseFilters = lenientStruct('HTTPResponseFilters', { Headers: HeaderFilters })
/** The `http-route` entry: routes a listener's HTTP requests to services. */
export const HttpRoute = lenientStruct('HTTPRouteConfigEntry', {
  Kind: constant('http-route'),
  Name: text,
  Parents: list(Reference),
  Rules: list(
    lenientStruct('HTTPRouteRule', {
      Filters: HttpFilters,
      ResponseFilters: HttpResponseFilters,
      Matches: list(
        lenientStruct('HTTPMatch', {
          Headers: list(lenientStruct('HTTPHeaderMatch', { Match: text, Name: text, Value: text })),
          Method: text,
          Path: lenientStruct('HTTPPathMatch', { Match: text, Value: text }),
          Query: list(lenientStruct('HTTPQueryMatch', { Match: text, Name: text, Value: text })),
        }),
      ),
      Services: list(
        lenientStruct('HTTPService', {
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
  ...commonConfigEntryFields,
})
export type HttpRoute = ReturnType<typeof HttpRoute.of>
/** The `tcp-route` entry: routes a listener's connections to a service. */
export const TcpRoute = lenientStruct('TCPRouteConfigEntry', {
  Kind: constant('tcp-route'),
  Name: text,
  Parents: list(Reference),
  Services: list(lenientStruct('TCPService', { Name: text })),
  Status,
  ...commonConfigEntryFields,
})
export type TcpRoute = ReturnType<typeof TcpRoute.of>

/** The `inline-certificate` entry: a PEM certificate and its key. The key is a secret. */
export const InlineCertificate = lenientStruct('InlineCertificateConfigEntry', {
  Kind: constant('inline-certificate'),
  Name: text,
  Certificate: text,
  PrivateKey: text,
  ...commonConfigEntryFields,
})
export type InlineCertificate = ReturnType<typeof InlineCertificate.of>
/** The `file-system-certificate` entry: paths to a certificate and its key on the gateway's host. */
export const FileSystemCertificate = lenientStruct('FileSystemCertificateConfigEntry', {
  Kind: constant('file-system-certificate'),
  Name: text,
  Certificate: text,
  PrivateKey: text,
  ...commonConfigEntryFields,
})
export type FileSystemCertificate = ReturnType<typeof FileSystemCertificate.of>

/**
 * Argument schemas of the Envoy extensions in a config entry's `EnvoyExtensions`.
 *
 * Source: HashiCorp's reference of each extension, under "Envoy extensions" of Consul's documentation.
 */
import { any, pointer } from '../schema/schema.ts'
import {
  duration,
  lenientBool,
  lenientInt,
  lenientUint,
  list,
  map,
  opaque,
  record,
  text,
} from './config-entry-fields.ts'

const KeyValue = record('KeyValue', { Key: text, Value: text })
const TextMatch = record('StringMatcher', {
  Contains: text,
  Exact: text,
  IgnoreCase: lenientBool,
  Prefix: text,
  SafeRegex: text,
  Suffix: text,
})
/** A string matcher, for example for a header name. */
export type TextMatch = ReturnType<typeof TextMatch.of>
const ExtensionTarget = record('Target', {
  Service: pointer(record('ServiceName', { Name: text, Namespace: text, Partition: text })),
  URI: text,
  Timeout: duration,
})
/** The service that an extension calls: a named upstream, or an address on the proxy's host. */
export type ExtensionTarget = ReturnType<typeof ExtensionTarget.of>
const GrpcTarget = record('GrpcService', { Target: ExtensionTarget, Authority: text, InitialMetadata: list(KeyValue) })
/** A gRPC service that an extension calls. */
export type GrpcTarget = ReturnType<typeof GrpcTarget.of>
const RetryPolicy = record('RetryPolicy', {
  RetryBackOff: pointer(record('RetryBackOff', { BaseInterval: duration, MaxInterval: duration })),
  NumRetries: lenientInt,
})
/** The retry policy for an extension's failed calls. */
export type ExtensionRetryPolicy = ReturnType<typeof RetryPolicy.of>

/** Arguments of the `builtin/lua` extension. */
export const LuaArguments = record('lua', { ProxyType: text, ListenerType: text, Listener: text, Script: text })

/** Arguments of the `builtin/ext-authz` extension. */
export const ExtAuthzArguments = record('ext-authz', {
  ProxyType: text,
  ListenerType: text,
  InsertOptions: record('InsertOptions', { Location: text, FilterName: text }),
  Config: record('ExtAuthzConfig', {
    BootstrapMetadataLabelsKey: text,
    ClearRouteCache: lenientBool,
    GrpcService: pointer(GrpcTarget),
    HttpService: pointer(
      record('HttpService', {
        Target: ExtensionTarget,
        PathPrefix: text,
        AuthorizationRequest: record('AuthorizationRequest', {
          AllowedHeaders: list(TextMatch),
          HeadersToAdd: list(KeyValue),
        }),
        AuthorizationResponse: record('AuthorizationResponse', {
          AllowedUpstreamHeaders: list(TextMatch),
          AllowedUpstreamHeadersToAppend: list(TextMatch),
          AllowedClientHeaders: list(TextMatch),
          AllowedClientHeadersOnSuccess: list(TextMatch),
          DynamicMetadataFromHeaders: list(TextMatch),
        }),
      }),
    ),
    IncludePeerCertificate: lenientBool,
    MetadataContextNamespaces: list(text),
    StatusOnError: lenientInt,
    StatPrefix: text,
    WithRequestBody: pointer(
      record('BufferSettings', {
        MaxRequestBytes: lenientUint,
        AllowPartialMessage: lenientBool,
        PackAsBytes: lenientBool,
      }),
    ),
  }),
})
export type ExtAuthzArguments = ReturnType<typeof ExtAuthzArguments.of>

/** Arguments of the `builtin/http/localratelimit` extension. */
export const LocalRateLimitArguments = record('localratelimit', {
  ProxyType: text,
  MaxTokens: pointer(lenientUint),
  TokensPerFill: pointer(lenientUint),
  FillInterval: pointer(lenientUint),
  FilterEnabled: pointer(lenientUint),
  FilterEnforced: pointer(lenientUint),
})
export type LocalRateLimitArguments = ReturnType<typeof LocalRateLimitArguments.of>

/** Arguments of the `builtin/wasm` extension. */
export const WasmArguments = record('wasm', {
  ProxyType: text,
  Protocol: text,
  ListenerType: text,
  PluginConfig: record('PluginConfig', {
    Name: text,
    RootID: text,
    VmConfig: record('VmConfig', {
      VmID: text,
      Runtime: text,
      Code: record('Code', {
        Local: pointer(record('Local', { Filename: text })),
        Remote: pointer(
          record('Remote', { HttpURI: ExtensionTarget, SHA256: text, RetryPolicy: pointer(RetryPolicy) }),
        ),
      }),
      Configuration: text,
      EnvironmentVariables: record('EnvironmentVariables', { HostEnvKeys: list(text), KeyValues: map(text) }),
    }),
    Configuration: text,
    CapabilityRestrictionConfiguration: record('Capabilities', { AllowedCapabilities: opaque }),
  }),
})
export type WasmArguments = ReturnType<typeof WasmArguments.of>

/** Arguments of the `builtin/aws/lambda` extension. */
export const LambdaArguments = record('lambda', {
  ProxyType: text,
  ARN: text,
  Region: text,
  PayloadPassthrough: lenientBool,
  InvocationMode: text,
})
export type LambdaArguments = ReturnType<typeof LambdaArguments.of>

/** Arguments of the `builtin/otel-access-logging` extension. */
export const OtelAccessLoggingArguments = record('otel-access-logging', {
  ProxyType: text,
  ListenerType: text,
  Config: record('AccessLog', {
    LogName: text,
    GrpcService: pointer(GrpcTarget),
    BufferFlushInterval: duration,
    BufferSizeBytes: lenientInt,
    FilterStateObjectsToLog: list(text),
    RetryPolicy: pointer(RetryPolicy),
    Body: any,
    Attributes: opaque,
    ResourceAttributes: opaque,
  }),
})
export type OtelAccessLoggingArguments = ReturnType<typeof OtelAccessLoggingArguments.of>

const PropertyPatch = record('Patch', {
  ResourceFilter: record('ResourceFilter', {
    ResourceType: text,
    TrafficDirection: text,
    Services: list(record('ServiceName', { Name: text, Namespace: text, Partition: text })),
  }),
  Op: text,
  Path: text,
  Value: any,
})
/** One patch to the Envoy resources that a filter selects. */
export type PropertyPatch = ReturnType<typeof PropertyPatch.of>
/** Arguments of the `builtin/property-override` extension. */
export const PropertyOverrideArguments = record('property-override', {
  ProxyType: text,
  Debug: lenientBool,
  Patches: list(PropertyPatch),
})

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
  lenientStruct,
  lenientUint,
  list,
  map,
  opaqueMap,
  text,
} from './config-entry-fields.ts'

const KeyValue = lenientStruct('KeyValue', { Key: text, Value: text })
const ExtensionStringMatcher = lenientStruct('StringMatcher', {
  Contains: text,
  Exact: text,
  IgnoreCase: lenientBool,
  Prefix: text,
  SafeRegex: text,
  Suffix: text,
})
/** A string matcher, for example for a header name. */
export type ExtensionStringMatcher = ReturnType<typeof ExtensionStringMatcher.of>
const ExtensionTarget = lenientStruct('Target', {
  Service: pointer(lenientStruct('ServiceName', { Name: text, Namespace: text, Partition: text })),
  URI: text,
  Timeout: duration,
})
/** The service that an extension calls: a named upstream, or an address on the proxy's host. */
export type ExtensionTarget = ReturnType<typeof ExtensionTarget.of>
const ExtensionGrpcService = lenientStruct('GrpcService', {
  Target: ExtensionTarget,
  Authority: text,
  InitialMetadata: list(KeyValue),
})
/** A gRPC service that an extension calls. */
export type ExtensionGrpcService = ReturnType<typeof ExtensionGrpcService.of>
const RetryPolicy = lenientStruct('RetryPolicy', {
  RetryBackOff: pointer(lenientStruct('RetryBackOff', { BaseInterval: duration, MaxInterval: duration })),
  NumRetries: lenientInt,
})
/** The retry policy for an extension's failed calls. */
export type ExtensionRetryPolicy = ReturnType<typeof RetryPolicy.of>

/** Arguments of the `builtin/lua` extension. */
export const LuaArguments = lenientStruct('lua', { ProxyType: text, ListenerType: text, Listener: text, Script: text })

/** Arguments of the `builtin/ext-authz` extension. */
export const ExtAuthzArguments = lenientStruct('ext-authz', {
  ProxyType: text,
  ListenerType: text,
  InsertOptions: lenientStruct('InsertOptions', { Location: text, FilterName: text }),
  Config: lenientStruct('ExtAuthzConfig', {
    BootstrapMetadataLabelsKey: text,
    ClearRouteCache: lenientBool,
    GrpcService: pointer(ExtensionGrpcService),
    HttpService: pointer(
      lenientStruct('HttpService', {
        Target: ExtensionTarget,
        PathPrefix: text,
        AuthorizationRequest: lenientStruct('AuthorizationRequest', {
          AllowedHeaders: list(ExtensionStringMatcher),
          HeadersToAdd: list(KeyValue),
        }),
        AuthorizationResponse: lenientStruct('AuthorizationResponse', {
          AllowedUpstreamHeaders: list(ExtensionStringMatcher),
          AllowedUpstreamHeadersToAppend: list(ExtensionStringMatcher),
          AllowedClientHeaders: list(ExtensionStringMatcher),
          AllowedClientHeadersOnSuccess: list(ExtensionStringMatcher),
          DynamicMetadataFromHeaders: list(ExtensionStringMatcher),
        }),
      }),
    ),
    IncludePeerCertificate: lenientBool,
    MetadataContextNamespaces: list(text),
    StatusOnError: lenientInt,
    StatPrefix: text,
    WithRequestBody: pointer(
      lenientStruct('BufferSettings', {
        MaxRequestBytes: lenientUint,
        AllowPartialMessage: lenientBool,
        PackAsBytes: lenientBool,
      }),
    ),
  }),
})
export type ExtAuthzArguments = ReturnType<typeof ExtAuthzArguments.of>

/** Arguments of the `builtin/http/localratelimit` extension. */
export const LocalRateLimitArguments = lenientStruct('localratelimit', {
  ProxyType: text,
  MaxTokens: pointer(lenientUint),
  TokensPerFill: pointer(lenientUint),
  FillInterval: pointer(lenientUint),
  FilterEnabled: pointer(lenientUint),
  FilterEnforced: pointer(lenientUint),
})
export type LocalRateLimitArguments = ReturnType<typeof LocalRateLimitArguments.of>

/** Arguments of the `builtin/wasm` extension. */
export const WasmArguments = lenientStruct('wasm', {
  ProxyType: text,
  Protocol: text,
  ListenerType: text,
  PluginConfig: lenientStruct('PluginConfig', {
    Name: text,
    RootID: text,
    VmConfig: lenientStruct('VmConfig', {
      VmID: text,
      Runtime: text,
      Code: lenientStruct('Code', {
        Local: pointer(lenientStruct('Local', { Filename: text })),
        Remote: pointer(
          lenientStruct('Remote', { HttpURI: ExtensionTarget, SHA256: text, RetryPolicy: pointer(RetryPolicy) }),
        ),
      }),
      Configuration: text,
      EnvironmentVariables: lenientStruct('EnvironmentVariables', { HostEnvKeys: list(text), KeyValues: map(text) }),
    }),
    Configuration: text,
    CapabilityRestrictionConfiguration: lenientStruct('Capabilities', { AllowedCapabilities: opaqueMap }),
  }),
})
export type WasmArguments = ReturnType<typeof WasmArguments.of>

/** Arguments of the `builtin/aws/lambda` extension. */
export const LambdaArguments = lenientStruct('lambda', {
  ProxyType: text,
  ARN: text,
  Region: text,
  PayloadPassthrough: lenientBool,
  InvocationMode: text,
})
export type LambdaArguments = ReturnType<typeof LambdaArguments.of>

/** Arguments of the `builtin/otel-access-logging` extension. */
export const OtelAccessLoggingArguments = lenientStruct('otel-access-logging', {
  ProxyType: text,
  ListenerType: text,
  Config: lenientStruct('AccessLog', {
    LogName: text,
    GrpcService: pointer(ExtensionGrpcService),
    BufferFlushInterval: duration,
    BufferSizeBytes: lenientInt,
    FilterStateObjectsToLog: list(text),
    RetryPolicy: pointer(RetryPolicy),
    Body: any,
    Attributes: opaqueMap,
    ResourceAttributes: opaqueMap,
  }),
})
export type OtelAccessLoggingArguments = ReturnType<typeof OtelAccessLoggingArguments.of>

const PropertyPatch = lenientStruct('Patch', {
  ResourceFilter: lenientStruct('ResourceFilter', {
    ResourceType: text,
    TrafficDirection: text,
    Services: list(lenientStruct('ServiceName', { Name: text, Namespace: text, Partition: text })),
  }),
  Op: text,
  Path: text,
  Value: any,
})
/** One patch to the Envoy resources that a filter selects. */
export type PropertyPatch = ReturnType<typeof PropertyPatch.of>
/** Arguments of the `builtin/property-override` extension. */
export const PropertyOverrideArguments = lenientStruct('property-override', {
  ProxyType: text,
  Debug: lenientBool,
  Patches: list(PropertyPatch),
})

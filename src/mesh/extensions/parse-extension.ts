/**
 * Parses and validates the arguments of an Envoy extension. Config entry validation and the xDS server both use this
 * parser, so they report the same problems.
 */
import {
  type EnvoyExtension,
  ExtAuthzArguments,
  type ExtensionTarget,
  LambdaArguments,
  LocalRateLimitArguments,
  LuaArguments,
  newDecodeProblems,
  normalizeKey,
  OtelAccessLoggingArguments,
  PropertyOverrideArguments,
  type Struct,
  WasmArguments,
} from '#codec'

const ARGUMENTS = {
  'builtin/aws/lambda': LambdaArguments,
  'builtin/ext-authz': ExtAuthzArguments,
  'builtin/http/localratelimit': LocalRateLimitArguments,
  'builtin/lua': LuaArguments,
  'builtin/otel-access-logging': OtelAccessLoggingArguments,
  'builtin/property-override': PropertyOverrideArguments,
  'builtin/wasm': WasmArguments,
}
type Kinds = typeof ARGUMENTS
type ArgumentsOf<K extends keyof Kinds> = ReturnType<Kinds[K]['of']>

/** An extension with valid arguments, discriminated by `name`. */
export type ParsedExtension = {
  readonly [K in keyof Kinds]: { readonly name: K; readonly arguments: ArgumentsOf<K> }
}[keyof Kinds]

/** The proxy kind that an extension applies to by default. */
const PROXY_TYPE_DEFAULT = 'connect-proxy'

type ConfiguredExtension = Pick<EnvoyExtension, 'Name'> & {
  readonly Arguments: Readonly<Record<string, unknown>> | null
}

function decodeArguments<T>(struct: Struct<T>, { Arguments }: ConfiguredExtension) {
  const options = { unknownKeys: 'refuse' as const, problems: newDecodeProblems() }
  return { value: struct.fromJson(Arguments ?? {}, '', options), ...options.problems }
}

const schemaOf = (name: string): Struct<unknown> | undefined =>
  Object.entries(ARGUMENTS).find(([known]) => known === name)?.[1]

/**
 * Returns the proxy kinds that an extension selects, by the key that selects each. The default of `ProxyType` counts even
 * beside another spelling: a stored entry may rely on that, and its sidecars must not lose a filter.
 */
const selectedProxyKinds = ({ Arguments }: ConfiguredExtension): readonly (readonly [string, unknown])[] =>
  Object.entries({ ProxyType: '', ...Arguments })
    .filter(([key]) => normalizeKey(key) === 'proxytype')
    .map(([key, kind]) => [key, kind || PROXY_TYPE_DEFAULT])

/**
 * Whether an extension applies to this kind of proxy. Needed because extensions in proxy-defaults reach proxies of
 * every kind. An unknown proxy type selects sidecars, which then report it.
 */
export const appliesToProxyKind = (extension: ConfiguredExtension, kind: string): boolean =>
  selectedProxyKinds(extension).some(
    ([, selected]) => selected === kind || (kind === PROXY_TYPE_DEFAULT && !PROXY_TYPES.has(selected)),
  )

/** Lists the other spellings of `ProxyType` that make an extension apply to a second kind of proxy. */
export function findAmbiguousProxyTypes(extension: ConfiguredExtension): readonly string[] {
  const [exact, ...others] = selectedProxyKinds(extension)
  return others
    .filter(([, kind]) => kind !== exact?.[1])
    .map(([key]) => `${quoted(key)} must be spelled "ProxyType" to select only gateways`)
}

/** Lists the arguments that have more than one reading. They do not keep a stored extension from being applied. */
export function findAmbiguousArguments(extension: ConfiguredExtension): readonly string[] {
  const { ListenerType, Listener } = decodeArguments(LuaArguments, extension).value
  const schema = schemaOf(extension.Name)
  const { conflicts, fractions } = schema ? decodeArguments(schema, extension) : newDecodeProblems()
  return [
    ...conflicts,
    ...fractions,
    ...(ListenerType && Listener && ListenerType !== Listener ? ['ListenerType and Listener differ'] : []),
  ]
}

/** Whether an extension selects the outbound listeners, even if its other arguments are invalid. */
export function targetsOutboundListeners(extension: ConfiguredExtension): boolean {
  // Use the Lua extension's schema for every extension, because it decodes both `ListenerType` and `Listener` in every
  // accepted spelling. `Listener` is valid only for Lua, but elsewhere it still shows the author's intent.
  const { ListenerType, Listener } = decodeArguments(LuaArguments, extension).value
  return (ListenerType || Listener) === 'outbound'
}

/** The names of the built-in extensions. */
export const BUILTIN_EXTENSION_NAMES: ReadonlySet<string> = new Set(Object.keys(ARGUMENTS))

/** Parses an Envoy extension. Returns either the extension with typed arguments or all validation problems. */
export function parseExtension(
  configured: ConfiguredExtension,
): { readonly extension: ParsedExtension } | { readonly problems: readonly string[] } {
  const { Name } = configured
  const schema = schemaOf(Name)
  if (schema === undefined) return { problems: [`name ${JSON.stringify(Name)} is not a built-in extension`] }
  const found = decodeArguments(schema, configured)
  // The cast is safe: `Name` selects the matching schema.
  const extension = { name: Name, arguments: found.value } as ParsedExtension
  const unknown = found.unknown.map((key) => `unknown argument ${JSON.stringify(key)}`)
  const problems = [...found.errors, ...unknown, ...problemsOf(extension)]
  return problems.length === 0 ? { extension } : { problems }
}

function* problemsOf(extension: ParsedExtension): Generator<string> {
  const { ProxyType } = extension.arguments
  if (ProxyType !== '' && !PROXY_TYPES.has(ProxyType))
    yield `ProxyType: ${quoted(ProxyType)} is not a supported proxy type`
  switch (extension.name) {
    case 'builtin/lua':
      yield* listenerProblems(extension.arguments.ListenerType || extension.arguments.Listener, true)
      if (extension.arguments.Script === '') yield 'Script is missing'
      return
    case 'builtin/ext-authz': {
      const { GrpcService, HttpService, StatusOnError } = extension.arguments.Config
      yield* listenerProblems(extension.arguments.ListenerType, false)
      yield* locationProblems(extension.arguments.InsertOptions)
      if ((GrpcService === null) === (HttpService === null))
        yield 'Config needs exactly one of GrpcService and HttpService'
      const target = GrpcService?.Target ?? HttpService?.Target
      if (target) yield* targetProblems(target)
      if (StatusOnError !== 0 && (StatusOnError < 100 || StatusOnError > 599))
        yield 'Config.StatusOnError is not a valid HTTP status code'
      return
    }
    case 'builtin/http/localratelimit': {
      const { MaxTokens, TokensPerFill, FillInterval, FilterEnabled, FilterEnforced } = extension.arguments
      if (!MaxTokens) yield 'MaxTokens is missing'
      if (!FillInterval) yield 'FillInterval (in seconds) is missing'
      if (TokensPerFill === 0) yield 'TokensPerFill must be 1 or more'
      if ([FilterEnabled, FilterEnforced].some((percent) => (percent ?? 0) > 100))
        yield 'FilterEnabled and FilterEnforced must be 100 or less'
      return
    }
    case 'builtin/wasm': {
      const { Protocol, ListenerType, PluginConfig } = extension.arguments
      const { Local, Remote } = PluginConfig.VmConfig.Code
      yield* listenerProblems(ListenerType, true)
      if (!['', 'http', 'tcp'].includes(Protocol)) yield `Protocol: ${quoted(Protocol)} must be tcp or http`
      if ((Local === null) === (Remote === null))
        yield 'PluginConfig.VmConfig.Code needs exactly one of Local and Remote'
      if (Local?.Filename === '') yield 'PluginConfig.VmConfig.Code.Local.Filename is missing'
      if (Remote?.SHA256 === '') yield 'PluginConfig.VmConfig.Code.Remote.SHA256 is missing'
      // The URI is required even if the module is fetched from an upstream.
      if (Remote?.HttpURI.URI === '') yield 'PluginConfig.VmConfig.Code.Remote.HttpURI.URI is missing'
      else if (Remote && !Remote.HttpURI.Service?.Name) yield* targetProblems(Remote.HttpURI)
      return
    }
    case 'builtin/aws/lambda': {
      const { ARN, InvocationMode } = extension.arguments
      if (!LAMBDA_ARN_PATTERN.test(ARN)) yield `ARN: ${quoted(ARN)} is not the ARN of a Lambda function`
      if (!['', 'synchronous', 'asynchronous'].includes(InvocationMode.toLowerCase())) {
        yield `InvocationMode: ${quoted(InvocationMode)} must be synchronous or asynchronous`
      }
      return
    }
    case 'builtin/otel-access-logging': {
      const { ListenerType, Config } = extension.arguments
      yield* listenerProblems(ListenerType, false)
      if (Config.GrpcService) yield* targetProblems(Config.GrpcService.Target)
      else yield 'Config.GrpcService is missing'
      return
    }
    default:
      if (!extension.arguments.Patches?.length) yield 'Patches is missing'
      for (const [index, patch] of (extension.arguments.Patches ?? []).entries()) {
        const { ResourceType, TrafficDirection } = patch.ResourceFilter
        const at = `Patches[${index}]`
        if (!RESOURCE_TYPES.has(ResourceType)) yield `${at}: unknown ResourceType ${quoted(ResourceType)}`
        if (!DIRECTIONS.has(TrafficDirection)) yield `${at}: TrafficDirection must be inbound or outbound`
        if (!['add', 'remove'].includes(patch.Op)) yield `${at}: Op must be add or remove`
        if (!/^\/[^/]/.test(patch.Path)) yield `${at}: Path must start with a slash followed by a field name`
        if (patch.Op === 'add' && patch.Value === null) yield `${at}: Value is missing`
      }
  }
}

/** Matches a Lambda function ARN and captures its region. */
export const LAMBDA_ARN_PATTERN = /^arn:aws[\w-]*:lambda:([a-z0-9-]+):\d+:function:.+$/
const PROXY_TYPES: ReadonlySet<unknown> = new Set(['connect-proxy', 'api-gateway', 'terminating-gateway'])
const RESOURCE_TYPES: ReadonlySet<string> = new Set(['cluster', 'cluster-load-assignment', 'listener', 'route'])
const DIRECTIONS: ReadonlySet<string> = new Set(['inbound', 'outbound'])
const LOCATIONS: ReadonlySet<string> = new Set([
  ...['', 'First', 'BeforeLast', 'BeforeFirstMatch', 'AfterFirstMatch', 'BeforeLastMatch', 'AfterLastMatch'],
])

const quoted = (text: string) => JSON.stringify(text)

function* listenerProblems(type: string, isRequired: boolean): Generator<string> {
  if (type === '' && isRequired) yield 'ListenerType is missing: it must be inbound or outbound'
  if (type !== '' && !DIRECTIONS.has(type)) yield `ListenerType: ${quoted(type)} must be inbound or outbound`
}

function* locationProblems({ Location, FilterName }: ExtAuthzArguments['InsertOptions']): Generator<string> {
  if (!LOCATIONS.has(Location)) yield `InsertOptions.Location: unknown location ${quoted(Location)}`
  if (Location.endsWith('Match') && FilterName === '') yield 'InsertOptions.FilterName is missing'
}

function* targetProblems({ Service, URI }: ExtensionTarget): Generator<string> {
  if ((Service === null || Service.Name === '') === (URI === ''))
    yield 'Target needs exactly one of Service.Name and URI'
  if (URI !== '' && !LOCAL_URI.test(URI)) yield `Target.URI: ${quoted(URI)} must be localhost:port or 127.0.0.1:port`
}

/**
 * Matches the loopback URIs that an extension may call. A target on another host must be configured as an upstream, so
 * that it is reached over mTLS.
 */
const LOCAL_URI = /^(https?:\/\/)?(localhost|127\.0\.0\.1|\[::1\]):\d+(\/.*)?$/

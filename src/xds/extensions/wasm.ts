/**
 * `builtin/wasm`: runs a user-supplied Wasm module on connections or requests.
 */
import type { ExtensionRetryPolicy, WasmArguments } from '#codec'
import { type EnvoyFeatures, isL7Protocol, type ProxyExtension } from '#mesh'
import { type Message, packAny, packString } from '../messages.ts'
import { typedStruct } from '../resources/authorization/issuer-rbac.ts'
import { msToProtoDuration } from '../resources/values.ts'
import {
  createListenerExtension,
  type Extension,
  type ExtensionContext,
  type ExtensionTargetCluster,
  nanosToMillis,
  resolveTargetCluster,
  withHttpFilter,
  withNetworkFilter,
} from './extension.ts'

type Plugin = Message<'envoy.extensions.wasm.v3.PluginConfig'>
type PluginArguments = WasmArguments['PluginConfig']

const LOCAL_CLUSTER = 'local_wasm'
const RUNTIME = 'v8'

/**
 * Whether it is safe to send Wasm modules to an Envoy version. An explicit `EnvoyVersion` constraint overrides the
 * check.
 */
export const supportsWasm = (envoy: EnvoyFeatures, extension: ProxyExtension): boolean =>
  extension.EnvoyVersion !== '' || envoy.wasm

/**
 * Creates the `builtin/wasm` extension from its arguments.
 * @param isRequired - whether to fail closed while the module is not running
 */
export function createWasmExtension(
  { Protocol, ListenerType, PluginConfig }: WasmArguments,
  proxy: ExtensionContext,
  envoy: EnvoyFeatures,
  isRequired: boolean,
): Extension {
  const remote = PluginConfig.VmConfig.Code.Remote
  const source = remote
    ? resolveTargetCluster(remote.HttpURI, proxy, { local: LOCAL_CLUSTER, protocol: 'http' })
    : undefined
  const config = pluginOf(PluginConfig, source, isRequired)
  const isHttp = Protocol === '' ? isL7Protocol(proxy.protocol) : Protocol === 'http'
  const layer = isHttp ? 'http' : 'network'
  const type = `envoy.extensions.filters.${layer}.wasm.v3.Wasm` as const
  const filter = {
    name: `envoy.filters.${layer}.wasm`,
    typed_config:
      envoy.restrictsWasmVm && config.capability_restriction_config
        ? typedStruct(type, { config: withVmRestriction(config) })
        : packAny(type, { config }),
  }
  const includesL7 = ListenerType !== 'outbound' && proxy.filtersL7Connections
  const change = createListenerExtension(ListenerType, (listener) =>
    isHttp ? withHttpFilter(listener, filter) : withNetworkFilter(listener, filter, includesL7),
  )
  return { ...change, clusters: source?.clusters ?? [] }
}

/** Moves a plugin's allowed capabilities to its VM, which Envoy 1.40 also does when it reads the deprecated field. */
export const withVmRestriction = ({ capability_restriction_config, ...plugin }: Plugin): object =>
  capability_restriction_config
    ? { ...plugin, vm_config: { ...plugin.vm_config, capability_restriction_config } }
    : plugin

function pluginOf(plugin: PluginArguments, source: ExtensionTargetCluster | undefined, isRequired: boolean): Plugin {
  const { Name, RootID, VmConfig, Configuration, CapabilityRestrictionConfiguration: capabilities } = plugin
  const { VmID, Runtime, Code, EnvironmentVariables: variables } = VmConfig
  const allowed = Object.keys(capabilities.AllowedCapabilities ?? {})
  return {
    name: Name,
    root_id: RootID,
    vm_config: {
      vm_id: VmID,
      runtime: `envoy.wasm.runtime.${Runtime || RUNTIME}`,
      code: Code.Local ? { local: { filename: Code.Local.Filename } } : { remote: remoteCode(Code.Remote!, source!) },
      ...(VmConfig.Configuration === '' ? {} : { configuration: packString(VmConfig.Configuration) }),
      ...(variables.HostEnvKeys?.length || variables.KeyValues
        ? {
            environment_variables: {
              host_env_keys: variables.HostEnvKeys ?? [],
              key_values: variables.KeyValues ?? {},
            },
          }
        : {}),
    },
    ...(Configuration === '' ? {} : { configuration: packString(Configuration) }),
    failure_policy: isRequired ? 'FAIL_CLOSED' : 'FAIL_OPEN',
    ...(allowed.length === 0
      ? {}
      : {
          capability_restriction_config: {
            allowed_capabilities: Object.fromEntries(allowed.map((capability) => [capability, {}])),
          },
        }),
  }
}

const remoteCode = (
  { HttpURI, SHA256, RetryPolicy }: NonNullable<PluginArguments['VmConfig']['Code']['Remote']>,
  { cluster, timeout }: ExtensionTargetCluster,
): Message<'envoy.config.core.v3.RemoteDataSource'> => ({
  http_uri: { uri: HttpURI.URI, cluster, timeout },
  sha256: SHA256,
  ...(RetryPolicy ? { retry_policy: buildExtensionRetryPolicy(RetryPolicy) } : {}),
})

const BASE_MS = 1_000
const MAX_MS = 10_000

/** Builds the retry policy for a call that Envoy makes itself. */
export const buildExtensionRetryPolicy = ({
  NumRetries,
  RetryBackOff,
}: ExtensionRetryPolicy): Message<'envoy.config.core.v3.RetryPolicy'> => ({
  ...(NumRetries > 0 ? { num_retries: NumRetries } : {}),
  retry_back_off: {
    base_interval: msToProtoDuration(nanosToMillis(RetryBackOff?.BaseInterval ?? 0) || BASE_MS),
    max_interval: msToProtoDuration(nanosToMillis(RetryBackOff?.MaxInterval ?? 0) || MAX_MS),
  },
})

/**
 * Test fixture: what the newest Envoy gets for a proxy, and its size on the wire.
 */
import { ENVOY_PROFILES, type ProxyConfig, resolveEnvoyFeatures } from '#mesh'
import { EnvoyMessageCodec } from '../messages.ts'
import { renderResources } from '../pipeline.ts'
import { type ProxyResources, RESOURCE_KINDS, type ResourceKind } from '../resources/kinds.ts'

const messages = await EnvoyMessageCodec.load()
const envoy = resolveEnvoyFeatures(ENVOY_PROFILES[0]!.build)

export const renderForNewestEnvoy = (config: ProxyConfig): ProxyResources =>
  renderResources(config, { envoy, messages, onProblem: () => {} })

export function encodedSizeOf(resources: ProxyResources): number {
  let bytes = 0
  for (const [kind, { message }] of Object.entries(RESOURCE_KINDS))
    for (const resource of resources[kind as ResourceKind] ?? []) bytes += messages.bytes(message, resource).length
  return bytes
}

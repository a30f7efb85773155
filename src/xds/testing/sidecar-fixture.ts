/**
 * Minimal sidecar configs, for tests that need no catalog.
 */
import { BuiltInSidecarConfig, type InboundService, type SidecarConfig } from '#mesh'

/** Returns a sidecar with one service. Fields that `json` omits have their zero values. */
export function sidecarFromJson(json: object, listener: Partial<InboundService['Public']> = {}): SidecarConfig {
  const parsed = BuiltInSidecarConfig.fromJson(json, '', { unknownKeys: 'refuse' })
  const { Leaf, Extensions, Public, Additional: _, ...sidecar } = parsed
  const { ProxyID, Service, Config } = sidecar
  return { ...sidecar, Services: [{ ProxyID, Service, Config, Leaf, Extensions, Public: { ...Public, ...listener } }] }
}

/**
 * The union of all proxy config types, and the JSON form that is used to compare them.
 */
import type { EntranceRuleset, ExitRuleset } from './edge-ruleset.ts'
import { MeshGatewayRuleset, SidecarRuleset } from './schema.ts'

/** The complete configuration of one proxy, discriminated by `Kind`. Consul calls this a config snapshot. */
export type ProxyRuleset = SidecarRuleset | MeshGatewayRuleset | EntranceRuleset | ExitRuleset

/** Converts a proxy config of any kind to JSON. The built-in proxies consume the sidecar and mesh gateway forms. */
export function rulesetJson(told: ProxyRuleset): unknown {
  if (told.Kind === 'connect-proxy') return SidecarRuleset.toJson(told)
  if (told.Kind === 'mesh-gateway') return MeshGatewayRuleset.toJson(told)
  return JSON.parse(JSON.stringify(told, (_, value: unknown) => (typeof value === 'bigint' ? Number(value) : value)))
}

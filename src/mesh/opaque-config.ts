/**
 * Helpers for opaque, user-supplied configuration maps: conversion to plain JSON values and key normalization.
 */
import { type MsgpackValue, normalizeKey } from '#codec'

/** Converts msgpack values to JSON values: large integers become numbers, and bytes become base64. */
export function msgpackToJsonObject(config: Readonly<Record<string, MsgpackValue>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(config).map(([key, value]) => [key, plain(value)]))
}

function plain(value: MsgpackValue): unknown {
  if (typeof value === 'bigint') return Number(value)
  if (value === null || typeof value !== 'object') return value
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64')
  return isList(value) ? value.map(plain) : msgpackToJsonObject(value)
}

const isList = (value: object): value is readonly MsgpackValue[] => Array.isArray(value)

/**
 * Normalizes an object's keys to lower case without underscores, so that `MaxConnections` and `max_connections` are the
 * same key.
 */
export function withNormalizedKeys(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return {}
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [normalizeKey(key), each as unknown]))
}

const LIMIT_KEYS = new Map(
  [
    'max_inbound_connections',
    'max_request_headers_kb',
    'limits',
    'passive_health_check',
    'connect_timeout_ms',
    'local_connect_timeout_ms',
    'local_request_timeout_ms',
    'local_idle_timeout_ms',
  ].map((key) => [normalizeKey(key), key]),
)

/** Returns the snake_case spelling of a limit or timeout in `Config`; undefined for any other key. */
export const canonicalLimitKey = (key: string): string | undefined => LIMIT_KEYS.get(normalizeKey(key))

/** Merges `Config` maps, of which the last wins. Limits and timeouts get the spelling in which proxies read them. */
export function mergeOpaqueConfigs(
  ...configs: readonly (Readonly<Record<string, MsgpackValue>> | null | undefined)[]
): Readonly<Record<string, MsgpackValue>> {
  const all = configs.flatMap((config) => Object.entries(config ?? {}))
  const respelled = all.flatMap(([key, value]) => {
    const canonical = canonicalLimitKey(key) ?? key
    return canonical === key ? [] : [[canonical, value] as const]
  })
  // The snake_case spelling wins in any map, so that a limit that is in effect does not change in an upgrade.
  return Object.fromEntries([...respelled, ...all])
}

/** The escape-hatch overrides in `Config`. Those of the bootstrap configuration take comma-separated JSON objects. */
export const ESCAPE_HATCH_KEYS: ReadonlyMap<string, 'xds' | 'bootstrap'> = new Map([
  ['envoy_public_listener_json', 'xds'],
  ['envoy_local_cluster_json', 'xds'],
  ['envoy_listener_json', 'xds'],
  ['envoy_cluster_json', 'xds'],
  ['envoy_listener_tracing_json', 'xds'],
  ['envoy_extra_static_clusters_json', 'bootstrap'],
  ['envoy_extra_static_listeners_json', 'bootstrap'],
  ['envoy_extra_stats_sinks_json', 'bootstrap'],
  ['envoy_stats_config_json', 'bootstrap'],
  ['envoy_tracing_json', 'bootstrap'],
])

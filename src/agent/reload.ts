/**
 * Classifies the differences between two configurations into those that a reload applies and those that require a
 * restart.
 *
 * The key table marks which configuration keys are reloadable (`reload`). This file lists the same information by
 * RuntimeConfig field, because the components read those fields.
 */
import { isAgentTokenKind } from './agent-tokens.ts'
import type { RuntimeConfig } from './config/runtime.ts'

export interface ReloadPlan {
  /** Changed RuntimeConfig fields that take effect immediately. */
  readonly apply: readonly (keyof RuntimeConfig)[]
  /** Changed fields that require a restart. A path such as `limits.kvMaxValueBytes` refers to a single nested field. */
  readonly restart: readonly string[]
}

const RELOADABLE: ReadonlySet<keyof RuntimeConfig> = new Set<keyof RuntimeConfig>([
  'recursors',
  'dnsConfig',
  'tls',
  'enableHttp2',
  'logLevel',
  'discardCheckOutput',
  'services',
  'checks',
  'watches',
  'configEntries',
  'primaryGateways',
])

export function planReload(running: RuntimeConfig, loaded: RuntimeConfig): ReloadPlan {
  const apply: (keyof RuntimeConfig)[] = []
  const restart: string[] = []
  for (const field of fieldsOf(running)) {
    if (same(running[field], loaded[field])) continue
    if (field === 'limits') {
      const names = (Object.keys(running.limits) as (keyof RuntimeConfig['limits'])[]).filter(
        (name) => running.limits[name] !== loaded.limits[name],
      )
      restart.push(...names.map((name) => `limits.${name}`))
    } else if (field === 'acl') {
      const [before, after] = [running.acl.tokens, loaded.acl.tokens]
      const changed = Object.keys({ ...before, ...after }).filter((kind) => before[kind] !== after[kind])
      if (changed.some(isAgentTokenKind)) apply.push(field)
      restart.push(...changed.filter((kind) => !isAgentTokenKind(kind)).map((kind) => `acl.tokens.${kind}`))
      if (!same({ ...running.acl, tokens: {} }, { ...loaded.acl, tokens: {} })) restart.push(field)
    } else if (field === 'connect') {
      if (!same(running.connect.vault, loaded.connect.vault)) apply.push(field)
      if (!same({ ...running.connect, vault: {} }, { ...loaded.connect, vault: {} })) restart.push(field)
    } else if (RELOADABLE.has(field)) apply.push(field)
    else restart.push(field)
  }
  if (hasHttps(running) !== hasHttps(loaded)) restart.push('tls.https.certFile')
  return { apply, restart }
}

/**
 * Returns the `verify_*` settings that are enabled in the running configuration and disabled in the new configuration.
 */
export function newlyDisabledTlsVerifySettings(
  { tls: before }: RuntimeConfig,
  { tls: after }: RuntimeConfig,
): string[] {
  const settings = [
    ['tls.internal_rpc.verify_incoming', 'internalRpc', 'verifyIncoming'],
    ['tls.internal_rpc.verify_outgoing', 'internalRpc', 'verifyOutgoing'],
    ['tls.internal_rpc.verify_server_hostname', 'internalRpc', 'verifyServerHostname'],
    ['tls.https.verify_incoming', 'https', 'verifyIncoming'],
    ['tls.grpc.verify_incoming', 'grpc', 'verifyIncoming'],
  ] as const
  return settings.filter(([, port, field]) => before[port][field] && !after[port][field]).map(([key]) => key)
}

/** Whether the HTTPS port is enabled and has a certificate. The port is opened only at startup. */
function hasHttps({ ports, tls: { https } }: RuntimeConfig): boolean {
  return ports.https >= 0 && https.certFile !== '' && https.keyFile !== ''
}

function fieldsOf(config: RuntimeConfig): (keyof RuntimeConfig)[] {
  return Object.keys(config) as (keyof RuntimeConfig)[]
}

/** Deep equality of plain values, whatever the order of keys. */
function same(left: unknown, right: unknown): boolean {
  if (Object.is(left, right)) return true
  if (typeof left !== 'object' || typeof right !== 'object' || left === null || right === null) return false
  if (Array.isArray(left) !== Array.isArray(right)) return false
  const leftEntries = Object.entries(left)
  if (leftEntries.length !== Object.keys(right).length) return false
  return leftEntries.every(([key, value]) => Object.hasOwn(right, key) && same(value, Reflect.get(right, key)))
}

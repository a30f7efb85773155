/**
 * Validates the configuration: allowed values, and keys that require or exclude each other.
 *
 * Every problem that can be detected without opening a socket or file is reported here, in one pass.
 *
 * Source: the public configuration reference; docs/protocol/federation.md §1.
 */

import { isIP } from 'node:net'
import { DNS_PORT, isCidr, parseHostPort, parseLogLevel } from '#base'
import { MAX_CONFIGURABLE_KV_VALUE_BYTES, MAX_SESSION_TTL_MS } from '#endpoints'
import { authenticatesDatacenters } from '#federation'
import { isCloudEntry } from '../cloud-join/entry.ts'
import { validateBackupSettings } from './build-backup.ts'
import { validateStoreConfig } from './build-store.ts'
import { TLS_MIN_VERSION_VALUES, UNSUPPORTED_TLS_VERSIONS, validateTlsConfig } from './build-tls.ts'
import { validateProxyTelemetry } from './build-traffic.ts'
import { readPodIps } from './build-virtual-ips.ts'
import { type ConfigProblems, configError } from './errors.ts'
import type { ConfigTreeReader } from './read.ts'
import type { RuntimeConfig } from './runtime.ts'
import { findMissingCertificates, findMissingGossipKey, type ImpliedSwitches } from './switches.ts'
import { validateRole } from './validate-role.ts'

/** Valid gossip key lengths, in bytes. */
export const VALID_GOSSIP_KEY_LENGTHS: readonly number[] = [16, 24, 32]
/** Limits of node metadata. */
export const MAX_META_PAIRS = 64
export const MAX_META_KEY_CHARACTERS = 128
export const MAX_META_VALUE_CHARACTERS = 512

interface ValidationContext {
  readonly config: RuntimeConfig
  readonly reader: ConfigTreeReader
  readonly implied: ImpliedSwitches
  readonly problems: ConfigProblems
  readonly warnings: string[]
}

/** Validates a built configuration, adding errors to `problems` and warnings to `warnings`. */
export function validateConfig(rules: ValidationContext): void {
  validateIdentity(rules)
  validateRole(rules)
  if (rules.config.server) validateServer(rules)
  validateGossip(rules)
  validateAccess(rules)
  validateEncryption(rules)
  validateAddressLists(rules)
  validateValues(rules)
  validateWatches(rules)
}

function validateServer(rules: ValidationContext): void {
  validateBootstrap(rules)
  validateStoreConfig(rules.reader, rules.config.dev, rules.reader.number('bootstrap_expect'), (setting, reason) =>
    invalid(rules, setting, reason),
  )
  validateBackupSettings(rules.reader, (setting, reason) => invalid(rules, setting, reason))
  validateProxyTelemetry(rules.reader, (setting, reason) => invalid(rules, setting, reason))
  validateFederation(rules)
  validateAutoEncrypt(rules)
  validateConfigEntries(rules)
}

function invalid({ reader, problems }: ValidationContext, key: string, problem: string): void {
  problems.add(configError('CONFIG_INVALID_VALUE', { key, place: reader.place(key), problem }))
}

function conflict({ problems }: ValidationContext, keys: string, problem: string): void {
  problems.add(configError('CONFIG_CONFLICT', { keys, problem }))
}

function validateIdentity(rules: ValidationContext): void {
  const { config, warnings } = rules
  for (const [key, name] of [
    ['datacenter', config.datacenter],
    ['primary_datacenter', config.primaryDatacenter],
  ] as const) {
    if (!/^[a-z0-9_-]{1,64}$/.test(name))
      invalid(rules, key, `"${name}" may contain only a-z, 0-9, - and _, and at most 64 characters`)
  }
  if (config.nodeName === '') invalid(rules, 'node_name', 'must not be empty')
  if (config.nodeName.includes('/')) invalid(rules, 'node_name', `"${config.nodeName}" must not contain "/"`)
  if (config.nodeName.length > 128) invalid(rules, 'node_name', 'must not be longer than 128 characters')
  if (!/^[A-Za-z0-9-]+$/.test(config.nodeName)) {
    warnings.push(
      `Node name "${config.nodeName}" will not be discoverable via DNS due to invalid characters. Valid characters include all alpha-numerics and dashes.`,
    )
  }
  if (config.nodeId !== undefined && !/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(config.nodeId)) {
    invalid(rules, 'node_id', `"${config.nodeId}" is not a UUID`)
  }
  validateMeta(rules)
  if (config.dataDir === '' && !config.dev) {
    conflict(rules, '"data_dir"', 'the setting is empty; specify a state directory with data_dir or -data-dir')
  }
  for (const key of ['domain', 'alt_domain'] as const) {
    const domain = key === 'domain' ? config.domain : config.altDomain
    if (key === 'domain' && domain === '') invalid(rules, key, 'must not be empty')
    if (domain !== '' && !/^[a-z0-9_]([a-z0-9_-]*)(\.[a-z0-9_][a-z0-9_-]*)*$/.test(domain)) {
      invalid(rules, key, `"${domain}" is not a DNS domain`)
    }
  }
}

function validateMeta(rules: ValidationContext): void {
  const pairs = Object.entries(rules.config.nodeMeta)
  if (pairs.length > MAX_META_PAIRS)
    invalid(rules, 'node_meta', `there are ${pairs.length} pairs, but the limit is ${MAX_META_PAIRS}`)
  for (const [key, value] of pairs) {
    if (!/^[A-Za-z0-9_-]+$/.test(key))
      invalid(rules, 'node_meta', `key "${key}" may contain only letters, digits, - and _`)
    if (key.startsWith('consul-')) invalid(rules, 'node_meta', `key "${key}": the prefix consul- is reserved`)
    if (key.length > MAX_META_KEY_CHARACTERS || value.length > MAX_META_VALUE_CHARACTERS) {
      const limits = `${MAX_META_KEY_CHARACTERS} characters and values to ${MAX_META_VALUE_CHARACTERS}`
      invalid(rules, 'node_meta', `pair "${key}" is too long: keys are limited to ${limits}`)
    }
  }
}

function validateBootstrap(rules: ValidationContext): void {
  const { config, reader, warnings } = rules
  const expect = reader.number('bootstrap_expect')
  if (expect < 0) invalid(rules, 'bootstrap_expect', `${expect} is negative`)
  if (expect > 0 && reader.bool('bootstrap')) {
    conflict(rules, '"bootstrap" and "bootstrap_expect"', 'they are mutually exclusive')
    return
  }
  if (config.dev && expect > 0) conflict(rules, '"-dev" and "bootstrap_expect"', 'they are mutually exclusive')
  if (expect === 1) warnings.push('BootstrapExpect is set to 1; this is the same as Bootstrap mode.')
  if (config.bootstrap && !config.dev) warnings.push('bootstrap = true: do not enable unless necessary')
  if (expect === 2) {
    warnings.push('bootstrap_expect = 2: A cluster with 2 servers will provide no failure tolerance.')
  } else if (expect > 2) {
    if (expect % 2 === 0) {
      warnings.push(
        'bootstrap_expect is even number: A cluster with an even number of servers does not achieve optimum fault tolerance.',
      )
    }
    warnings.push(`bootstrap_expect > 0: expecting ${expect} servers`)
  }
}

function validateGossip(rules: ValidationContext): void {
  const { config } = rules
  if (config.encrypt !== undefined) {
    // The gossip encryption key is a secret and must not appear in any message.
    const isBase64 = /^[A-Za-z0-9+/]+={0,2}$/.test(config.encrypt) && config.encrypt.length % 4 === 0
    const length = Buffer.from(config.encrypt, 'base64').length
    if (!isBase64) invalid(rules, 'encrypt', 'the gossip key is not valid base64; generate one with `hanse keygen`')
    else if (!VALID_GOSSIP_KEY_LENGTHS.includes(length)) {
      invalid(
        rules,
        'encrypt',
        `the gossip key has ${length} bytes, expected 16, 24 or 32; generate one with \`hanse keygen\``,
      )
    }
    if (rules.reader.place('encrypt') === 'flag -encrypt') {
      rules.warnings.push(
        'The gossip key was passed as a command-line argument, which every user on this host can read: set "encrypt" in a file instead',
      )
    }
  }
  for (const [key, pool] of [
    ['gossip_lan', config.gossipLan],
    ['gossip_wan', config.gossipWan],
  ] as const) {
    for (const [name, value] of Object.entries(pool)) {
      if (value <= 0) invalid(rules, `${key}.${snake(name)}`, 'must be greater than 0')
    }
  }
}

function snake(name: string): string {
  return name.replace(/Ms$/, '').replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

function validateFederation(rules: ValidationContext): void {
  const { config, warnings } = rules
  const isPrimary = config.datacenter === config.primaryDatacenter
  const throughGateways = config.connect.enableMeshGatewayWanFederation
  const flag = '"connect.enable_mesh_gateway_wan_federation"'
  if (isPrimary && config.primaryGateways.length > 0) {
    conflict(
      rules,
      '"primary_gateways"',
      `datacenter "${config.datacenter}" is the primary, and this setting is valid only in a secondary datacenter`,
    )
  }
  const { invitationFile, serverCa, outboundOnly } = config.federation
  if (outboundOnly && !throughGateways) conflict(rules, '"federation.outbound_only"', `it requires ${flag}`)
  if ((serverCa.certFile === '') !== (serverCa.keyFile === '')) {
    conflict(rules, '"federation.server_ca"', 'it requires both "cert_file" and "key_file"')
  }
  if (!throughGateways) {
    const isFit = config.server && config.ports.serfWan !== -1 && authenticatesDatacenters(config.tls.internalRpc)
    if ((invitationFile !== '' || serverCa.certFile !== '') && !isFit) {
      const settings = '"verify_incoming", "verify_outgoing" and "verify_server_hostname" in "tls.internal_rpc"'
      conflict(rules, '"federation"', `it requires ${flag}, or else a server with a WAN pool and with ${settings}`)
    }
    if (config.primaryGateways.length + config.cloudJoin.gateways.length > 0)
      warnings.push(`"primary_gateways" has no effect without ${flag.replaceAll('"', '')}`)
    return
  }
  if (!config.connect.enabled) conflict(rules, flag, 'it requires "connect.enabled" to be true')
  if (rules.reader.strings('retry_join_wan').length > 0) {
    conflict(
      rules,
      `"retry_join_wan" and ${flag}`,
      'they are mutually exclusive; in a secondary datacenter, use "primary_gateways"',
    )
  }
  if (config.nodeName.includes('.')) {
    invalid(
      rules,
      'node_name',
      `"${config.nodeName}" must not contain "." when ${flag.replaceAll('"', '')} is set, because mesh gateways route by node name`,
    )
  }
  if (config.ports.serfWan === -1)
    conflict(rules, `"ports.serf_wan" and ${flag}`, 'the WAN pool is disabled, but WAN federation requires it')
  if (!isPrimary && config.primaryGateways.length + config.cloudJoin.gateways.length === 0 && invitationFile === '') {
    warnings.push(
      `"primary_gateways" is empty: datacenter "${config.datacenter}" cannot find its primary "${config.primaryDatacenter}"`,
    )
  }
  const tls = config.tls.internalRpc
  if (tls.caFile === '' && tls.caPath === '')
    conflict(rules, flag, 'it requires TLS between servers, but "tls.internal_rpc.ca_file" is empty')
  if (tls.certFile === '')
    conflict(rules, flag, 'it requires TLS between servers, but "tls.internal_rpc.cert_file" is empty')
  if (tls.keyFile === '')
    conflict(rules, flag, 'it requires TLS between servers, but "tls.internal_rpc.key_file" is empty')
  if (!tls.verifyOutgoing)
    conflict(rules, flag, 'it requires TLS between servers, but "tls.internal_rpc.verify_outgoing" is false')
}

function validateEncryption(rules: ValidationContext): void {
  const { config, reader, implied, warnings } = rules
  const certificates = findMissingCertificates(config, implied)
  const missing = [certificates, findMissingGossipKey(reader, implied)].filter(Boolean)
  if (missing.length > 0) conflict(rules, `"defaults" = "${reader.text('defaults')}"`, missing.join('; '))
  // A template that failed to insert the key looks like an opt-out.
  if (implied.gossipEncryption && reader.string('encrypt') === '')
    warnings.push(`"encrypt" at ${reader.place('encrypt')} is empty: without a stored keyring, gossip is not encrypted`)
  // The checks of the individual TLS settings would report the same missing files again.
  if (certificates !== undefined) return
  validateTlsConfig(config, reader, {
    invalid: (key, problem) => invalid(rules, key, problem),
    conflict: (keys, problem) => conflict(rules, keys, problem),
    warn: (line) => warnings.push(line),
  })
}

function validateAutoEncrypt(rules: ValidationContext): void {
  const { config, warnings } = rules
  if (!config.autoEncrypt.allowTls) return
  const { certFile, keyFile, caFile, caPath, verifyIncoming } = config.tls.internalRpc
  for (const [key, value] of Object.entries({ cert_file: certFile, key_file: keyFile, ca_file: caFile || caPath })) {
    if (value !== '') continue
    conflict(
      rules,
      '"auto_encrypt.allow_tls"',
      `client agents must connect to the servers over TLS, but "tls.internal_rpc.${key}" is empty`,
    )
  }
  if (verifyIncoming) return
  warnings.push(
    '"auto_encrypt.allow_tls" is enabled but "tls.internal_rpc.verify_incoming" is not, so agents without a certificate are also accepted; enable verify_incoming once all agents have certificates',
  )
}

/**
 * Rejects `default_policy = "deny"` without `acl.enabled`: the operator would wrongly assume that access is restricted.
 */
function validateAccess(rules: ValidationContext): void {
  const { config, reader } = rules
  if (config.acl.enabled || config.acl.defaultPolicy !== 'deny' || reader.has('acl.enabled')) return
  const key = reader.has('acl.default_policy') ? 'acl.default_policy' : 'acl_default_policy'
  conflict(
    rules,
    `"${key}" = "deny"`,
    'ACLs are not enabled. Set "acl.enabled" to true to enforce this policy, or explicitly to false to run without ACLs',
  )
}

function validateAddressLists(rules: ValidationContext): void {
  const { config } = rules
  const joins = { start_join: config.startJoin, retry_join: config.retryJoin }
  for (const [key, list] of Object.entries({ ...joins, primary_gateways: config.primaryGateways })) {
    for (const entry of list) {
      if (!isCloudEntry(entry) && !parseHostPort(entry, key === 'primary_gateways' ? undefined : 0)) {
        invalid(rules, key, `"${entry}" is not host:port`)
      }
    }
  }
  const { statsdAddress, dogstatsdAddress } = config.telemetry
  for (const [key, address] of Object.entries({ statsd_address: statsdAddress, dogstatsd_addr: dogstatsdAddress })) {
    if (address !== '' && !parseHostPort(address)) invalid(rules, `telemetry.${key}`, `"${address}" is not host:port`)
  }
  const { prefix, filters, allowsByDefault } = config.telemetry.naming
  const blocksMetrics = !allowsByDefault || filters.some((filter) => filter.startsWith('-'))
  if (blocksMetrics || prefix !== 'consul')
    rules.warnings.push(
      '"telemetry.metrics_prefix", "prefix_filter" or "filter_default" renames or blocks metrics, so the supplied alerts and dashboards that use them stop working; see docs/reference/monitoring.md#alerts',
    )
  for (const recursor of config.recursors) {
    if (!isIP(parseHostPort(recursor, DNS_PORT)?.host ?? ''))
      invalid(rules, 'recursors', `"${recursor}" is not an IP address with an optional port`)
  }
  for (const ip of readPodIps(rules.reader)) if (!isIP(ip)) invalid(rules, 'pod_ips', `"${ip}" is not an IP address`)
  const networks = {
    'http_config.allow_write_http_from': config.httpConfig.allowWriteHttpFrom,
    serf_lan_allowed_cidrs: config.serfLanAllowedCidrs,
    serf_wan_allowed_cidrs: config.serfWanAllowedCidrs,
  }
  for (const [key, list] of Object.entries(networks)) {
    for (const network of list) {
      if (!isCidr(network)) invalid(rules, key, `"${network}" is not a network such as 10.0.0.0/8`)
    }
  }
}

function validateConfigEntries({ config, warnings }: ValidationContext): void {
  if (config.configEntries.length === 0 || config.datacenter === config.primaryDatacenter) return
  warnings.push(
    `"config_entries" has no effect in a secondary datacenter, which replicates its config entries from "${config.primaryDatacenter}"`,
  )
}

function validateWatches(rules: ValidationContext): void {
  const { ports, watches } = rules.config
  if (watches.length === 0 || ports.http >= 0 || ports.https >= 0) return
  conflict(
    rules,
    '"watches"',
    'watches query this agent over HTTP, but both "ports.http" and "ports.https" are disabled',
  )
}

const ALLOWED_VALUES: Readonly<Record<string, readonly string[]>> = {
  'acl.default_policy': ['allow', 'deny'],
  'acl.down_policy': ['allow', 'deny', 'extend-cache', 'async-cache'],
  acl_default_policy: ['allow', 'deny'],
  acl_down_policy: ['allow', 'deny', 'extend-cache', 'async-cache'],
  default_intention_policy: ['allow', 'deny'],
  'dns_config.recursor_strategy': ['sequential', 'random'],
  tls_min_version: TLS_MIN_VERSION_VALUES,
  'tls.defaults.tls_min_version': TLS_MIN_VERSION_VALUES,
  'tls.internal_rpc.tls_min_version': TLS_MIN_VERSION_VALUES,
  'tls.https.tls_min_version': TLS_MIN_VERSION_VALUES,
  'tls.grpc.tls_min_version': TLS_MIN_VERSION_VALUES,
}

const MINIMUMS: Readonly<Record<string, number>> = {
  'limits.http_max_conns_per_client': 0,
  'limits.xds_max_streams': 0,
  'limits.rpc_max_conns_per_client': 0,
  'limits.kv_max_value_size': 1,
  'limits.txn_max_req_len': 1,
  'dns_config.udp_answer_limit': 1,
  'dns_config.a_record_limit': 0,
  'dns_config.soa.refresh': 0,
  'dns_config.soa.retry': 0,
  'dns_config.soa.expire': 0,
  'dns_config.soa.min_ttl': 0,
  'http_config.max_header_bytes': 0,
  check_output_max_size: 1,
  retry_max: 0,
}

/** The fields of an SOA record have 32 bits. */
const MAX_SOA_SECONDS = 2 ** 32 - 1

/** Minimum value of the `INTERVALS` settings. Anything shorter would busy-loop. */
const MIN_INTERVAL_MS = 10
const INTERVALS = ['retry_interval'] as const

/**
 * Timeout settings for which zero means "use the default". Taken literally, a zero timeout would expire immediately.
 */
const TIMEOUTS = [
  'limits.https_handshake_timeout',
  'limits.rpc_handshake_timeout',
  'reconnect_timeout',
  'reconnect_timeout_wan',
] as const

/** Upper limit of `performance.reader_threads`. The main thread cannot supply data to more worker threads than this. */
const MAX_WORKER_THREADS = 64

function validateValues(rules: ValidationContext): void {
  const { config, reader, warnings } = rules
  const level = reader.string('log_level')
  if (level !== undefined && !parseLogLevel(level)) {
    invalid(rules, 'log_level', `"${level}" is not one of trace, debug, info, warn, error`)
  }
  for (const [key, choices] of Object.entries(ALLOWED_VALUES)) {
    const value = reader.string(key)
    if (value !== undefined && !choices.includes(value)) {
      invalid(rules, key, `"${value}" is not one of ${choices.filter((choice) => choice !== '').join(', ')}`)
    }
    if (choices === TLS_MIN_VERSION_VALUES && value !== undefined && UNSUPPORTED_TLS_VERSIONS.includes(value)) {
      warnings.push(
        `"${key}" = "${value}" at ${reader.place(key)} is treated as TLS 1.2: older versions are not supported`,
      )
    }
  }
  for (const [key, least] of Object.entries(MINIMUMS)) {
    const value = reader.number(key, least)
    if (value < least) invalid(rules, key, `${value} is less than the minimum of ${least}`)
    if (key.startsWith('dns_config.soa.') && value > MAX_SOA_SECONDS)
      invalid(rules, key, `${value} is more than the maximum of ${MAX_SOA_SECONDS}`)
  }
  for (const key of INTERVALS) {
    if (reader.durationMs(key, MIN_INTERVAL_MS) < MIN_INTERVAL_MS)
      invalid(rules, key, `must be at least ${MIN_INTERVAL_MS}ms`)
  }
  for (const key of TIMEOUTS) {
    if (reader.durationMs(key) > 0) continue
    warnings.push(`"${key}" at ${reader.place(key)} is not greater than 0: using the default`)
  }
  if (config.limits.kvMaxValueBytes > MAX_CONFIGURABLE_KV_VALUE_BYTES) {
    const place = reader.place('limits.kv_max_value_size')
    const most = MAX_CONFIGURABLE_KV_VALUE_BYTES
    warnings.push(
      `"limits.kv_max_value_size" at ${place} is capped at ${most} bytes, the largest value that the store supports`,
    )
  }
  if (config.limits.rpcClientTimeoutMs <= 0) invalid(rules, 'limits.rpc_client_timeout', 'must be greater than 0')
  const threads = config.performance.readerThreads ?? 0
  if (threads < 0 || threads > MAX_WORKER_THREADS) {
    invalid(rules, 'performance.reader_threads', `${threads} is not between 0 and ${MAX_WORKER_THREADS}`)
  }
  if (config.maxQueryTimeMs <= 0) invalid(rules, 'max_query_time', 'must be greater than 0')
  if (config.defaultQueryTimeMs <= 0 || config.defaultQueryTimeMs > config.maxQueryTimeMs) {
    invalid(rules, 'default_query_time', 'must be greater than 0 and at most max_query_time')
  }
  if (config.sessionTtlMinMs <= 0 || config.sessionTtlMinMs > MAX_SESSION_TTL_MS) {
    invalid(rules, 'session_ttl_min', 'must be greater than 0 and at most 24h, the maximum session TTL')
  }
}

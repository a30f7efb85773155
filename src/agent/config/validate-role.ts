/**
 * Validates the keys that apply only to servers or only to client agents.
 *
 * A key that would give the agent a server's job is an error, because the operator has probably forgotten `server`.
 * Other keys of the opposite role cause a warning, because one file often configures both roles.
 *
 * Source: the public configuration reference.
 */
import { isIP } from 'node:net'
import { type ConfigProblems, configError } from './errors.ts'
import type { ConfigTreeReader } from './read.ts'
import type { RuntimeConfig } from './runtime.ts'

const REQUIRES_SERVER = [
  'bootstrap',
  'bootstrap_expect',
  'store',
  'backup',
  'audit_log',
  'federation',
  'auto_encrypt.allow_tls',
  'auto_config.authorization.enabled',
  'connect.enable_mesh_gateway_wan_federation',
  'primary_gateways',
]
const UNUSED_ON_CLIENTS = [
  'autopilot',
  'config_entries',
  'connect.ca_provider',
  'connect.ca_config',
  'connect.ca_cert_file',
  'connect.ca_key_file',
  'retry_join_wan',
  'start_join_wan',
  'session_ttl_min',
  'traffic',
  'acl.tokens.initial_management',
  'acl.tokens.master',
  'acl.tokens.local_management',
  'acl.tokens.replication',
  'acl_master_token',
  'acl_replication_token',
  'performance.raft_multiplier',
  'performance.reader_threads',
]
const UNUSED_ON_SERVERS = [
  'acl.tokens.agent',
  'acl.tokens.config_file_service_registration',
  'acl_agent_token',
  'advertise_reconnect_timeout',
  'auto_encrypt.dns_san',
  'auto_encrypt.ip_san',
  'performance.rpc_hold_timeout',
  'skip_leave_on_interrupt',
]

interface RoleContext {
  readonly config: RuntimeConfig
  readonly reader: ConfigTreeReader
  readonly problems: ConfigProblems
  readonly warnings: string[]
}

/** Adds errors to `problems` and warnings to `warnings`. */
export function validateRole(rules: RoleContext): void {
  const { config, reader, warnings } = rules
  const [unused, role] = config.server ? [UNUSED_ON_SERVERS, 'client agents'] : [UNUSED_ON_CLIENTS, 'servers']
  for (const key of unused) {
    if (isInUse(reader, key))
      warnings.push(`Key "${key}" at ${reader.place(key)} has no effect: it applies only to ${role}`)
  }
  if (!config.server) validateClient(rules)
  else if (config.autoEncrypt.tls)
    invalid(rules, 'auto_encrypt.tls', 'only a client agent can request a certificate; a server needs "cert_file"')
}

function validateClient(rules: RoleContext): void {
  const { config, reader, problems, warnings } = rules
  for (const key of REQUIRES_SERVER) {
    if (isInUse(reader, key)) problems.add(configError('CONFIG_SERVER_ONLY', { key, place: reader.place(key) }))
  }
  if (reader.bool('auto_config.enabled')) {
    const problem =
      'Hanse does not support auto_config, and without it this agent would lack its ACL, gossip and TLS settings. Set "acl", "encrypt", "retry_join" and "auto_encrypt.tls" instead (see docs/reference/client-agents.md)'
    invalid(rules, 'auto_config.enabled', problem)
  }
  // Ignoring either key would put the node, and its services, among those that it was meant to be isolated from.
  for (const key of ['partition', 'segment']) {
    if (!['', 'default'].includes(reader.text(key))) invalid(rules, key, `Hanse has only the default ${key}`)
  }
  if (config.ports.serfLan < 0) invalid(rules, 'ports.serf_lan', 'a client agent finds its servers through LAN gossip')
  const { tls, ipSans } = config.autoEncrypt
  for (const address of ipSans) {
    if (!isIP(address)) invalid(rules, 'auto_encrypt.ip_san', `"${address}" is not an IP address`)
  }
  const { caFile, caPath, certFile, keyFile } = config.tls.internalRpc
  if (tls && caFile === '' && caPath === '') {
    const problem =
      'the agent sends its token to a server that it must first verify, so set "tls.internal_rpc.ca_file" to the CA of the servers'
    problems.add(configError('CONFIG_CONFLICT', { keys: '"auto_encrypt.tls"', problem }))
  }
  if ((certFile === '') !== (keyFile === '')) {
    const keys = '"tls.internal_rpc.cert_file" and "tls.internal_rpc.key_file"'
    // Generators leave one of the two behind when `auto_encrypt` is switched on.
    if (tls) warnings.push(`Only one of ${keys} is set, so it is ignored: "auto_encrypt.tls" provides the certificate`)
    else problems.add(configError('CONFIG_CONFLICT', { keys, problem: 'set both or neither' }))
  }
}

function invalid({ reader, problems }: RoleContext, key: string, problem: string): void {
  problems.add(configError('CONFIG_INVALID_VALUE', { key, place: reader.place(key), problem }))
}

/** Whether a key has a value other than an empty one. Templates often write `false`, 0 or `[]` for the other role. */
function isInUse(reader: ConfigTreeReader, key: string): boolean {
  const hasContent = (value: unknown): boolean =>
    typeof value === 'object' && value !== null ? Object.values(value).some(hasContent) : Boolean(value)
  return hasContent(reader.get(key))
}

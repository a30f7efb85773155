/**
 * Generates docs/reference/configuration.md from the key table. A test fails if the file is out of date.
 *
 * To regenerate it, run `node src/agent/config/reference.ts > docs/reference/configuration.md` with the pinned Node version.
 */
import { HOUR_MS } from '#base'
import { CONFIG_KEYS, CONFIG_KEYS_BY_TOPIC } from './keys.ts'
import { CHECK_CONFIG_KEYS, SERVICE_CHECK_CONFIG_KEYS, SERVICE_CONFIG_KEYS } from './keys-definitions.ts'
import type { ConfigKeySpec, ConfigKeyTable } from './spec.ts'

const INTRODUCTION = `# Configuration

An agent reads its configuration from JSON or HCL files (\`-config-file\`, \`-config-dir\`) and from flags. The keys have the same
names as in Consul. \`hanse validate FILE\` checks a file without starting anything.

- **Precedence**, from lowest to highest: defaults, \`-dev\`, files and directories in the given order, \`-hcl\`, \`-value-file\`,
  other flags. Within a directory, the \`.json\` and \`.hcl\` files load in name order. A later value replaces an earlier one,
  except that lists are concatenated and objects are merged.
- **A key with two values in one file**, also in two spellings such as \`acl\` and \`ACL\`, causes a warning, and the
  second value wins. Duplicate sections in JSON are merged, with a warning.
- **Unknown keys** are errors, reported with the file, the line and the closest known key. Consul keys that Hanse ignores cause
  warnings; the last section lists them. All problems are reported at once.
- **Durations** are strings with a unit: \`"500ms"\`, \`"30s"\`, \`"1h30m"\`. Sizes are in bytes.
- **Addresses** can be go-sockaddr templates, which are evaluated on the host: \`{{ GetInterfaceIP "eth0" }}\`, or
  \`{{ GetAllInterfaces | include "network" "10.0.0.0/8" | attr "address" }}\`.
- **Secrets** can be read from separate files: \`hanse agent -value-file encrypt=/run/secrets/gossip-key\`. An empty
  file is an error for \`encrypt\` and \`acl.tokens.initial_management\`, and a warning for other keys.
- **CAs**: \`ca_file\` and \`ca_path\` are inherited from \`tls.defaults\` as a pair. If a section sets both, \`ca_file\` wins.
  A configured CA file or directory must contain a certificate. \`verify_incoming\`, \`verify_outgoing\` and
  \`verify_server_hostname\` require a CA.
- **Timeouts**: a zero or negative \`reconnect_timeout\`, \`reconnect_timeout_wan\`, \`limits.rpc_handshake_timeout\` or
  \`limits.https_handshake_timeout\` selects the default and causes a warning.
- **Ports**: -1 disables a listener, and 0 selects any free port. The server does not start if a port is in use.
- **Reload**: \`hanse reload\` and SIGHUP apply the keys marked "yes" in the reload column. All other keys require a restart.
  A reload that disables a \`verify_*\` setting logs a warning.
- **Automatic reload** (\`auto_reload_config\`) polls the files every 2 s, and reloads once they have been stable for 0.5 s.
  If a file becomes empty, the agent logs a warning and postpones the reload; \`hanse reload\` and SIGHUP load the empty file anyway. To avoid reloading a half-written file, write to a temporary file and then rename it.
- **Legacy keys** are still accepted, and their descriptions give the current names. Values marked "(secret)" are redacted
  wherever the configuration is shown.
`

const EXAMPLES = `## Example: primary and secondary

Both datacenters need certificates from the same CA (\`hanse tls ca create\`, \`hanse tls cert create -server -dc dc1\`) and the same
gossip key (\`hanse keygen\`). [Set up a datacenter](../guides/machines.md) has step-by-step instructions.

\`\`\`hcl
# primary.hcl: hanse agent -config-file primary.hcl
server           = true
bootstrap_expect = 1
datacenter       = "dc1"
node_name        = "server-1"
data_dir         = "/var/lib/hanse"
encrypt          = "<output of hanse keygen>"

connect {
  enabled                            = true
  enable_mesh_gateway_wan_federation = true
}

tls {
  internal_rpc {
    ca_file                = "/etc/hanse/consul-agent-ca.pem"
    cert_file              = "/etc/hanse/dc1-server-consul-0.pem"
    key_file               = "/etc/hanse/dc1-server-consul-0-key.pem"
    verify_incoming        = true
    verify_outgoing        = true
    verify_server_hostname = true
  }
}
\`\`\`

\`\`\`hcl
# secondary.hcl: the same, except for the names and the primary's mesh gateways
server             = true
bootstrap_expect   = 1
datacenter         = "dc2"
primary_datacenter = "dc1"
primary_gateways   = ["203.0.113.10:8443"]
node_name          = "server-2"
data_dir           = "/var/lib/hanse"
encrypt            = "<output of hanse keygen>"

connect {
  enabled                            = true
  enable_mesh_gateway_wan_federation = true
}

tls {
  internal_rpc {
    ca_file                = "/etc/hanse/consul-agent-ca.pem"
    cert_file              = "/etc/hanse/dc2-server-consul-0.pem"
    key_file               = "/etc/hanse/dc2-server-consul-0-key.pem"
    verify_incoming        = true
    verify_outgoing        = true
    verify_server_hostname = true
  }
}
\`\`\`
`

const DEFINITIONS = new Set(['service', 'services', 'check', 'checks'])

/** Renders docs/reference/configuration.md. */
export function renderConfigurationReference(): string {
  const parts = [
    INTRODUCTION,
    EXAMPLES,
    ...Object.entries(CONFIG_KEYS_BY_TOPIC).map(([theme, keys]) => `## ${theme}\n\n${table(rowsOf(keys, ''))}\n`),
    '## Services and checks\n\nDefine services with `service { … }` or `services = [ … ]`, and checks with `check { … }` or `checks = [ … ]`. Their keys can also be written in CamelCase.\n',
    `### Keys of a service\n\n${table(rowsOf(SERVICE_CONFIG_KEYS, ''))}\n`,
    `### Keys of a check\n\n${table(rowsOf(CHECK_CONFIG_KEYS, ''))}\n`,
    `## Consul keys that have no effect\n\n${knownKeys(CONFIG_KEYS, '')
      .map((key) => `\`${key}\``)
      .join(', ')}\n`,
  ]
  return parts.join('\n')
}

interface Row {
  readonly key: string
  readonly spec: ConfigKeySpec
}

/** Returns the rows for keys that have an effect. A section precedes its nested keys. */
function rowsOf(keys: ConfigKeyTable, prefix: string): Row[] {
  return Object.entries(keys).flatMap(([key, spec]) => {
    if (spec.status === 'known') return []
    const path = `${prefix}${key}`
    const isCheck = spec.keys === CHECK_CONFIG_KEYS || spec.keys === SERVICE_CHECK_CONFIG_KEYS
    const mark = spec.kind === 'objects' ? '[]' : spec.kind === 'objects by name' ? '.<name>' : ''
    const repeated = isCheck || key === 'sidecar_service'
    return [{ key: path, spec }, ...(spec.keys && !repeated ? rowsOf(spec.keys, `${path}${mark}.`) : [])]
  })
}

function table(rows: readonly Row[]): string {
  const lines = rows.map(({ key, spec }) => {
    const value = spec.default === undefined ? code(spec.unset ?? '') : literal(spec)
    const about = `${spec.about ?? ''}${spec.secret ? ' (secret)' : ''}`
    return `| \`${key}\` | ${spec.kind} | ${value} | ${spec.reload ? 'yes' : ''} | ${about.replaceAll('|', '\\|')} |`
  })
  return ['| key | kind | default | reload | meaning |', '| --- | --- | --- | --- | --- |', ...lines].join('\n')
}

/** Formats a default as it would be written in a file. */
function literal({ kind, default: value }: ConfigKeySpec): string {
  return `\`${JSON.stringify(kind === 'duration' ? durationText(Number(value)) : value)}\``
}

/** Formats a duration in the largest unit that gives an integer. */
function durationText(ms: number): string {
  for (const [unit, unitMs] of [
    ['h', HOUR_MS],
    ['m', 60_000],
    ['s', 1_000],
  ] as const) {
    if (ms >= unitMs && ms % unitMs === 0) return `${ms / unitMs}${unit}`
  }
  return ms === 0 ? '0s' : `${ms}ms`
}

/** Formats key names and quoted values as code, and leaves prose unchanged. */
function code(text: string): string {
  return /^("[^"]*"|[a-z_]+_(addr|size)|datacenter|name|node_name)$/.test(text) ? `\`${text}\`` : text
}

function knownKeys(keys: ConfigKeyTable, prefix: string): string[] {
  return Object.entries(keys).flatMap(([key, spec]) => {
    if (spec.status === 'known') return [`${prefix}${key}`]
    return DEFINITIONS.has(key) && prefix === '' ? [] : knownKeys(spec.keys ?? {}, `${prefix}${key}.`)
  })
}

if (import.meta.main) process.stdout.write(renderConfigurationReference())

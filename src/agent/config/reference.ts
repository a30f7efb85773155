/**
 * docs/configuration.md, made from the key table. A test holds the file equal to this, so it cannot go stale.
 *
 * To write it anew: `node src/agent/config/reference.ts > docs/configuration.md` with the pinned Node.
 */
import { CONFIG_KEYS, CONFIG_THEMES } from './keys.ts'
import { CHECK_KEYS, SERVICE_CHECK_KEYS, SERVICE_KEYS } from './keys-definitions.ts'
import type { KeySpec, KeyTable } from './spec.ts'

const INTRODUCTION = `# Configuration

An agent reads its configuration from files in JSON or HCL (\`-config-file\`, \`-config-dir\`) and from flags. The keys are
Consul's. \`hanse validate FILE\` checks a file without starting anything.

- **Order**: defaults, \`-dev\`, files and directories as they are given (in a directory the \`.json\` and \`.hcl\` files by
  name), \`-hcl\`, flags. Where two set the same key, the later one wins; lists are joined and objects merged.
- **A key twice in one file** (in JSON, or in two spellings such as \`acl\` and \`ACL\`) gets a warning with both lines. Sections
  are merged as those of two files are; of lists, services, checks and single values the second counts.
- **Unknown keys** are errors, with file, line and the nearest known key. Keys that Consul has and Hanse does not use are
  warnings; the last section lists them. All problems are reported at once.
- **Durations** are text with a unit: \`"500ms"\`, \`"30s"\`, \`"1h30m"\`. Sizes are in bytes.
- **Addresses** may be templates that find them on the machine: \`{{ GetInterfaceIP "eth0" }}\`, or
  \`{{ GetAllInterfaces | include "network" "10.0.0.0/8" | attr "address" }}\`.
- **Secrets** can stay in files of their own: \`hanse agent -value-file encrypt=/run/secrets/gossip-key\`. An empty
  file is an error for \`encrypt\` and \`acl.tokens.initial_management\`, and a warning for other keys.
- **CAs**: \`ca_file\` and \`ca_path\` are inherited from \`tls.defaults\` as a pair; where one section has both, the file counts.
  A named CA must hold a certificate. \`verify_incoming\`, \`verify_outgoing\` and \`verify_server_hostname\` need a CA.
- **Timeouts** of zero or less stand for the default in \`reconnect_timeout\`, \`reconnect_timeout_wan\`,
  \`limits.rpc_handshake_timeout\` and \`limits.https_handshake_timeout\`, with a warning.
- **Ports**: -1 turns a port off, 0 takes any free one. The server does not start when a port is taken.
- **Reload**: keys with "yes" in this column are applied by \`hanse reload\` or SIGHUP; all others need a restart.
  A reload that turns a \`verify_*\` setting off logs a warning.
- **Automatic reload** (\`auto_reload_config\`) looks at the files every 2 s, and reloads when a change has rested for 0.5 s.
  While a file that had content is empty it waits, and the log says so; \`hanse reload\` and SIGHUP take the empty file. A
  writer that pauses in the middle of a file should write under another name and rename.
- **"Old"** names the key of today for one that is still accepted. Values marked "(secret)" are hidden wherever the
  configuration is shown.
`

const EXAMPLES = `## Example: primary and secondary

Both need certificates of the same CA (\`hanse tls ca create\`, \`hanse tls cert create -server -dc dc1\`) and the same
gossip key (\`hanse keygen\`). [Set up a datacenter](operating/install.md) does it step by step.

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
# secondary.hcl: the same but for its names, and with gateways of the primary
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

/** The text of docs/configuration.md. */
export function renderConfigurationReference(): string {
  const parts = [
    INTRODUCTION,
    EXAMPLES,
    ...Object.entries(CONFIG_THEMES).map(([theme, keys]) => `## ${theme}\n\n${table(rowsOf(keys, ''))}\n`),
    '## Services and checks\n\n`service { … }` or `services = [ … ]`, `check { … }` or `checks = [ … ]`; keys may also be written in CamelCase.\n',
    `### Keys of a service\n\n${table(rowsOf(SERVICE_KEYS, ''))}\n`,
    `### Keys of a check\n\n${table(rowsOf(CHECK_KEYS, ''))}\n`,
    `## Keys of Consul without effect\n\n${knownKeys(CONFIG_KEYS, '')
      .map((key) => `\`${key}\``)
      .join(', ')}\n`,
  ]
  return parts.join('\n')
}

interface Row {
  readonly key: string
  readonly spec: KeySpec
}

/** Keys that do something, objects before their own keys. */
function rowsOf(keys: KeyTable, prefix: string): Row[] {
  return Object.entries(keys).flatMap(([key, spec]) => {
    if (spec.status === 'known') return []
    const path = `${prefix}${key}`
    const isCheck = spec.keys === CHECK_KEYS || spec.keys === SERVICE_CHECK_KEYS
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

/** A default as one would write it. */
function literal({ kind, default: value }: KeySpec): string {
  return `\`${JSON.stringify(kind === 'duration' ? durationText(Number(value)) : value)}\``
}

/** In the largest unit that gives a whole number. */
function durationText(ms: number): string {
  for (const [unit, unitMs] of [
    ['h', 3_600_000],
    ['m', 60_000],
    ['s', 1_000],
  ] as const) {
    if (ms >= unitMs && ms % unitMs === 0) return `${ms / unitMs}${unit}`
  }
  return ms === 0 ? '0s' : `${ms}ms`
}

/** The names of other keys as code, words as text. */
function code(text: string): string {
  return /^("[^"]*"|[a-z_]+_(addr|size)|datacenter|name|node_name)$/.test(text) ? `\`${text}\`` : text
}

function knownKeys(keys: KeyTable, prefix: string): string[] {
  return Object.entries(keys).flatMap(([key, spec]) => {
    if (spec.status === 'known') return [`${prefix}${key}`]
    return DEFINITIONS.has(key) && prefix === '' ? [] : knownKeys(spec.keys ?? {}, `${prefix}${key}.`)
  })
}

if (import.meta.main) process.stdout.write(renderConfigurationReference())

/**
 * `hanse init`: writes the configuration and keys of a first server.
 */
import { readdirSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { errorCodeOf, errorMessageOf, rejectShorthandOff, shellQuote, systemRandom, uuid } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { buildFederationConfig } from '#federation'
import type { Command, Flags } from './command.ts'
import { cliError } from './errors.ts'
import { MANAGEMENT_TOKEN_FILE } from './federation/invited-files.ts'
import { type FileToWrite, writeFileSet } from './file-set.ts'
import { generateGossipKey } from './keygen.ts'
import { buildCertificateFields, CERTIFICATE_FLAGS, DEFAULT_CERTIFICATE_DOMAIN } from './tls/cert-create.ts'

const DEFAULT_DATACENTER = 'dc1'
/** The directories that systemd/hanse.service uses. */
const UNIT_CONFIG_DIR = '/etc/hanse'
const UNIT_DATA_DIR = '/var/lib/hanse'
const SECRET_MODE = 0o600
const PUBLIC_MODE = 0o644

/** The validated settings of the new server. */
interface FirstServer {
  readonly directory: string
  readonly datacenter: string
  readonly dataDir: string
  readonly bind: string | undefined
  /** The address that the server will advertise. */
  readonly address: string
}

export const command: Command = {
  name: 'init',
  help: `Writes the configuration and keys of a new primary datacenter's first server: mTLS between servers, gossip encryption, ACLs
that deny by default, and the mesh with federation through mesh gateways. It starts nothing, and prints the next commands.

Secrets go only into files that their owner alone can read. Nothing is overwritten: the command fails if the directory already has
settings or keys, or if an agent has used the data directory. For further datacenters, use \`hanse federation join\`.`,
  flags: {
    'config-dir': {
      kind: 'string',
      value: 'directory',
      help: `Directory to write to (required). The systemd unit reads ${UNIT_CONFIG_DIR}`,
    },
    dc: { kind: 'string', value: 'name', help: `Datacenter (default: ${DEFAULT_DATACENTER})` },
    bind: {
      kind: 'string',
      value: 'address',
      help: "The server's address in its datacenter (default: listen on all, and advertise the first private IPv4 address)",
    },
    'data-dir': { kind: 'string', value: 'directory', help: `The server's data directory (default: ${UNIT_DATA_DIR})` },
    defaults: {
      kind: 'string',
      value: 'value',
      help: 'Has no effect: the command always writes the switches for TLS, ACLs and gossip encryption',
    },
    days: { ...CERTIFICATE_FLAGS.days, help: `Server certificate: ${CERTIFICATE_FLAGS.days.help.toLowerCase()}` },
    'additional-dnsname': CERTIFICATE_FLAGS['additional-dnsname'],
    'additional-ipaddress': CERTIFICATE_FLAGS['additional-ipaddress'],
  },
  async run({ flags, print }) {
    const server = await readFirstServer(flags)
    const files = generateFiles(server, flags)
    rejectUsedDirectory(server.directory, files)
    const { isNewDataDirectory } = await import('#agent')
    // A server would keep that directory's gossip key and ACLs, which the new files do not match.
    if (!isNewDataDirectory(server.dataDir)) {
      const message = `Cannot configure a new server: an agent has used the data directory "${server.dataDir}", or you cannot read it. Pass another -data-dir`
      throw cliError('ARGUMENTS', { message })
    }
    writeFileSet(files, { replace: false })
    for (const { path } of files) print(`==> Saved ${path}`)
    print(describeNextSteps(server))
    return 0
  },
}

/** Validates the flags with the agent's loader, so that no file is written for a server that could not start. */
async function readFirstServer(flags: Flags): Promise<FirstServer> {
  const directory = flags.string('config-dir')
  if (!directory) throw cliError('ARGUMENTS', { message: `-config-dir is required, such as ${UNIT_CONFIG_DIR}` })
  for (const flag of ['dc', 'bind', 'data-dir', 'defaults'])
    if (flags.string(flag) === '') throw cliError('FLAG_VALUE', { flag, value: '', wanted: 'a value' })
  rejectShorthandOff(flags.string('defaults'), 'edit the switches in the files that this command writes')
  const dataDir = resolve(flags.string('data-dir') ?? UNIT_DATA_DIR)
  const bind = flags.string('bind')
  const args = ['-server', `-datacenter=${flags.string('dc') ?? DEFAULT_DATACENTER}`, `-data-dir=${dataDir}`]
  const { loadConfig } = await import('#agent')
  const { datacenter, advertiseAddress } = loadConfig({ args: bind ? [...args, `-bind=${bind}`] : args }).config
  return { directory: resolve(directory), datacenter, dataDir, bind, address: advertiseAddress }
}

/** Secret settings have files of their own, so that server.json can be shared and a secret replaced alone. */
function generateFiles(server: FirstServer, flags: Flags): readonly FileToWrite[] {
  const { datacenter, dataDir, bind, address } = server
  const domain = DEFAULT_CERTIFICATE_DOMAIN
  const at = (name: string) => join(server.directory, name)
  const name = `${datacenter}-server-${domain}-0`
  const tls = { ca: at(`${domain}-agent-ca.pem`), cert: at(`${name}.pem`), key: at(`${name}-key.pem`) }
  const ca = createCertificateAuthority({ domain })
  const fields = buildCertificateFields({ kind: 'server', datacenter, node: '*' }, flags, domain)
  // Managed etcd verifies the address, once the datacenter has further servers.
  const pair = createCertificate({ ca, ...fields, ipAddresses: [...new Set([address, ...(fields.ipAddresses ?? [])])] })
  const token = uuid(systemRandom)
  const acl = `acl {
  enabled = true
  default_policy = "deny"
  enable_token_persistence = true
  tokens { initial_management = "${token}" }
}
`
  const settings = {
    data_dir: dataDir,
    bind_addr: bind,
    ...buildFederationConfig({
      ...{ datacenter, primaryDatacenter: datacenter, primaryGateways: [], tls },
      ...{ acls: false, gossipKey: undefined, replicationToken: undefined },
    }),
    telemetry: { disable_hostname: true },
  }
  return [
    { path: tls.ca, text: ca.certPem, mode: PUBLIC_MODE },
    { path: at(`${domain}-agent-ca-key.pem`), text: ca.keyPem, mode: SECRET_MODE },
    { path: tls.cert, text: pair.certPem, mode: PUBLIC_MODE },
    { path: tls.key, text: pair.keyPem, mode: SECRET_MODE },
    { path: at(MANAGEMENT_TOKEN_FILE), text: `${token}\n`, mode: SECRET_MODE },
    { path: at('gossip-key.hcl'), text: `encrypt = "${generateGossipKey()}"\n`, mode: SECRET_MODE },
    { path: at('acl.hcl'), text: acl, mode: SECRET_MODE },
    // Last, so that no server starts from an incomplete set.
    { path: at('server.json'), text: `${JSON.stringify(settings, undefined, 2)}\n`, mode: PUBLIC_MODE },
  ]
}

/**
 * An agent merges all settings in the directory, so new files would also change a server that others configure.
 * @throws FILE_EXISTS, FILE_UNREADABLE
 */
function rejectUsedDirectory(directory: string, files: readonly FileToWrite[]): void {
  let names: readonly string[]
  try {
    names = readdirSync(directory)
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return
    throw cliError('FILE_UNREADABLE', { path: directory, reason: errorMessageOf(error) }, error)
  }
  const used = names.find((name) => /\.(json|hcl)$/.test(name) || files.some(({ path }) => basename(path) === name))
  if (used !== undefined) throw cliError('FILE_EXISTS', { path: join(directory, used) })
}

function describeNextSteps({ directory, datacenter, address }: FirstServer): string {
  const at = (name: string) => shellQuote(join(directory, name))
  const host = address.includes(':') ? `[${address}]` : address
  const withSystemd =
    directory === UNIT_CONFIG_DIR ? '   # or, with the systemd unit: systemctl enable --now hanse' : ''
  return `
Configured the first server of ${datacenter}, at ${address}.

Start it:
  hanse agent -config-dir ${shellQuote(directory)}${withSystemd}

In a second terminal, use the management token:
  export CONSUL_HTTP_TOKEN_FILE=${at(MANAGEMENT_TOKEN_FILE)}
  hanse members

For further datacenters, start a mesh gateway with the address at which they reach it:
  (umask 077 && hanse acl token create -service-identity mesh-gateway | sed -n 's/^SecretID: *//p' > ${at('mesh-gateway.token')})
  hanse connect proxy -gateway=mesh -register -expose-servers -token-file ${at('mesh-gateway.token')} -address ${shellQuote(`${host}:8443`)} -wan-address WAN-ADDRESS:8443

Then invite each:
  (umask 077 && hanse federation invite -dc NAME > NAME.invitation)`
}

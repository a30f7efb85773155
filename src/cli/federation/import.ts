/**
 * `hanse federation import`: uses the federation secret to generate the configuration directory for a server in a
 * secondary datacenter.
 *
 * The CA private key is used to sign the server's certificate. The key is not written to disk, because the server does
 * not need it.
 */
import { join, resolve } from 'node:path'
import type { LoadedConfig } from '#agent'
import { silentLogger, systemClock } from '#base'
import { createCertificate } from '#codec'
import {
  buildFederationConfig,
  type FederationSecret,
  federationError,
  findFederationSecretProblems,
  parseFederationSecret,
} from '#federation'
import type { Command, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { type FileToWrite, type FileWriteOutcome, writeFileSet } from '../file-set.ts'
import { ignoredGossipKeyWarning } from '../gossip-key.ts'
import { readArgumentText } from '../input.ts'
import { validateNameFlag } from '../tls/ca-create.ts'
import { buildCertificateFields, CERTIFICATE_FLAGS, DEFAULT_CERTIFICATE_DOMAIN } from '../tls/cert-create.ts'

const SECRET_MODE = 0o600
const PUBLIC_MODE = 0o644
/**
 * The name of the generated settings file. `-config-dir` loads files in name order, so files whose names sort later
 * override these settings.
 */
const SETTINGS_FILE = 'federation.json'
export const FILE_WRITE_OUTCOME_LABELS: Readonly<Record<FileWriteOutcome, string>> = {
  saved: 'Saved',
  kept: 'Kept',
  replaced: 'Replaced',
}

/**
 * Parses the federation secret and checks that `datacenter` can join with it.
 * @throws SECRET_KEY_INVALID, SECRET_OWN_DATACENTER, and the errors of `parseFederationSecret()`
 */
function usableSecret(text: string, source: string, datacenter: string): FederationSecret {
  const secret = parseFederationSecret(text, source)
  const [flaw] = findFederationSecretProblems(secret, systemClock.wallMs())
  if (flaw) throw federationError('SECRET_KEY_INVALID', { source, ...flaw })
  if (secret.serverConfig.primaryDatacenter.toLowerCase() === datacenter) {
    throw federationError('SECRET_OWN_DATACENTER', { source, datacenter })
  }
  return secret
}

function filesOf(secret: FederationSecret, datacenter: string, flags: Flags): readonly FileToWrite[] {
  const domain = flags.string('domain') ?? DEFAULT_CERTIFICATE_DOMAIN
  const directory = resolve(flags.string('config-dir') ?? datacenter)
  const name = `${datacenter}-server-${domain}-0`
  const tls = {
    ca: join(directory, `${domain}-agent-ca.pem`),
    cert: join(directory, `${name}.pem`),
    key: join(directory, `${name}-key.pem`),
  }
  const owner = { kind: 'server', datacenter, node: '*' } as const
  const ca = { certPem: secret.caCert, keyPem: secret.caKey }
  const pair = createCertificate({ ca, ...buildCertificateFields(owner, flags) })
  const settings = buildFederationConfig({
    ...{ datacenter, ...secret.serverConfig, tls },
    gossipKey: secret.gossipEncryptionKey,
    acls: secret.replicationToken !== undefined,
    replicationToken: secret.replicationToken,
  })
  const text = JSON.stringify(
    { ...settings, ...(domain === DEFAULT_CERTIFICATE_DOMAIN ? {} : { domain }) },
    undefined,
    2,
  )
  return [
    { path: tls.ca, text: secret.caCert, mode: PUBLIC_MODE },
    { path: tls.cert, text: pair.certPem, mode: PUBLIC_MODE },
    { path: tls.key, text: pair.keyPem, mode: SECRET_MODE },
    { path: join(directory, SETTINGS_FILE), text: `${text}\n`, mode: SECRET_MODE },
  ]
}

/**
 * Loads the server configuration from a directory. Returns undefined if loading fails, for example because the
 * configuration is not complete yet.
 */
async function configOf(directory: string): Promise<LoadedConfig['config'] | undefined> {
  const { loadConfig } = await import('#agent')
  try {
    return loadConfig({ paths: [directory] }).config
  } catch {
    return undefined
  }
}

/**
 * Returns a warning if the joining datacenter already has data. The warning cannot list the objects that would be lost,
 * because only the server process may open the store.
 */
async function existingDataWarning(dataDir: string | undefined): Promise<string | undefined> {
  const { hasServerData } = await import('#agent')
  if (!dataDir || !hasServerData(dataDir)) return undefined
  return `The data directory "${dataDir}" already contains data. The config entries (including intentions), policies and roles created in this datacenter are kept. Replication from the primary does not start until you approve it. Once the server is running, run \`hanse federation status\` for the next step`
}

/**
 * Returns a warning if a persisted replication token, set through the HTTP API, takes precedence over the imported
 * token.
 */
async function unusedTokenWarning(config: LoadedConfig['config'] | undefined): Promise<string | undefined> {
  if (!config?.dataDir || !config.acl.tokens['replication']) return undefined
  const { AgentTokens } = await import('#agent')
  const options = { dataDir: config.dataDir, persist: config.acl.enableTokenPersistence, configured: config.acl.tokens }
  if (new AgentTokens(options, silentLogger).isConfigured('replication')) return undefined
  return 'The server will not use the imported replication token, because a token set with `hanse acl set-agent-token replication` takes precedence, even after a restart. Set the new token with that command'
}

export const command: Command = {
  name: 'federation import',
  usage: 'FILE',
  help: `Reads the primary's federation secret from FILE (- reads standard input), in the format written by \`hanse federation secret\` or
\`kubectl get secret consul-federation --output yaml\`. Writes a configuration directory for a secondary's server, to be loaded with
\`hanse agent -config-dir\`. The directory contains ${SETTINGS_FILE}, the CA certificate, and a server certificate with its key. Files
that contain secrets are readable only by their owner. Without -force, existing files are reported and not overwritten.

The CA private key is not saved. Run this command on each server of the datacenter, and run it again with -force when the server
certificate expires. Delete the secret afterwards.`,
  args: [1, 1],
  flagsAnywhere: true,
  flags: {
    dc: { kind: 'string', value: 'name', help: 'Name of the datacenter that joins the federation (required)' },
    'config-dir': {
      kind: 'string',
      value: 'directory',
      help: 'Output directory (default: the datacenter name)',
    },
    force: { kind: 'bool', help: 'Overwrite existing files' },
    ...CERTIFICATE_FLAGS,
  },
  async run(context) {
    const { args, flags, print, warn } = context
    const [file = ''] = args
    const datacenter = flags.string('dc')?.toLowerCase()
    if (datacenter === undefined) throw cliError('FLAG_VALUE', { flag: 'dc', value: '', wanted: 'a datacenter' })
    validateNameFlag('dc', datacenter)
    validateNameFlag('domain', flags.string('domain') ?? DEFAULT_CERTIFICATE_DOMAIN)
    const text = await readArgumentText(file === '-' ? file : `@${file}`, context)
    const secret = usableSecret(text, file, datacenter)
    const directory = resolve(flags.string('config-dir') ?? datacenter)
    const files = filesOf(secret, datacenter, flags)
    const outcomes = writeFileSet(files, { replace: flags.bool('force') })
    for (const [index, { path }] of files.entries())
      print(`==> ${FILE_WRITE_OUTCOME_LABELS[outcomes[index] ?? 'saved']} ${path}`)
    const config = await configOf(directory)
    const dataDir = config?.dataDir
    // Warn about existing data only on the first import. On a later import, the datacenter may already be a secondary,
    // whose data is replicated from the primary.
    const isNew = outcomes.at(-1) === 'saved'
    const warnings = [
      await ignoredGossipKeyWarning(dataDir, secret.gossipEncryptionKey),
      await unusedTokenWarning(config),
      isNew ? await existingDataWarning(dataDir) : undefined,
    ]
    for (const warning of warnings) if (warning !== undefined) warn(warning)
    return 0
  },
}

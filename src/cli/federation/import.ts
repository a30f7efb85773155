/**
 * `hanse federation import`: writes what a server of a secondary needs of the federation secret into a directory of
 * configuration.
 *
 * The key of the certificate authority signs the server's certificate here and is not written: a server needs it no more.
 */
import { join, resolve } from 'node:path'
import type { LoadedConfig } from '#agent'
import { silentLogger, systemClock } from '#base'
import { createCertificate } from '#codec'
import {
  type FederationSecret,
  federationError,
  federationSettings,
  parseFederationSecret,
  secretFlaws,
} from '#federation'
import type { Command, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { type FileOutcome, type NewFile, writeFileSet } from '../file-set.ts'
import { unusedKeyWarning } from '../gossip-key.ts'
import { readText } from '../input.ts'
import { checkFileName } from '../tls/ca-create.ts'
import { CERTIFICATE_FLAGS, certificateContents, DOMAIN_DEFAULT } from '../tls/cert-create.ts'

const SECRET_MODE = 0o600
const PUBLIC_MODE = 0o644
/** `-config-dir` loads files in the order of their names: settings in files that sort behind this one win. */
const SETTINGS_FILE = 'federation.json'
const SAID: Readonly<Record<FileOutcome, string>> = { saved: 'Saved', kept: 'Kept', replaced: 'Replaced' }

/** @throws SECRET_KEY_INVALID, SECRET_OWN_DATACENTER, and what parseFederationSecret() throws */
function usableSecret(text: string, source: string, datacenter: string): FederationSecret {
  const secret = parseFederationSecret(text, source)
  const [flaw] = secretFlaws(secret, systemClock.wallMs())
  if (flaw) throw federationError('SECRET_KEY_INVALID', { source, ...flaw })
  if (secret.serverConfig.primaryDatacenter.toLowerCase() === datacenter) {
    throw federationError('SECRET_OWN_DATACENTER', { source, datacenter })
  }
  return secret
}

function filesOf(secret: FederationSecret, datacenter: string, flags: Flags): readonly NewFile[] {
  const domain = flags.string('domain') ?? DOMAIN_DEFAULT
  const directory = resolve(flags.string('config-dir') ?? datacenter)
  const name = `${datacenter}-server-${domain}-0`
  const tls = {
    ca: join(directory, `${domain}-agent-ca.pem`),
    cert: join(directory, `${name}.pem`),
    key: join(directory, `${name}-key.pem`),
  }
  const owner = { kind: 'server', datacenter, node: '*' } as const
  const ca = { certPem: secret.caCert, keyPem: secret.caKey }
  const pair = createCertificate({ ca, ...certificateContents(owner, flags) })
  const settings = federationSettings({
    ...{ datacenter, ...secret.serverConfig, tls },
    gossipKey: secret.gossipEncryptionKey,
    acls: secret.replicationToken !== undefined,
    replicationToken: secret.replicationToken,
  })
  const text = JSON.stringify({ ...settings, ...(domain === DOMAIN_DEFAULT ? {} : { domain }) }, undefined, 2)
  return [
    { path: tls.ca, text: secret.caCert, mode: PUBLIC_MODE },
    { path: tls.cert, text: pair.certPem, mode: PUBLIC_MODE },
    { path: tls.key, text: pair.keyPem, mode: SECRET_MODE },
    { path: join(directory, SETTINGS_FILE), text: `${text}\n`, mode: SECRET_MODE },
  ]
}

/** The configuration of the server in a directory; undefined where it is not complete yet. */
async function configOf(directory: string): Promise<LoadedConfig['config'] | undefined> {
  const { loadConfig } = await import('#agent')
  try {
    return loadConfig({ paths: [directory] }).config
  } catch {
    return undefined
  }
}

/**
 * Says what becomes of the data of a datacenter that joins; undefined where it has none. Which of them would be lost only the
 * server can say: nobody else may open its store.
 */
async function ownDataNote(dataDir: string | undefined): Promise<string | undefined> {
  const { hasServerData } = await import('#agent')
  if (!dataDir || !hasServerData(dataDir)) return undefined
  return `The data directory "${dataDir}" has data already. Intentions, other config entries, policies and roles that this datacenter has made by itself stay, and nothing is copied from the primary until you decide: \`hanse federation status\` says so once the server runs`
}

/** Warns where a replication token that was set over HTTP, and persisted, takes precedence over the imported one. */
async function unusedTokenWarning(config: LoadedConfig['config'] | undefined): Promise<string | undefined> {
  if (!config?.dataDir || !config.acl.tokens['replication']) return undefined
  const { AgentTokens } = await import('#agent')
  const options = { dataDir: config.dataDir, persist: config.acl.enableTokenPersistence, configured: config.acl.tokens }
  if (new AgentTokens(options, silentLogger).isConfigured('replication')) return undefined
  return 'The server will not use the imported replication token: one that was set with `hanse acl set-agent-token replication` takes precedence, also after a restart. Set the new token with that command'
}

export const command: Command = {
  name: 'federation import',
  usage: 'FILE',
  help: `Reads the federation secret of a primary, as \`hanse federation secret\` or \`kubectl get secret consul-federation --output yaml\`
wrote it (- for standard input), and writes what a server of another datacenter needs of it into a directory for
\`hanse agent -config-dir\`: ${SETTINGS_FILE}, the certificate of the CA, and a certificate for the server with its key. Files
with secrets are readable for their owner only. What is there already is left alone, and named, unless -force is given.

The key of the CA is not kept. Run this on each server of the datacenter, and again with -force when its certificate
ends; delete the secret afterwards.`,
  args: [1, 1],
  flagsAnywhere: true,
  flags: {
    dc: { kind: 'string', value: 'name', help: 'Name of the datacenter that joins the federation; required' },
    'config-dir': {
      kind: 'string',
      value: 'directory',
      help: 'Directory to write to; default one with the name of the datacenter',
    },
    force: { kind: 'bool', help: 'Replace files that are there already' },
    ...CERTIFICATE_FLAGS,
  },
  async run(context) {
    const { args, flags, print, warn } = context
    const [file = ''] = args
    const datacenter = flags.string('dc')?.toLowerCase()
    if (datacenter === undefined) throw cliError('FLAG_VALUE', { flag: 'dc', value: '', wanted: 'a datacenter' })
    checkFileName('dc', datacenter)
    checkFileName('domain', flags.string('domain') ?? DOMAIN_DEFAULT)
    const text = await readText(file === '-' ? file : `@${file}`, context)
    const secret = usableSecret(text, file, datacenter)
    const directory = resolve(flags.string('config-dir') ?? datacenter)
    const files = filesOf(secret, datacenter, flags)
    const outcomes = writeFileSet(files, { replace: flags.bool('force') })
    for (const [index, { path }] of files.entries()) print(`==> ${SAID[outcomes[index] ?? 'saved']} ${path}`)
    const config = await configOf(directory)
    const dataDir = config?.dataDir
    // With settings that were there before it may be a secondary already, whose data are copies.
    const isNew = outcomes.at(-1) === 'saved'
    const warnings = [
      await unusedKeyWarning(dataDir, secret.gossipEncryptionKey),
      await unusedTokenWarning(config),
      isNew ? await ownDataNote(dataDir) : undefined,
    ]
    for (const warning of warnings) if (warning !== undefined) warn(warning)
    return 0
  },
}

/**
 * `hanse federation secret`: exports the data that secondaries need to join, as the Kubernetes Secret manifest used in
 * the federation guide.
 */
import { closeSync, fchmodSync, fstatSync, openSync, writeFileSync } from 'node:fs'
import { errorMessageOf } from '#base'
import { exportFederationSecret, renderFederationSecret } from '#federation'
import { API_FLAGS, createApiClient, readTextFile } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { readArgumentText } from '../input.ts'

const WARNING = `The federation secret contains the CA private key, the gossip encryption key and, if provided, the replication token.
Anyone who has the secret can join the federation as a server. Delete the file after you import it.`

export const command: Command = {
  name: 'federation secret',
  help: `Writes the federation secret of a primary datacenter, in the format of
\`kubectl get secret consul-federation --output yaml\`. The secret contains the CA certificate and key, the gossip encryption
key, the replication token (if ACLs are enabled), and the addresses of the primary's mesh gateways. After
\`hanse federation rotate server-ca\`, the CA is fetched from the primary, not read from the CA files. Fetching that CA requires a
management token.

${WARNING}`,
  flags: {
    ...API_FLAGS,
    ca: { kind: 'string', value: 'file', help: 'CA certificate (default: consul-agent-ca.pem)' },
    'ca-key': { kind: 'string', value: 'file', help: 'CA private key (default: consul-agent-ca-key.pem)' },
    'replication-token-file': {
      kind: 'string',
      value: 'file',
      help: 'File containing the SecretID of the ACL replication token; - reads standard input',
    },
    out: {
      kind: 'string',
      value: 'file',
      help: 'Output file, created with mode 0600; - writes to standard output (default: consul-federation-secret.yaml)',
    },
    name: { kind: 'string', value: 'name', help: 'Name of the Secret (default: consul-federation)' },
    namespace: { kind: 'string', value: 'name', help: 'Namespace of the Secret (default: consul)' },
  },
  async run(context) {
    const { flags, print, warn, stdout } = context
    const replicationToken = await replicationTokenOf(context)
    const files = {
      ca: () => ({
        caCert: readTextFile(flags.string('ca') ?? 'consul-agent-ca.pem'),
        caKey: readTextFile(flags.string('ca-key') ?? 'consul-agent-ca-key.pem'),
      }),
      ...(replicationToken === undefined ? {} : { replicationToken }),
    }
    const client = createApiClient(context)
    try {
      const secret = await exportFederationSecret(client, files)
      const manifest = renderFederationSecret(secret, flags.string('name'), flags.string('namespace'))
      const out = flags.string('out') ?? 'consul-federation-secret.yaml'
      if (out === '-') stdout.write(manifest)
      else {
        write(out, manifest)
        print(`==> Saved ${out}`)
      }
      warn(`==> WARNING: ${WARNING}`)
      return 0
    } finally {
      client.close()
    }
  },
}

/**
 * Reads the replication token from the file given on the command line, if any.
 * @throws FLAG_VALUE if the file does not contain a SecretID; FILE_UNREADABLE
 */
async function replicationTokenOf(context: CommandContext): Promise<string | undefined> {
  const flag = 'replication-token-file'
  const file = context.flags.string(flag)
  if (file === undefined) return undefined
  const text = (await readArgumentText(file === '-' ? file : `@${file}`, context)).trim()
  // Do not include the file's content in the error message: even malformed content may be a secret.
  if (!/^\S+$/.test(text)) throw cliError('FLAG_VALUE', { flag, value: file, wanted: 'a file with one SecretID' })
  return text
}

function write(path: string, text: string): void {
  try {
    const file = openSync(path, 'w', 0o600)
    try {
      // Set the mode explicitly, because open() does not change the mode of an existing file. The mode is set before
      // the secret is written, so the secret is never exposed.
      if (fstatSync(file).isFile()) fchmodSync(file, 0o600)
      writeFileSync(file, text)
    } finally {
      closeSync(file)
    }
  } catch (error) {
    throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

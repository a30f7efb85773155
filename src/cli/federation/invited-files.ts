/**
 * Generates the configuration directory for a datacenter that joins by invitation. The datacenter's CA, gossip key and
 * management token are generated locally and never leave the datacenter. If the directory already contains them, they
 * are reused.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { systemRandom, uuid } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { buildFederationConfig, type Invitation, renderInvitation } from '#federation'
import { readTextFile } from '../api-flags.ts'
import type { Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import type { FileToWrite } from '../file-set.ts'
import { generateGossipKey } from '../keygen.ts'
import { buildCertificateFields } from '../tls/cert-create.ts'

export const MANAGEMENT_TOKEN_FILE = 'management.token'
const SECRET_MODE = 0o600
const PUBLIC_MODE = 0o644

interface EarlierSettings {
  readonly datacenter?: string
  readonly defaults?: string
  readonly encrypt?: string
  readonly federation?: { readonly outbound_only?: boolean }
  readonly acl?: { readonly enabled?: boolean; readonly tokens?: { readonly local_management?: string } }
}

const presentText = (path: string) => (existsSync(path) ? readTextFile(path) : undefined)

/**
 * Reads the settings file from an earlier run, if any.
 * @throws ARGUMENTS if the file configures a different datacenter, or was generated from the federation secret
 */
function readExistingSettings(path: string, datacenter: string): EarlierSettings {
  const text = presentText(path)
  if (text === undefined) return {}
  const refused = (reason: string) => cliError('ARGUMENTS', { message: `Cannot replace "${path}": ${reason}` })
  let settings: EarlierSettings
  try {
    settings = Object(JSON.parse(text))
  } catch {
    throw refused('it is not JSON')
  }
  if (settings.datacenter !== datacenter) throw refused(`it does not configure datacenter "${datacenter}"`)
  if (settings.federation) return settings
  throw refused(
    'it was generated from the federation secret. To redeem the invitation in this existing datacenter, run this command without -config-dir',
  )
}

/**
 * Generates the contents of the configuration directory, without writing to disk.
 * @returns the files, and whether the directory already contains this invitation
 */
export function generateInvitedDatacenterFiles(
  invitation: Invitation,
  directory: string,
  flags: Flags,
): { readonly files: readonly FileToWrite[]; readonly isKnown: boolean } {
  const { datacenter, domain, acls } = invitation
  const at = (name: string) => join(directory, name)
  const name = `${datacenter}-server-${domain}-0`
  const tls = { ca: at(`${domain}-agent-ca.pem`), cert: at(`${name}.pem`), key: at(`${name}-key.pem`) }
  const [caKey, invitationFile, settingsFile] = [
    at(`${domain}-agent-ca-key.pem`),
    at('invitation'),
    at('federation.json'),
  ]
  const earlier = readExistingSettings(settingsFile, datacenter)
  const ca = earlier.federation
    ? { certPem: readTextFile(tls.ca), keyPem: readTextFile(caKey) }
    : createCertificateAuthority({ domain })
  const contents = buildCertificateFields({ kind: 'server', datacenter, node: '*' }, flags, domain)
  const pair = createCertificate({ ca, ...contents })
  const token = earlier.acl?.tokens?.local_management ?? uuid(systemRandom)
  const {
    primary_datacenter: _primary,
    primary_gateways: _gateways,
    acl,
    ...common
  } = buildFederationConfig({
    ...{ datacenter, primaryDatacenter: invitation.primary, primaryGateways: [], acls, tls },
    gossipKey: invitation.encrypted ? earlier.encrypt || generateGossipKey() : undefined,
    replicationToken: undefined,
    direct: invitation.direct,
  })
  const isOutboundOnly = invitation.outboundOnly || earlier.federation?.outbound_only
  const settings = {
    // A later run, as for a new certificate, keeps the shorthand and its opt-outs, on which other files may rely.
    defaults: earlier.defaults,
    ...(earlier.acl?.enabled === false && { acl: { enabled: false } }),
    ...(earlier.encrypt === '' && { encrypt: '' }),
    ...common,
    domain,
    federation: { invitation_file: invitationFile, ...(isOutboundOnly && { outbound_only: true }) },
    ...(acls && { acl: { ...Object(acl), tokens: { local_management: token } } }),
  }
  const line = `${renderInvitation(invitation)}\n`
  const files = [
    { path: tls.ca, text: ca.certPem, mode: PUBLIC_MODE },
    { path: caKey, text: ca.keyPem, mode: SECRET_MODE },
    { path: tls.cert, text: pair.certPem, mode: PUBLIC_MODE },
    { path: tls.key, text: pair.keyPem, mode: SECRET_MODE },
    { path: invitationFile, text: line, mode: SECRET_MODE },
    ...(acls ? [{ path: at(MANAGEMENT_TOKEN_FILE), text: `${token}\n`, mode: SECRET_MODE }] : []),
    { path: settingsFile, text: `${JSON.stringify(settings, undefined, 2)}\n`, mode: SECRET_MODE },
  ]
  return { files, isKnown: presentText(invitationFile) === line }
}

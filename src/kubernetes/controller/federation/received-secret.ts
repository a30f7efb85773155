/**
 * Validates the federation secret in a secondary. The secret must be complete and match this datacenter's settings. The
 * secret's CA must also match the primary that responds at the secret's mesh gateway addresses.
 */
import { type Clock, parseHostPort } from '#base'
import { createCertificate } from '#codec'
import { type FederationSecret, findFederationSecretProblems, parseFederationSecret } from '#federation'
import { dialTls, netError } from '#net'
import { secretNames } from '../../api/object-names.ts'
import { awaitWithWatchdogPaused } from '../../api/progress.ts'
import type { Secret } from '../../api/resources.ts'
import { kubernetesError } from '../../errors.ts'
import type { ControllerSettings } from '../settings.ts'

/** The local settings that the federation secret must match. */
export interface ExpectedFederationSettings {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly domain: string
  readonly encryptsGossip: boolean
  readonly managesAccess: boolean
}

/** Derives the expectations for the federation secret from the release's settings. */
export function expectedFederationSettings(settings: ControllerSettings): ExpectedFederationSettings {
  const { datacenter, domain, primaryDatacenter, acls } = settings
  const encryptsGossip = secretNames(settings).gossipKey.secretName !== ''
  return { datacenter, domain, primaryDatacenter, encryptsGossip, managesAccess: acls.manage }
}

/** A problem with a federation secret, and its suggested fix. */
export interface ReceivedSecretProblem {
  readonly text: string
  readonly hint: string
}

const DIAL_TIMEOUT_MS = 5_000
const REEXPORT_HINT = 'export the Secret from the primary again and apply it here'

/**
 * Parses a federation secret that was applied to the cluster.
 *
 * @throws SECRET_KEY_MISSING, SECRET_KEY_INVALID, SECRET_NOT_A_MANIFEST; the message never contains a secret value
 */
export function parseFederationKubeSecret({ metadata, data }: Secret): FederationSecret {
  return parseFederationSecret(JSON.stringify({ kind: 'Secret', data }), metadata.name)
}

/** Finds the problems that can be detected without network access. */
export function findReceivedSecretProblems(
  secret: FederationSecret,
  expected: ExpectedFederationSettings,
  nowMs: number,
): readonly ReceivedSecretProblem[] {
  const wrong: ReceivedSecretProblem[] = findFederationSecretProblems(secret, nowMs).map(({ key, reason }) => ({
    text: `${key}: ${reason}`,
    hint: REEXPORT_HINT,
  }))
  const { primaryDatacenter } = secret.serverConfig
  if (primaryDatacenter === expected.datacenter) {
    wrong.push({
      text: `this datacenter and the primary are both named "${primaryDatacenter}"`,
      hint: 'give each datacenter a unique name in global.datacenter',
    })
  } else if (primaryDatacenter !== expected.primaryDatacenter) {
    wrong.push({
      text: `the secret is from primary "${primaryDatacenter}", but global.federation.primaryDatacenter is "${expected.primaryDatacenter}"`,
      hint: 'apply the Secret from the correct federation, or correct global.federation.primaryDatacenter',
    })
  }
  return [...wrong, ...gossipProblems(secret, expected), ...accessProblems(secret, expected)]
}

function gossipProblems(
  { gossipEncryptionKey: key }: FederationSecret,
  { encryptsGossip }: ExpectedFederationSettings,
): readonly ReceivedSecretProblem[] {
  if (key === undefined && encryptsGossip) {
    return [
      {
        text: 'the secret has no gossipEncryptionKey, but gossip encryption is enabled here',
        hint: `${REEXPORT_HINT}; if the key is still missing, use the same global.gossipEncryption setting in both datacenters`,
      },
    ]
  }
  return key !== undefined && !encryptsGossip
    ? [
        {
          text: 'gossip encryption is enabled only in the primary',
          hint: 'use the same global.gossipEncryption setting in both datacenters',
        },
      ]
    : []
}

function accessProblems(
  { replicationToken }: FederationSecret,
  { managesAccess }: ExpectedFederationSettings,
): readonly ReceivedSecretProblem[] {
  if (replicationToken === undefined && managesAccess) {
    return [
      {
        text: 'the secret has no replicationToken, but ACLs are enabled here',
        hint: `${REEXPORT_HINT}; if the token is still missing, use the same global.acls.manageSystemACLs setting in both datacenters`,
      },
    ]
  }
  return replicationToken !== undefined && !managesAccess
    ? [
        {
          text: 'ACLs are enabled only in the primary',
          hint: 'use the same global.acls.manageSystemACLs setting in both datacenters',
        },
      ]
    : []
}

/**
 * Validates the federation secret, and checks that the primary trusts the CA in that secret.
 *
 * @param isCaLocal - whether the secret's CA is now used only within this datacenter, as happens after a CA rotation
 * @throws SECRET_*, FEDERATION_SECRET_WRONG
 */
export async function verifyFederationSecret(
  found: Secret,
  expected: ExpectedFederationSettings,
  dependencies: { readonly clock: Clock; readonly signal: AbortSignal },
  isCaLocal: () => Promise<boolean> = async () => false,
): Promise<void> {
  const secret = parseFederationKubeSecret(found)
  const wrong = [...findReceivedSecretProblems(secret, expected, dependencies.clock.wallMs())]
  if (wrong.length === 0) {
    const result = await probePrimaryTls(secret, expected, dependencies)
    if (result.is === 'untrusted' && !(await isCaLocal())) wrong.push(result)
  }
  if (wrong.length === 0) return
  const problems = wrong.map(({ text }) => text).join('; ')
  const remedy = [...new Set(wrong.map(({ hint }) => hint))].join('; ')
  throw kubernetesError('FEDERATION_SECRET_WRONG', { secret: found.metadata.name, problems, remedy })
}

/** The result of a TLS handshake with the primary through the secret's mesh gateways, using the secret's CA. */
export type PrimaryProbeResult =
  { readonly is: 'trusted' | 'unreachable' } | ({ readonly is: 'untrusted' } & ReceivedSecretProblem)

/**
 * Dials a server in the primary the way a local server would.
 *
 * @returns `unreachable` if no gateway responds; reporting connectivity problems is left to the servers
 */
export async function probePrimaryTls(
  secret: FederationSecret,
  { datacenter, domain }: ExpectedFederationSettings,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<PrimaryProbeResult> {
  const ca = { certPem: secret.caCert, keyPem: secret.caKey }
  const commonName = `server.${datacenter}.${domain}`
  const identity = {
    caPem: ca.certPem,
    ...createCertificate({ ca, commonName, dnsNames: [commonName], days: 1 }, { clock }),
  }
  const servername = `server.${secret.serverConfig.primaryDatacenter}.${domain}`
  for (const address of secret.serverConfig.primaryGateways) {
    const at = parseHostPort(address)
    if (at === undefined) continue
    const dial = {
      ...at,
      identity,
      servername,
      verifyName: servername,
      alpn: 'consul/rpc-multi',
      timeoutMs: DIAL_TIMEOUT_MS,
    }
    try {
      const socket = await awaitWithWatchdogPaused(dialTls({ ...dial, clock, signal }))
      socket.destroy()
      return { is: 'trusted' }
    } catch (error) {
      if (!netError.is(error, 'DIAL_UNKNOWN_CA') && !netError.is(error, 'DIAL_REJECTED')) continue
      return {
        is: 'untrusted',
        text: `the servers behind mesh gateway "${address}" use a different CA than the secret's caCert`,
        hint: `the secret is from another federation, or predates the current CA: ${REEXPORT_HINT}`,
      }
    }
  }
  return { is: 'unreachable' }
}

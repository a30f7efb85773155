/**
 * The federation secret as a secondary has got it: whether it is complete, fits what this datacenter is set to, and is of the
 * federation that answers at its addresses.
 */
import { type Clock, parseHostPort } from '#base'
import { createCertificate } from '#codec'
import { type FederationSecret, parseFederationSecret, secretFlaws } from '#federation'
import { dialTls, netError } from '#net'
import { secretNames } from '../api/object-names.ts'
import { externalWait } from '../api/progress.ts'
import type { Secret } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'
import type { ControllerSettings } from './settings.ts'

/** What this datacenter is set to. */
export interface Expected {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly domain: string
  readonly encryptsGossip: boolean
  readonly managesAccess: boolean
}

/** What a federation secret has to fit, by the settings of the release. */
export function expectedOf(settings: ControllerSettings): Expected {
  const { datacenter, domain, primaryDatacenter, acls } = settings
  const encryptsGossip = secretNames(settings).gossipKey.secretName !== ''
  return { datacenter, domain, primaryDatacenter, encryptsGossip, managesAccess: acls.manage }
}

/** What is wrong with a federation secret, and what to do about it. */
export interface SecretProblem {
  readonly text: string
  readonly hint: string
}

const DIAL_MS = 5_000
const EXPORT_ANEW = 'export the Secret from the primary anew, and apply it here'

/**
 * Reads the federation secret that somebody has put into the cluster.
 *
 * @throws SECRET_KEY_MISSING, SECRET_KEY_INVALID, SECRET_NOT_A_MANIFEST; never with a value in the text
 */
export function readReceivedSecret({ metadata, data }: Secret): FederationSecret {
  return parseFederationSecret(JSON.stringify({ kind: 'Secret', data }), metadata.name)
}

/** What is wrong with a secret, as far as it can be seen without asking anybody. */
export function secretProblems(secret: FederationSecret, expected: Expected, nowMs: number): readonly SecretProblem[] {
  const wrong: SecretProblem[] = secretFlaws(secret, nowMs).map(({ key, reason }) => ({
    text: `${key}: ${reason}`,
    hint: EXPORT_ANEW,
  }))
  const { primaryDatacenter } = secret.serverConfig
  if (primaryDatacenter === expected.datacenter) {
    wrong.push({
      text: `this datacenter and the primary are both called "${primaryDatacenter}"`,
      hint: 'give each datacenter a name of its own: global.datacenter',
    })
  } else if (primaryDatacenter !== expected.primaryDatacenter) {
    wrong.push({
      text: `it is of primary "${primaryDatacenter}", and global.federation.primaryDatacenter says "${expected.primaryDatacenter}"`,
      hint: 'apply the Secret of the right federation, or correct the value',
    })
  }
  return [...wrong, ...gossipProblems(secret, expected), ...accessProblems(secret, expected)]
}

function gossipProblems(
  { gossipEncryptionKey: key }: FederationSecret,
  { encryptsGossip }: Expected,
): readonly SecretProblem[] {
  if (key === undefined && encryptsGossip) {
    return [
      {
        text: 'it has no gossipEncryptionKey, and gossip is encrypted here',
        hint: `${EXPORT_ANEW}; if it has none there either, set global.gossipEncryption alike in both`,
      },
    ]
  }
  return key !== undefined && !encryptsGossip
    ? [{ text: 'gossip is encrypted only in the primary', hint: 'set global.gossipEncryption alike in both' }]
    : []
}

function accessProblems({ replicationToken }: FederationSecret, { managesAccess }: Expected): readonly SecretProblem[] {
  if (replicationToken === undefined && managesAccess) {
    return [
      {
        text: 'it has no replicationToken, and access control is on here',
        hint: `${EXPORT_ANEW}; if it has none there either, set global.acls.manageSystemACLs alike in both`,
      },
    ]
  }
  return replicationToken !== undefined && !managesAccess
    ? [{ text: 'access control is on only in the primary', hint: 'set global.acls.manageSystemACLs alike in both' }]
    : []
}

/** Checks the Secret in the cluster, and whether the primary knows its authority. @throws SECRET_*, FEDERATION_SECRET_WRONG */
export async function checkReceivedSecret(
  found: Secret,
  expected: Expected,
  dependencies: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> {
  const secret = readReceivedSecret(found)
  const wrong = [...secretProblems(secret, expected, dependencies.clock.wallMs())]
  if (wrong.length === 0) {
    const answer = await primaryAnswer(secret, expected, dependencies)
    if (answer.is === 'wrong') wrong.push(answer)
  }
  if (wrong.length === 0) return
  const problems = wrong.map(({ text }) => text).join('; ')
  const remedy = [...new Set(wrong.map(({ hint }) => hint))].join('; ')
  throw kubernetesError('FEDERATION_SECRET_WRONG', { secret: found.metadata.name, problems, remedy })
}

/** What the mesh gateways that the secret names say to a server with its authority. */
export type PrimaryAnswer = { readonly is: 'right' | 'silent' } | ({ readonly is: 'wrong' } & SecretProblem)

/**
 * Calls a server of the primary as one of this datacenter would.
 *
 * @returns `silent` where nobody answers: whether they can be reached is for the servers to say
 */
export async function primaryAnswer(
  secret: FederationSecret,
  { datacenter, domain }: Expected,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<PrimaryAnswer> {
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
    const dial = { ...at, identity, servername, verifyName: servername, alpn: 'consul/rpc-multi', timeoutMs: DIAL_MS }
    try {
      const socket = await externalWait(dialTls({ ...dial, clock, signal }))
      socket.destroy()
      return { is: 'right' }
    } catch (error) {
      if (!netError.is(error, 'DIAL_UNKNOWN_CA') && !netError.is(error, 'DIAL_REJECTED')) continue
      return {
        is: 'wrong',
        text: `the servers behind mesh gateway "${address}" have another certificate authority than its caCert`,
        hint: `it is of another federation, or older than the authority there: ${EXPORT_ANEW}`,
      }
    }
  }
  return { is: 'silent' }
}

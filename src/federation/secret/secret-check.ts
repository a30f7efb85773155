/**
 * Checks that the parts of a federation secret are valid and consistent. The check runs before a server starts with the
 * secret, because afterwards the only symptom of a bad secret is a refused connection.
 */
import { errorMessageOf, parseHostPort } from '#base'
import { certificatesFromPem, privateKeyFromPem, summarizeCertificate } from '#codec'
import { parseGossipKey } from '#gossip'
import type { FederationSecret } from './secret.ts'

/** A problem with one field of a federation secret. Never contains the field's value. */
export interface FederationSecretProblem {
  readonly key: string
  readonly reason: string
}

/**
 * Returns all problems that can be found by inspecting the federation secret alone.
 *
 * @param nowMs - the time at which the CA certificate must be valid
 */
export function findFederationSecretProblems(
  secret: FederationSecret,
  nowMs: number,
): readonly FederationSecretProblem[] {
  const flaws: FederationSecretProblem[] = []
  const flaw = (key: string, reason: string | undefined) => {
    if (reason !== undefined) flaws.push({ key, reason })
  }
  flaw('caCert', caCertFlaw(secret.caCert, nowMs))
  if (flaws.length === 0) flaw('caKey', keyFlaw(secret))
  flaw('serverConfigJSON', gatewaysFlaw(secret.serverConfig.primaryGateways))
  flaw('gossipEncryptionKey', gossipKeyFlaw(secret.gossipEncryptionKey))
  flaw('replicationToken', tokenFlaw(secret.replicationToken))
  return flaws
}

function caCertFlaw(caCert: string, nowMs: number): string | undefined {
  try {
    for (const certificate of certificatesFromPem(caCert, 'caCert')) {
      const { isCa, notAfterMs } = summarizeCertificate(certificate)
      if (!isCa) return 'it is not a CA certificate'
      if (notAfterMs <= nowMs) return `it expired at ${new Date(notAfterMs).toISOString()}`
    }
    return undefined
  } catch (error) {
    return errorMessageOf(error)
  }
}

function keyFlaw({ caCert, caKey }: FederationSecret): string | undefined {
  try {
    const key = privateKeyFromPem(caKey, 'caKey')
    const [authority] = certificatesFromPem(caCert, 'caCert')
    return authority?.checkPrivateKey(key) ? undefined : 'it does not match "caCert"'
  } catch (error) {
    return errorMessageOf(error)
  }
}

function gatewaysFlaw(gateways: readonly string[]): string | undefined {
  if (gateways.length === 0) return 'it lists no primary gateways'
  const wrong = gateways.find((address) => !parseHostPort(address))
  return wrong === undefined ? undefined : `"${wrong}" in "primary_gateways" is not host:port`
}

function gossipKeyFlaw(key: string | undefined): string | undefined {
  try {
    if (key !== undefined) parseGossipKey(key)
    return undefined
  } catch (error) {
    return errorMessageOf(error)
  }
}

function tokenFlaw(token: string | undefined): string | undefined {
  return token === undefined || /^\S+$/.test(token) ? undefined : 'it is not a SecretID'
}

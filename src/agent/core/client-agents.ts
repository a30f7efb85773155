/**
 * Server support for client agents that use auto-encrypt (`auto_encrypt.allow_tls`): which client agent certificates
 * the RPC port accepts, and the TLS settings returned to client agents.
 *
 * The mesh CA also signs service certificates, in every datacenter, so a valid signature is not enough. Only the SPIFFE
 * ID identifies a certificate as belonging to a client agent of this datacenter.
 */
import { caError, parseSpiffeId, trustDomainOf } from '#ca'
import { certificatesFromPem } from '#codec'
import type { AutoEncryptPort } from '#endpoints'
import type { ClientAgents } from '#net'
import type { State } from '#state'
import type { CoreOptions } from './options.ts'

/**
 * Returns the settings with which the RPC port verifies client agents' certificates, or undefined if auto-encrypt is
 * disabled.
 */
export function clientAgentVerificationOf(
  { config }: CoreOptions,
  state: () => State | undefined,
  serve: ClientAgents['serve'],
): ClientAgents | undefined {
  if (!config.autoEncrypt.allowTls) return undefined
  const stored = () => state()?.read((tx) => tx.caRoots()).value
  return {
    serve,
    caPem: () => (stored()?.Roots ?? []).map(({ RootCert }) => RootCert).join(''),
    admits: ([uri = '']) => isClientAgent(uri, trustDomainOf(stored()?.ClusterID ?? ''), config.datacenter),
  }
}

function isClientAgent(uri: string, trustDomain: string, datacenter: string): boolean {
  try {
    const id = parseSpiffeId(uri)
    return id.kind === 'agent' && id.trustDomain === trustDomain && id.datacenter.toLowerCase() === datacenter
  } catch (error) {
    if (caError.is(error)) return false
    throw error
  }
}

/** Returns the TLS settings sent to client agents, or undefined if auto-encrypt is disabled. */
export function autoEncryptOf({ config, identity, tls }: CoreOptions): AutoEncryptPort | undefined {
  if (!config.autoEncrypt.allowTls) return undefined
  return {
    manualRoots: () => certificatesFromPem(identity()?.caPem ?? '', 'ca_file').map((each) => each.toString()),
    verifyServerHostname: () => tls().internalRpc.verifyServerHostname,
  }
}

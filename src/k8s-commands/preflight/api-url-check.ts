/**
 * Checks that a URL points to this cluster's API server, by verifying the TLS certificate served at that URL against
 * the cluster CA.
 */
import { connect } from 'node:tls'
import { errorCodeOf, errorMessageOf, tlsServerName } from '#base'
import { urlAddress } from '#net'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'

const CONNECT_TIMEOUT_MS = 5_000

interface RootCa {
  readonly data: Readonly<Record<string, string>>
}

export async function checkApiUrl(
  url: string,
  tools: Pick<ClusterTools, 'get'>,
  what = 'global.federation.k8sAuthMethodHost',
  callers = "the primary's pods",
): Promise<Finding> {
  const ca = (await tools.get<RootCa>(['configmap', 'kube-root-ca.crt', '--namespace', 'kube-system']))?.data['ca.crt']
  if (ca === undefined) return { level: 'problem', what, text: "failed to read this cluster's CA certificate" }
  const { host, port } = urlAddress(new URL(url))
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  const socket = connect({ host, port, ca, timeout: CONNECT_TIMEOUT_MS, ...tlsServerName(host) }, () => resolve())
  socket.on('error', reject)
  socket.on('timeout', () => reject(new Error(`no response within ${CONNECT_TIMEOUT_MS / 1_000} s`)))
  try {
    await promise
    const text = `${url} is this cluster's API server, as verified from this machine; ${callers} must be able to reach this URL too`
    return { level: 'ok', what, text }
  } catch (error) {
    const hint = `run kubectl config view to see the API server's URL; it must be reachable from ${callers}`
    const isAnother = /CERT|SIGNATURE|ALTNAME/.test(errorCodeOf(error) ?? '')
    const reason = isAnother ? 'its certificate was issued by another CA or for another name' : errorMessageOf(error)
    return { level: 'problem', what, text: `failed to verify ${url} as this cluster's API server: ${reason}`, hint }
  } finally {
    socket.destroy()
  }
}

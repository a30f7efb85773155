/**
 * Checks the certificate in `server.serverCert` before a server restarts with it.
 */
import { HanseError } from '#base'
import {
  type ControllerSettings,
  checkOwnServerCertificate,
  decodeSecretValue,
  type Secret,
  secretNames,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'

/** Returns the CA certificate that a command will put into a Secret before it installs the chart. */
export type PendingCaReader = (secretName: string) => Promise<string | undefined>

export async function checkServerCert(
  settings: ControllerSettings,
  tools: ClusterTools,
  nowMs: number,
  readPendingCa?: PendingCaReader,
): Promise<readonly Finding[]> {
  if (settings.serverCert.secretName === '') return []
  const what = 'server certificate'
  const { serverCert, caCert } = secretNames(settings)
  const [own, ca] = await Promise.all(
    [serverCert, caCert.secretName].map((name) => tools.get<Secret>(['secret', name])),
  )
  const pending = ca ? undefined : await readPendingCa?.(caCert.secretName)
  try {
    checkOwnServerCertificate(
      settings,
      ({ secretName, secretKey }) =>
        secretName === serverCert ? decodeSecretValue(own, secretKey) : (pending ?? decodeSecretValue(ca, secretKey)),
      nowMs,
    )
    return [{ level: 'ok', what, text: `Secret "${serverCert}" has the names and usages that the servers need` }]
  } catch (error) {
    if (!(error instanceof HanseError)) throw error
    return [{ level: 'problem', what, text: error.message, hint: error.hint }]
  }
}

/**
 * Explains in Kubernetes terms why `hanse k8s status` could not query the servers, or why their answers are useless.
 */
import { errorMessageOf, isAclNotFound } from '#base'
import { clientError } from '#client'
import {
  type ControllerSettings,
  hasExternalServers,
  isInstalledAsSecondary,
  joinsByInvitation,
  kubernetesError,
  managementTokenSecretRef,
} from '#kubernetes'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { type Finding, failureFinding, isDenied } from '../cluster/finding.ts'
import { missingPodReason } from '../cluster/server-route.ts'
import { quoteShellWord } from '../cluster/waiting-pods.ts'
import { RECOVERY_TOKEN } from '../federate/federate-merge.ts'

/** The management token comes from a new primary, which this datacenter does not replicate from. */
const PRIMARY_REPLACED = /is not the (?:one that this datacenter copies|cluster that this datacenter replicates from)/

const NO_SERVER_READY: Finding = {
  level: 'problem',
  code: 'NO_SERVER_READY',
  what: 'servers',
  text: 'no server is ready: this datacenter cannot serve reads or writes',
  hint: 'check why the server pods are not ready',
}

function unusableToken(settings: ControllerSettings, text: string): Finding {
  const { secretName, secretKey } = managementTokenSecretRef(settings)
  const hint = joinsByInvitation(settings)
    ? 'restart the servers, so that they create the token from that Secret'
    : isInstalledAsSecondary(settings)
      ? "copy the token from the primary's federation secret; a new secondary must connect to the primary before it can accept the token"
      : `write a token with the policy "global-management" to key "${secretKey}" of Secret "${secretName}"`
  return { level: 'problem', what: 'ACLs', text, hint }
}

/** The problem of a member whose servers have started again without their data. */
export function lostDataFinding({ datacenter, release }: ControllerSettings, tools: ClusterTools): Finding {
  const flags = [
    `-context PRIMARY -context ${quoteShellWord(tools.context ?? 'MEMBER')}`,
    ...(tools.namespace === 'consul' ? [] : [`-namespace ${tools.namespace}`]),
    ...(release === 'consul' ? [] : [`-release ${release}`]),
  ]
  return {
    level: 'problem',
    code: 'MEMBER_DATA_LOST',
    what: 'servers',
    text: `the servers have lost their data, so "${datacenter}" is no longer in the federation, and new pods cannot start. Pods, gateways and intentions were not checked`,
    cause: "the servers' volumes were deleted or replaced",
    hint: `restore a backup (see docs/operations/disaster-recovery.md), or rejoin without the KV data and local tokens, which also upgrades the primary and this cluster to this command's version: hanse k8s install ${flags.join(' ')}`,
  }
}

/** Describes a failure to connect, to log in, or to read the federation's status. */
export async function explainServerFailure(error: unknown, connection: ClusterConnection): Promise<Finding> {
  const settings = await connection.settings()
  const isExternal = hasExternalServers(settings)
  const what = isExternal ? 'external servers' : 'federation'
  const text = errorMessageOf(error)
  if (kubernetesError.is(error, 'SERVERS_NOT_READY'))
    return isExternal ? { level: 'warning', what, text: `not checked: ${missingPodReason(settings)}` } : NO_SERVER_READY
  if (kubernetesError.is(error, 'MANAGEMENT_TOKEN_MISSING')) return unusableToken(settings, text)
  if (PRIMARY_REPLACED.test(text)) {
    const pod = await connection.pod().catch(() => `${settings.name}-server-0`)
    const exec = `kubectl ${connection.tools.flags.join(' ')} exec ${pod} --container consul`
    const how = isExternal
      ? 'on a server: hanse federation status -token-file DATA_DIR/recovery.token'
      : `by running: ${exec} -- hanse federation status -token-file ${RECOVERY_TOKEN}`
    const hint = `before deciding how to proceed, inspect the new primary ${how}`
    return { level: 'problem', what: 'federation', text, hint }
  }
  if (clientError.is(error, 'API_STATUS') && isAclNotFound(text)) {
    const { secretName } = managementTokenSecretRef(settings)
    if ((await connection.access().catch(() => undefined)) === 'management-token')
      return unusableToken(settings, `the servers do not recognize the token in Secret "${secretName}"`)
  }
  const isUnreachable =
    clientError.is(error, 'API_UNREACHABLE', 'API_TIMEOUT') || kubernetesError.is(error, 'TUNNEL_FAILED')
  // Even if the user is denied, because the status must not pass without having asked the servers.
  if (!isExternal || !isUnreachable || isDenied(error)) return { ...failureFinding(what, error), level: 'problem' }
  const hint = `check that the servers are running, that pods can reach their port ${settings.servers.port}, and the values externalServers.hosts, tlsServerName and global.tls.caCert`
  return { level: 'problem', code: 'EXTERNAL_SERVERS_UNREACHABLE', what, text, hint }
}

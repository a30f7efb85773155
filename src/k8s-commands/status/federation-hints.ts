/**
 * Replaces the servers' hints that refer to files and processes with what to do in a cluster. Pure.
 */
import type { FederationStatus } from '#client'
import { LOCAL_CA_HINT } from '#kubernetes'

const DISK_HINT = "enlarge the server's PersistentVolumeClaim, or delete old backups and audit logs from its volume"

const HINTS: Readonly<Record<string, string>> = {
  GATEWAY_MISSING: 'set meshGateway.enabled, and check that a mesh gateway pod is ready in both clusters',
  SERVER_FAILED: 'check why these server pods are not running',
  TUNNEL_GATEWAY_MISSING:
    'set global.federation.outboundOnly in that cluster, and check that a mesh gateway pod is ready there',
  TUNNELS_NOT_ACCEPTED: "set meshGateway.acceptTunnels=true in the primary's cluster",
  DISK_FULL: DISK_HINT,
  DISK_LOW: DISK_HINT,
}

/** Returns the hint for a problem of `hanse federation status`. */
export function kubernetesHintOf({ Code, Message, Hint, Remedy }: FederationStatus['Problems'][number]): string {
  if (Remedy.some(({ Args }) => Args.includes('-invitation-file')))
    return `${Hint}. Instead of the last command, a cluster can get the invitation in its Secret: see docs/guides/federate.md`
  if (Code === 'OWN_DATA' && Remedy.some(({ Args }) => Args.includes('-invited')))
    return 'run "hanse k8s federate" again: it prints the data, the value of -keep-data that merges it, and the command that discards it'
  if (['CA_ENDS', 'CA_EXPIRED'].includes(Code) && Message.includes('Local CA')) return LOCAL_CA_HINT
  if (Code === 'CERTIFICATE_ENDS' && Message.includes('cert_file"'))
    return 'the controller renews this certificate unless you supply it, so check its log. If the CA expires too, run: hanse federation rotate local-ca'
  return (
    HINTS[Code] ??
    Hint.replaceAll('"primary_gateways"', 'global.federation.primaryGateways')
      .replaceAll('HTTPS_PROXY', 'global.federation.httpsProxy')
      .replaceAll("the tunnel agent's log", 'the log of the container "tunnel" of the mesh gateway pods')
      .replace(/(To see (?:its dial error|the tunnel), .*: hanse) federation status$/, '$1 k8s status')
  )
}

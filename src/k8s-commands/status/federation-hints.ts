/**
 * Replaces the servers' hints that refer to files and processes with what to do in a cluster. Pure.
 */
import { type FederationStatus, resolveProblemData } from '#client'
import { LOCAL_CA_HINT } from '#kubernetes'

const DISK_HINT = "enlarge the server's PersistentVolumeClaim, or delete old backups and audit logs from its volume"

const HINTS: Readonly<Record<string, string>> = {
  GATEWAY_MISSING: 'set meshGateway.enabled, and check that a mesh gateway pod is ready in both clusters',
  PEERING_GATEWAY_MISSING: 'set meshGateway.enabled, and check that a mesh gateway pod is ready',
  PEERING_TERMINATED:
    'delete its PeeringAcceptor or PeeringDialer, or else run hanse peering delete. To peer again, run hanse k8s peer afterwards',
  SERVER_FAILED: 'check why these server pods are not running',
  TUNNEL_GATEWAY_MISSING:
    'set global.federation.outboundOnly in that cluster, and check that a mesh gateway pod is ready there',
  TUNNELS_NOT_ACCEPTED: "set meshGateway.acceptTunnels=true in the primary's cluster",
  DISK_FULL: DISK_HINT,
  DISK_LOW: DISK_HINT,
}

/** What a setting or a log is called in a cluster. */
const NAMES = [
  ['"primary_gateways"', 'global.federation.primaryGateways'],
  ['HTTPS_PROXY', 'global.federation.httpsProxy'],
  ["the tunnel agent's log", 'the log of the container "tunnel" of the mesh gateway pods'],
] as const

/** Returns the hint for a problem of `hanse federation status`. */
export function kubernetesHintOf(problem: FederationStatus['Problems'][number]): string {
  const { Code, Hint, Remedy } = problem
  const { Certificate, Reason } = resolveProblemData(problem)
  if (Remedy.some(({ Args }) => Args.includes('-invitation-file')))
    return `${Hint}. Instead of the last command, a cluster can get the invitation in its Secret: see docs/guides/federate.md`
  if (Code === 'OWN_DATA' && Remedy.some(({ Args }) => Args.includes('-invited')))
    return 'run "hanse k8s install" or "hanse k8s federate" again: it prints the data, the value of -keep-data that merges it, and the command that discards it'
  if (['CA_ENDS', 'CA_EXPIRED'].includes(Code) && Certificate === 'local CA') return LOCAL_CA_HINT
  if (Code === 'CERTIFICATE_ENDS' && ['server', 'https', 'grpc'].includes(Certificate))
    return 'the controller renews this certificate unless you supply it, so check its log. If the CA expires too, run: hanse federation rotate local-ca'
  const hint = HINTS[Code] ?? NAMES.reduce((text, [name, inCluster]) => text.replaceAll(name, inCluster), Hint)
  const isOfTunnel = Code === 'TUNNEL_DOWN' || Reason === 'behind-hub'
  return isOfTunnel ? hint.replaceAll('hanse federation status', 'hanse k8s status') : hint
}

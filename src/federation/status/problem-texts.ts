/**
 * Maps symptoms, such as a gossip mismatch or a failed dial, to their cause and the setting to change.
 *
 * No I/O. The messages name the setting on both sides and never contain key material.
 */

import { isAclNotFound } from '#base'
import { failureReasonOf } from '#client'
import type { FollowedPrimary } from '#codec'
import type { ConfigMismatchEvent } from '#gossip'
import { netError, stalledHandshakeHint } from '#net'
import { FOLLOW_PRIMARY_TOKEN_HINT, LOCAL_TOKEN_DELETION_WARNING } from '../errors.ts'
import { invitationSteps, remedy } from './remedy.ts'
import type { FederationProblem } from './status.ts'

/** The local settings that the messages refer to. */
export interface DiagnosisContext {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly domain: string
  /** Whether servers dial each other without mesh gateways. */
  readonly isDirect?: boolean
}

/** Extracts the datacenter from a WAN member name, `<node>.<dc>`. */
export function datacenterOfMember(node: string | undefined): string | undefined {
  const dot = node?.indexOf('.') ?? -1
  return node === undefined || dot < 0 ? undefined : node.slice(dot + 1)
}

const peerOf = ({ node }: ConfigMismatchEvent, { datacenter, primaryDatacenter }: DiagnosisContext) =>
  datacenterOfMember(node) ?? (datacenter === primaryDatacenter ? undefined : primaryDatacenter)

function describePeer(event: ConfigMismatchEvent, context: DiagnosisContext): string {
  const other = peerOf(event, context)
  const at = event.address ? ` (${event.address})` : ''
  return other === undefined || other === context.datacenter ? `another datacenter${at}` : `datacenter "${other}"${at}`
}

/** Explains a configuration mismatch that gossip detected. */
export function diagnoseConfigMismatch(event: ConfigMismatchEvent, context: DiagnosisContext): FederationProblem {
  const own = `datacenter "${context.datacenter}"`
  const other = describePeer(event, context)
  const sides = { Datacenter: context.datacenter, Peer: peerOf(event, context) ?? '' }
  switch (event.kind) {
    case 'encryption-key':
      return {
        Code: 'GOSSIP_KEY_DIFFERS',
        ...sides,
        Message: `Gossip encryption key (setting "encrypt"): ${own} and ${other} have different keys`,
        Hint: `install the primary's key (gossipEncryptionKey in the federation secret) in ${context.datacenter === context.primaryDatacenter ? other : own} while its servers are running. Run: hanse keyring -install KEY, then hanse keyring -use KEY. Changing "encrypt" is not enough, because a server ignores that setting once it has a keyring`,
      }
    case 'encryption-missing-here':
      return {
        Code: 'GOSSIP_KEY_MISSING_HERE',
        ...sides,
        Message: `Gossip encryption key (setting "encrypt"): ${other} has a key, but ${own} has none`,
        Hint: `set "encrypt" in ${own} to the primary's key (gossipEncryptionKey in the federation secret), and restart its servers`,
      }
    case 'encryption-missing-there':
      return {
        Code: 'GOSSIP_KEY_MISSING_THERE',
        ...sides,
        Message: `Gossip encryption key (setting "encrypt"): ${own} has a key, but ${other} has none`,
        Hint: `set "encrypt" in ${other} to the same key, and restart its servers`,
      }
    case 'datacenter-name':
      return {
        Code: 'DATACENTER_NAME_TAKEN',
        Message: `Datacenter name (setting "datacenter"): two datacenters are named "${datacenterOfMember(event.node) ?? context.datacenter}": ${event.detail}`,
        Hint: 'give each datacenter in the federation a unique name',
      }
    case 'wrong-datacenter':
      return {
        Code: 'LAN_WRONG_DATACENTER',
        Message: `LAN pool: ${event.detail}`,
        Hint: 'a LAN pool spans a single datacenter: join other datacenters with retry_join_wan, or through their mesh gateways (primary_gateways)',
      }
    case 'another-ca':
      return {
        Code: 'LAN_ANOTHER_CA',
        Message: `LAN pool: ${event.detail}`,
        Hint: 'issue the certificates of all servers in a datacenter from the same CA (tls.internal_rpc.ca_file). After "rotate local-ca", copy local-ca/state.json from the data directory of another server',
      }
    case 'not-a-server':
      return {
        Code: 'WAN_NOT_A_SERVER',
        Message: `WAN pool: ${event.detail}`,
        Hint: 'only servers may join the WAN pool: join client agents to the LAN pool of their datacenter',
      }
    case 'address-not-allowed':
      return {
        Code: 'ADDRESS_NOT_ALLOWED',
        Message: `Gossip: ${event.detail}`,
        Hint: 'if the node is legitimate, add its network to serf_lan_allowed_cidrs (LAN pool) or serf_wan_allowed_cidrs (WAN pool)',
      }
    case 'node-id':
      return {
        Code: 'NODE_ID_TAKEN',
        Message: `Node ID or node name (settings "node_id", "node_name"): ${event.detail}`,
        Hint: 'give each node a unique ID and name; a copied data directory contains the ID of the original node',
      }
  }
}

/**
 * Explains that only one of two datacenters has ACLs enabled.
 * @param here - true if the local datacenter has ACLs enabled, false if `datacenter` has
 */
export function diagnoseAclEnabledMismatch(
  datacenter: string,
  here: boolean,
  context: DiagnosisContext,
): FederationProblem {
  const own = `datacenter "${context.datacenter}"`
  const other = `datacenter "${datacenter}"`
  const [has, lacks] = here ? [own, other] : [other, own]
  return {
    Code: here ? 'ACL_MISSING_THERE' : 'ACL_MISSING_HERE',
    Message: `ACLs (setting "acl.enabled"): enabled in ${has} but not in ${lacks}, so requests from ${lacks} carry no token and are denied in ${has}`,
    Hint: `set "acl.enabled" in ${lacks}, or disable ACLs in every datacenter. To enable ACLs in a secondary, also set "acl.tokens.replication" (replicationToken in the federation secret)`,
  }
}

/**
 * Whether the primary lost its data and restarted with a new store, as opposed to being replaced by another cluster:
 * the cluster ID is the same, and only the stored data differs. A primary without a CA has no cluster ID.
 */
export function wasPrimaryReinitialized({
  ClusterID,
  Offered,
}: Pick<FollowedPrimary, 'ClusterID' | 'Offered'>): boolean {
  return ClusterID === '' || ClusterID === Offered
}

/** @param choices - comes first, because scripts read the cluster ID from it */
function followRemedy(choices: string, Datacenter: string, cluster: string, isInvited: boolean) {
  const flags = ['-keep', ...(isInvited ? ['-invited'] : []), '-primary-token-file', 'GLOBAL_TOKEN_FILE']
  const { Hint, Remedy } = remedy('To keep the data with ACLs', {
    Datacenter,
    Args: ['federation', 'follow-primary', ...flags, cluster],
    Token: 'local',
  })
  return { Hint: `${choices}. ${Hint}`, Remedy }
}

/** Explains that the current primary is not the cluster that this datacenter has been replicating from. */
export function diagnoseReplacedPrimary(
  unacceptedPrimary: FollowedPrimary,
  { datacenter, primaryDatacenter }: DiagnosisContext,
  isInvited = false,
): FederationProblem {
  const { ClusterID, Offered, OfferedAt } = unacceptedPrimary
  const [now, before] = wasPrimaryReinitialized(unacceptedPrimary)
    ? [' with a reinitialized data store', 'the previous data store']
    : ['', `cluster "${ClusterID}"`]
  return {
    Code: 'PRIMARY_REPLACED',
    Message: `Primary datacenter "${primaryDatacenter}" was replaced by cluster "${Offered}"${now} (first seen at ${OfferedAt}). Datacenter "${datacenter}" used to replicate from ${before}, so it retains its data and has stopped replicating`,
    ...followRemedy(
      `restore the primary from its snapshot, or stop it and promote a secondary; both keep your intentions and ACLs. You can also accept the new primary. If you accept it, the primary's data replaces the local data, and ${LOCAL_TOKEN_DELETION_WARNING}. To accept it, run: hanse federation follow-primary ${Offered} ${FOLLOW_PRIMARY_TOKEN_HINT}`,
      datacenter,
      Offered,
      isInvited,
    ),
  }
}

/**
 * Explains that replication has not started because it would delete locally created data.
 * @param amount - a description of that data
 */
export function diagnoseLocalDataConflict(
  { Offered }: FollowedPrimary,
  amount: string,
  { datacenter, primaryDatacenter }: DiagnosisContext,
  isInvited = false,
): FederationProblem {
  const keeping = isInvited
    ? 'to review the data, run in this datacenter: hanse federation follow-primary -dry-run (without ACLs, -keep then merges it)'
    : `to keep the data, run in this datacenter: hanse federation follow-primary -keep ${Offered}`
  return {
    Code: 'OWN_DATA',
    Message: `Replication from primary datacenter "${primaryDatacenter}" has not started, because it would delete data created in datacenter "${datacenter}": ${amount}`,
    ...followRemedy(
      `${keeping}; to discard it, run: hanse federation follow-primary ${Offered} ${FOLLOW_PRIMARY_TOKEN_HINT}. If you discard the data, ${LOCAL_TOKEN_DELETION_WARNING}`,
      datacenter,
      Offered,
      isInvited,
    ),
  }
}

/**
 * Explains that replication is failing although the primary is reachable.
 * @param reasons - the error of each replicated type
 */
export function diagnoseReplicationFailure(
  reasons: Readonly<Record<string, string>>,
  { datacenter, primaryDatacenter }: DiagnosisContext,
  isInvited = false,
): FederationProblem {
  const types = new Map<string, string[]>()
  for (const [type, reason] of Object.entries(reasons)) types.set(reason, [...(types.get(reason) ?? []), type])
  const each = [...types].map(([reason, names]) => `${names.join(', ')}: ${reason}`)
  const affected = [
    ...('config-entries' in reasons || 'blocks' in reasons ? ['intentions'] : []),
    ...(Object.keys(reasons).some((type) => type.startsWith('acl-'))
      ? ['ACLs (except global tokens, which are still checked against the primary)']
      : []),
  ]
  const isDenied = isAclNotFound(each.join()) || /Permission denied|replication token/.test(each.join())
  const revocations = affected.length === 0 ? '' : `revocations of ${affected.join(' and ')} are not applied, and `
  return {
    Code: 'NOT_COPIED',
    Reason: failureReasonOf(each.join()),
    Message: `Replication from primary datacenter "${primaryDatacenter}" is failing, so ${revocations}changes do not reach "${datacenter}". Errors by data type: ${each.join('; ')}`,
    Hint: isDenied
      ? `give "${datacenter}" a replication token that is valid in "${primaryDatacenter}" and can read everything. To set the token, run: hanse acl set-agent-token replication TOKEN`
      : `check the health and the logs of the servers in "${primaryDatacenter}"`,
    ...(isDenied &&
      isInvited &&
      remedy(`to give "${datacenter}" a new credential`, ...invitationSteps(primaryDatacenter, datacenter))),
  }
}

/** Explains that some of the primary's records cannot be decoded or written. Their old replicas are retained. */
export function diagnoseUnreadableRecords(
  records: readonly string[],
  { primaryDatacenter }: DiagnosisContext,
): FederationProblem {
  return {
    Code: 'RECORD_NOT_COPIED',
    Message: `Some records of primary datacenter "${primaryDatacenter}" cannot be replicated (others are unaffected): ${records.join('; ')}`,
    Hint: `change these records in "${primaryDatacenter}", or upgrade both datacenters to the same version`,
  }
}

/** Reports failed servers in a datacenter that still has live ones. */
export function diagnoseFailedServers(
  datacenter: string,
  dead: readonly { readonly node: string; readonly address: string }[],
): FederationProblem {
  const [only] = dead.length === 1 ? dead : []
  const names = dead.map(({ node, address }) => `"${node}" at ${address}`)
  return {
    Code: 'SERVER_FAILED',
    ...(only && { Server: only.node, Address: only.address }),
    Message: `Failed servers in datacenter "${datacenter}": ${names.join(', ')}`,
    Hint: 'restart the failed servers; to remove one permanently, run in its datacenter: hanse force-leave NAME',
  }
}

/** How to replace the CA in the `tls` settings without a rotation. */
export const REPLACE_CA_HINT =
  'create a new CA with "hanse tls ca create", add it to "ca_file" on every server and client agent, then issue their certificates from it. Run "hanse reload" after each step. See docs/reference/rotate-by-hand.md#replace-the-server-ca'

const CERTIFICATE_FAILURES = new Set(['DIAL_UNKNOWN_CA', 'DIAL_REJECTED', 'DIAL_EXPIRED', 'DIAL_NAME_MISMATCH'])

/**
 * Explains a failed dial or call to a server in another datacenter.
 *
 * @param code - a #net error code
 * @param through - the local mesh gateway's "host:port" if it accepted the connection, so that the failure is beyond it
 * @param address - the "host:port" that was dialed
 */
export function diagnoseDialFailure(
  code: string,
  error: string,
  datacenter: string,
  context: DiagnosisContext,
  through?: string,
  address = '',
): FederationProblem {
  const known = netError.codes.find((each) => each === code)
  const own = `datacenter "${context.datacenter}"`
  const other = `datacenter "${datacenter}"`
  const stalled = stalledHandshakeHint(error)
  const orElse = (hint: string) => (stalled ? `${stalled}. Otherwise, ${hint}` : hint)
  if (context.isDirect && !CERTIFICATE_FAILURES.has(code)) {
    return {
      Code: 'DATACENTER_SILENT',
      Message: `The servers of ${other} do not respond: ${error}`,
      Hint: orElse(
        `check that the servers of "${datacenter}" are running, that their server port is reachable from here at their WAN address (advertise_addr_wan), and that both datacenters have the same TLS settings`,
      ),
    }
  }
  if (through !== undefined && (known === 'DIAL_CLOSED' || known === 'DIAL_TIMEOUT')) {
    // The local gateway accepts the connection, so an address that drops all packets stalls the handshake too.
    const ofMtu = stalled ? '. If it is, the path may drop large packets: check its MTU' : ''
    return {
      Code: 'DATACENTER_SILENT',
      Message: `The mesh gateways and servers of ${other} do not respond through the local mesh gateway at "${through}": ${error}`,
      Hint: `check that a mesh gateway and a server are running in "${datacenter}", and that the gateway's WAN address is reachable from here${ofMtu}`,
    }
  }
  switch (known) {
    case 'DIAL_UNKNOWN_CA':
    case 'DIAL_REJECTED':
      return {
        Code: 'CA_DIFFERS',
        Reason: failureReasonOf(error),
        Message: `Certificate authority (setting "ca_file"): ${own} and ${other} do not trust the same CA: ${error}`,
        Hint: "issue the certificates of every datacenter from the primary's CA (caCert and caKey in the federation secret)",
      }
    case 'DIAL_EXPIRED':
      return {
        Code: 'CERTIFICATE_EXPIRED',
        Reason: 'expired',
        Message: `Server certificate (setting "cert_file") of ${other}: ${error}`,
        Hint: error.includes('its CA')
          ? REPLACE_CA_HINT
          : `to create a new certificate for ${other}, run: hanse tls cert create -server -dc ${datacenter}`,
      }
    case 'DIAL_NAME_MISMATCH':
      return {
        Code: 'CERTIFICATE_NAME',
        Message: `Server certificate (setting "cert_file") of ${other}: ${error}`,
        Hint: context.isDirect
          ? `the certificate needs the name server.${datacenter}.${context.domain}. To create such a certificate, run: hanse tls cert create -server -dc ${datacenter}`
          : `the certificate needs the names server.${datacenter}.${context.domain} and *.server.${datacenter}.${context.domain}. To create such a certificate, run: hanse tls cert create -server -dc ${datacenter} -node '*'`,
      }
    case 'DIAL_REFUSED':
    case 'DIAL_TIMEOUT':
    case 'DIAL_UNREACHABLE':
      return {
        Code: 'GATEWAY_UNREACHABLE',
        Address: address,
        Message: `Mesh gateway on the path to ${other}: ${error}`,
        Hint: orElse(gatewayHint(datacenter, context)),
      }
    case 'DIAL_PROXY':
      return {
        Code: 'GATEWAY_UNREACHABLE',
        Address: address,
        Message: `HTTP proxy on the path to ${other}: ${error}`,
        Hint: `check that the proxy in HTTPS_PROXY is running, accepts the credentials, and allows CONNECT to the gateways' port; ${gatewayHint(datacenter, context)}`,
      }
    case 'DIAL_CLOSED':
    case 'DIAL_ALPN':
    case 'DIAL_TLS':
      return {
        Code: 'GATEWAY_WRONG',
        Message: `Mesh gateway on the path to ${other}: ${error}`,
        Hint: `${gatewayHint(datacenter, context)}. Possible causes: the address is not a mesh gateway, the gateway belongs to another datacenter, or the servers behind the gateway are down`,
      }
    case 'REMOTE_DC_UNREACHABLE':
      return {
        Code: 'GATEWAY_MISSING',
        Message: `No mesh gateway on the path to ${other} is known in ${own}: ${error}`,
        Hint: `start a mesh gateway in ${own} and check that it is healthy: hanse connect proxy -gateway=mesh -register -expose-servers`,
      }
    default: {
      // A ping times out before its connection's handshake does, and so hides that the handshake has stalled.
      const ofMtu = known === 'RPC_TIMEOUT' ? ', and that the path does not drop large packets (MTU)' : ''
      return {
        Code: 'DATACENTER_SILENT',
        Message: `The servers of ${other} do not respond through the mesh gateways: ${error}`,
        Hint: orElse(`check that the servers are running${ofMtu}; ${gatewayHint(datacenter, context)}`),
      }
    }
  }
}

/** Adds the advice for a secondary that has connected to the primary, but that the primary has never reached. */
export function withOneWayHint(problem: FederationProblem, secondary: string): FederationProblem {
  if (!['DATACENTER_SILENT', 'GATEWAY_UNREACHABLE', 'GATEWAY_WRONG'].includes(problem.Code)) return problem
  const Hint = `"${secondary}" has sent its gateways' addresses, but this server has not reached it since it started. If "${secondary}" accepts no inbound connections, make it outbound-only, as "hanse k8s install -outbound-only" does: see docs/guides/outbound-only.md. If it does, ${problem.Hint}`
  return { ...problem, Hint }
}

function gatewayHint(datacenter: string, { datacenter: own, primaryDatacenter }: DiagnosisContext): string {
  return datacenter === primaryDatacenter && own !== primaryDatacenter
    ? `check that the mesh gateways of "${datacenter}" are running, and that "primary_gateways" in datacenter "${own}" has their addresses`
    : `check that the mesh gateways of "${own}" and "${datacenter}" are running, and that their WAN addresses are reachable`
}

/**
 * Finds the reasons why a release cannot use a datacenter's servers. The controller and `hanse k8s preflight` share it.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { foldCase, SECOND_MS, withoutBrackets } from '#base'
import { AGENT_MEMBERS_RESOURCE, AGENT_SELF_RESOURCE, clientError, type HttpClient } from '#client'
import { type AttachedClusters, bool, type Infer, int, type KubernetesCluster, string, struct } from '#codec'
import { isSameInstallation } from '#mesh'
import { secretNames } from '../api/object-names.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { readAttachedClusters } from './cluster-claim.ts'
import { findOverlap, type PodNetwork } from './pod-network.ts'

/** Why a combination cannot work, and what to change. */
export interface Refusal {
  readonly text: string
  readonly hint: string
}

/** The release that wants to attach. */
export interface Candidate {
  readonly settings: ControllerSettings
  readonly claim: KubernetesCluster
  /** Undefined without sidecar injection, when no proxy dials the cluster's pods. */
  readonly network: PodNetwork | undefined
  /** Set by the controller, which uses only servers that have completed a handshake on `grpcPort`. */
  readonly hasProbedGrpc?: boolean
}

const ServerConfig = struct('DebugConfig', {
  ServerMode: bool,
  Datacenter: string,
  Domain: string,
  ACLsEnabled: bool,
  ConnectEnabled: bool,
  GRPCPort: int,
  GRPCTLSPort: int,
  Defaults: struct('Defaults', { acceptsClusters: bool, meshAddresses: bool }),
})
type ServerConfig = Infer<typeof ServerConfig>
const SERVER_CONFIG = { path: AGENT_SELF_RESOURCE.path, kind: struct('Self', { DebugConfig: ServerConfig }) }

const ALIVE = 1
const CONNECT_TIMEOUT_MS = 5 * SECOND_MS
/** Every server since 0.6.0 has this gossip tag. */
const SUPPORTED_TAG = 'ft_bl'
const UPGRADE_HINT =
  'upgrade the servers to 0.6.0 and restart the proxies, or stop all servers, start the new ones on the same data and restart all proxies; see docs/upgrading/README.md#releases-before-060'

/**
 * Compares a release with the servers and the other clusters. Changes nothing.
 * @param client - a client with the management token
 * @throws the client's errors, if the servers cannot be asked
 */
export async function findRefusals(client: HttpClient, candidate: Candidate): Promise<readonly Refusal[]> {
  const { settings, network } = candidate
  try {
    const attached = await readAttachedClusters(client, { pods: network !== undefined })
    if (attached === undefined) {
      const hint = `"hanse takeover" replaces Consul servers. With Hanse, ${UPGRADE_HINT}`
      return [{ text: 'the servers run Consul, or Hanse before 0.6.0', hint }]
    }
    const config = (await client.get(SERVER_CONFIG)).DebugConfig
    if (!config.ServerMode)
      return [{ text: 'a host is a client agent', hint: 'list only servers in externalServers.hosts' }]
    return [
      ...(await checkVersions(client)),
      ...checkConfig(settings, config),
      ...(await checkGrpcPort(candidate, config, client)),
      ...checkOtherClusters(candidate, attached),
    ]
  } catch (error) {
    if (!isAccessDenied(error)) throw error
    const text = settings.acls.manage
      ? `the servers do not accept the token in Secret "${secretNames(settings).bootstrapToken.secretName}" as a management token`
      : 'the servers enforce ACLs, but global.acls.manageSystemACLs is false'
    const hint =
      'set global.acls.manageSystemACLs, and global.acls.bootstrapToken to a token with the policy "global-management"'
    return [{ text, hint }]
  }
}

/** Whether the servers have rejected a request's token. */
export const isAccessDenied = (error: unknown): boolean =>
  clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 403

async function checkVersions(client: HttpClient): Promise<readonly Refusal[]> {
  const outdated = (await client.get(AGENT_MEMBERS_RESOURCE)).find(
    ({ Status, Tags }) => Status === ALIVE && Tags['role'] === 'consul' && Tags[SUPPORTED_TAG] !== '1',
  )
  return outdated ? [{ text: `server "${outdated.Name}" runs a release before 0.6.0`, hint: UPGRADE_HINT }] : []
}

const hasProxies = ({ injection, meshGateway, gateways }: ControllerSettings): boolean =>
  injection.enabled || meshGateway.enabled || gateways.length > 0

function* checkConfig(settings: ControllerSettings, config: ServerConfig): Generator<Refusal> {
  if (!config.Defaults.acceptsClusters) {
    yield {
      text: 'the servers do not accept Kubernetes clusters',
      hint: 'set accept_kubernetes_clusters = true on all servers, or upgrade them to 0.7.0, where that is the default',
    }
  }
  // Servers of 0.6.0 may lack mesh addresses. A denied caller then falls back to plaintext, which these features admit.
  const { allowAuditMode, allowPortExceptions } = settings.injection
  if ((allowAuditMode || allowPortExceptions) && !config.Defaults.meshAddresses) {
    yield {
      text: 'audit mode and port exceptions would admit denied callers, because the servers lack mesh addresses',
      hint: 'set connectInject.allowAuditMode and allowPortExceptions to false, or first upgrade the servers to 0.7.0',
    }
  }
  const normalized = (name: string) => foldCase(name).replace(/\.$/, '')
  const names = { datacenter: normalized(config.Datacenter), domain: normalized(config.Domain) }
  for (const key of ['datacenter', 'domain'] as const) {
    if (names[key] === normalized(settings[key])) continue
    yield {
      text: `the servers' ${key} is "${names[key]}", not "${settings[key]}"`,
      hint: `set global.${key} to "${names[key]}"`,
    }
  }
  if (settings.acls.manage && !config.ACLsEnabled)
    yield { text: 'the servers have ACLs disabled', hint: 'enable them, or set global.acls.manageSystemACLs to false' }
  if (hasProxies(settings) && !config.ConnectEnabled)
    yield { text: 'the servers have the service mesh disabled', hint: 'set connect.enabled = true on all servers' }
}

async function checkGrpcPort(
  { settings, hasProbedGrpc }: Candidate,
  { GRPCPort, GRPCTLSPort }: ServerConfig,
  client: HttpClient,
): Promise<readonly Refusal[]> {
  const { grpcPort, dnsProxy } = settings.externalServers
  if (!hasProxies(settings) && !dnsProxy) return []
  const [key, port, otherKind] = settings.tls.enabled
    ? ['ports.grpc_tls', GRPCTLSPort, GRPCPort]
    : ['ports.grpc', GRPCPort, GRPCTLSPort]
  if (port <= 0) return [{ text: `the servers' ${key} is closed`, hint: `set ${key} on all servers` }]
  // A load balancer or a node port may translate the number.
  if (grpcPort === port || (grpcPort !== otherKind && (hasProbedGrpc || (await acceptsConnections(client, grpcPort)))))
    return []
  return [{ text: `the servers' ${key} is ${port}, not ${grpcPort}`, hint: `set externalServers.grpcPort to ${port}` }]
}

async function acceptsConnections({ address }: HttpClient, port: number): Promise<boolean> {
  const socket = connect({ host: withoutBrackets(new URL(address).hostname), port })
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) })
    return true
  } catch {
    return false
  } finally {
    socket.destroy()
  }
}

function* checkOtherClusters({ claim, network }: Candidate, attached: AttachedClusters): Generator<Refusal> {
  const ifGone = (name: string) =>
    `if that installation no longer exists, run: hanse operator kubernetes remove ${name}`
  const holder = attached.Clusters?.find(({ Name }) => Name === claim.Name)
  if (holder !== undefined && !isSameInstallation(holder, claim)) {
    const where = holder.UID === claim.UID ? 'this' : 'another'
    yield {
      text: `the name "${claim.Name}" is held by release "${holder.Release}" in ${where} cluster`,
      hint: `install with another externalServers.clusterName; ${ifGone(claim.Name)}`,
    }
  }
  const overlap = network && findOverlap(network, claim.UID, attached)
  if (overlap === undefined) return
  const { own, other, cluster } = overlap
  const where = cluster === '' ? 'the cluster that runs the servers' : `cluster "${cluster}"`
  const hint = 'give the clusters distinct pod networks, or make them separate datacenters'
  yield {
    text: `pod addresses overlap: ${own} here, and ${other} in ${where}`,
    hint: cluster === '' ? hint : `${hint}; ${ifGone(cluster)}`,
  }
}

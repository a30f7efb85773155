/**
 * Implements `hanse k8s peer`. Each step starts from what the clusters have, so an interrupted run can be repeated.
 */
import { HANSE_VERSION } from '#base'
import type { PeeringInfo } from '#codec'
import {
  CONSUL_API_GROUP,
  type ControllerSettings,
  type HelmValues,
  type KubeResourceType,
  kubernetesError,
  PEERING_ACCEPTORS,
  PEERING_DIALERS,
  PEERING_VERSION_ANNOTATION,
  type PeeringResource,
  peeringVersionOf,
  readPeering,
  type Secret,
} from '#kubernetes'
import { isPeerName } from '#mesh'
import { type ClusterConnection, withClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { findRelease, readHelmValues, readReleaseSettings } from '../cluster/releases.ts'
import { syncProblemOf } from '../cluster/unsynced-resources.ts'
import { waitForLoadBalancer } from '../federate/federate-load-balancer.ts'
import { planPlatformValues } from '../federate/federate-platform.ts'
import { POD_TIMEOUT_MS, type VerifyingDependencies } from '../federate/federate-verify.ts'
import { type InstallDependencies, waitFor } from '../helm/install.ts'
import { upgradeRelease } from '../upgrade/upgrade.ts'

const ROLLOUT_TIMEOUT_MS = 600_000
const PEERING_TIMEOUT_SECONDS = 120

/** One of the two clusters. */
export interface ClusterToPeer {
  readonly tools: ClusterTools
  /** The name under which the other cluster knows this one. */
  readonly name: string | undefined
  readonly valuesFiles: readonly string[]
  readonly set: readonly string[]
}

export interface PeerOptions {
  readonly acceptor: ClusterToPeer
  readonly dialer: ClusterToPeer
  readonly release: string
  readonly chart: string
  readonly allowPublicLoadBalancer: boolean | undefined
  /** By default, a call is verified if both releases support the test. */
  readonly verify: boolean | undefined
}

export interface PeerDependencies extends VerifyingDependencies {
  readonly report: (findings: readonly Finding[]) => void
}

interface Side extends ClusterToPeer {
  readonly role: 'acceptor' | 'dialer'
  readonly settings: ControllerSettings
  /** This cluster's name for the other one. */
  readonly peer: string
}

const refused = (reason: string, advice: string) => kubernetesError('PEER_REFUSED', { reason, advice })

/** Each side is named after its datacenter or, if both datacenters have the same name, after its context. */
async function readSides({ acceptor, dialer, release }: PeerOptions): Promise<readonly [Side, Side]> {
  const read = async (role: Side['role'], cluster: ClusterToPeer) => ({
    ...cluster,
    role,
    settings: await readReleaseSettings(release, cluster.tools),
  })
  const [one, other] = await Promise.all([read('acceptor', acceptor), read('dialer', dialer)])
  const isAmbiguous = one.settings.datacenter === other.settings.datacenter
  const nameOf = ({ name, tools, settings, role }: typeof one) => {
    const chosen = name ?? (isAmbiguous ? tools.name : settings.datacenter)
    if (isPeerName(chosen)) return chosen
    const advice = `pass -${role}-name with at most 63 lower-case letters, digits and inner hyphens`
    throw refused(`${JSON.stringify(chosen)} cannot be the name of a peer`, advice)
  }
  return [
    { ...one, peer: nameOf(other) },
    { ...other, peer: nameOf(one) },
  ]
}

/** Peers two installed releases. @throws PEER_REFUSED, PEER_UNVERIFIED, UPGRADE_REFUSED, STEP_TIMEOUT, TOOL_FAILED, TOOL_MISSING */
export async function peerClusters(options: PeerOptions, dependencies: PeerDependencies): Promise<void> {
  const { print } = dependencies
  const sides = await readSides(options)
  const [acceptor, dialer] = sides
  print('1. Enabling peering and mesh gateways')
  const plans = [await planUpgrade(acceptor, options, dependencies), await planUpgrade(dialer, options, dependencies)]
  for (const [at, side] of sides.entries()) await enablePeering(side, plans[at], options, dependencies)
  await withClusterConnection(acceptor.tools, { release: options.release }, (toAcceptor) =>
    withClusterConnection(dialer.tools, { release: options.release }, (toDialer) =>
      establishPeering({ ...acceptor, connection: toAcceptor }, { ...dialer, connection: toDialer }, dependencies),
    ),
  )
  if (options.verify !== false) await verifyCalls(sides, options, dependencies)
  for (const [{ tools, peer }, other] of [sides, [dialer, acceptor]] as const)
    print(`In ${tools.name}, the peer "${peer}" is ${other.tools.name}`)
  print('A peer can call a service once an ExportedServices lists it, and a ServiceIntentions allows the caller')
}

/** @returns the values that the platform needs; undefined if the release stays as it is */
async function planUpgrade(
  side: Side,
  { release, allowPublicLoadBalancer }: PeerOptions,
  { report }: PeerDependencies,
): Promise<HelmValues | undefined> {
  const { tools, settings, role, set, valuesFiles } = side
  if (settings.peering && set.length + valuesFiles.length === 0) return undefined
  const listed = await findRelease(release, tools)
  if (listed === undefined) {
    const advice = 'set global.peering.enabled=true and meshGateway.enabled=true where you manage its values'
    throw refused(`Helm does not manage the release in ${tools.name}`, advice)
  }
  if (listed.app_version !== HANSE_VERSION)
    throw refused(`${tools.name} runs Hanse ${listed.app_version}, not ${HANSE_VERSION}`, 'run "hanse k8s upgrade"')
  if (settings.meshGateway.enabled) return {}
  const present = await readHelmValues(release, tools)
  const plan = { cluster: side, role, present, allowPublicLoadBalancer }
  const withGateways = { ...settings, meshGateway: { ...settings.meshGateway, enabled: true } }
  const { values, findings } = await planPlatformValues(plan, withGateways)
  report(findings.map((each) => ({ ...each, what: `${tools.name}: ${each.what}` })))
  if (findings.some(({ level }) => level === 'problem'))
    throw refused(`the mesh gateways of ${tools.name} need a decision`, 'follow the hint above')
  return values
}

async function enablePeering(
  { tools, role, set, valuesFiles }: Side,
  values: HelmValues | undefined,
  { release, chart }: PeerOptions,
  dependencies: PeerDependencies,
): Promise<void> {
  const { print, report } = dependencies
  if (values !== undefined) {
    const all = [...set, 'global.peering.enabled=true', 'meshGateway.enabled=true']
    await upgradeRelease(
      { tools, release, chart, values, valuesFiles, set: all, isDryRun: false, timeoutMs: ROLLOUT_TIMEOUT_MS },
      {
        ...dependencies,
        print: () => undefined,
        report: (findings) => report(findings.filter(({ level }) => level !== 'ok')),
      },
    )
  }
  const settings = await readReleaseSettings(release, tools)
  if (!settings.peering) throw refused(`${tools.name} has no custom resources`, 'set controller.enabled=true')
  await waitForLoadBalancer(role, settings, tools, dependencies)
  print(`   ${tools.name}: ${values === undefined ? 'already enabled' : 'enabled'}`)
}

export interface ConnectedSide extends Pick<Side, 'tools' | 'peer' | 'role'> {
  readonly connection: Pick<ClusterConnection, 'client'>
}

const peeringOf = ({ connection, peer }: ConnectedSide) => readPeering(connection.client, peer)
const isAlive = (peering: PeeringInfo | undefined): peering is PeeringInfo =>
  peering !== undefined && peering.State !== 'TERMINATED'

/** Moves a new token unless the clusters are peered, in either direction, and waits for the stream. */
export async function establishPeering(
  acceptor: ConnectedSide,
  dialer: ConnectedSide,
  dependencies: InstallDependencies,
): Promise<void> {
  const { print } = dependencies
  const wait = <T>(what: string, check: () => Promise<T>) => waitFor(what, check, dependencies, PEERING_TIMEOUT_SECONDS)
  const [accepted, dialed] = await Promise.all([peeringOf(acceptor), peeringOf(dialer)])
  const isPeered =
    isAlive(accepted) && isAlive(dialed) && (dialed.PeerID === accepted.ID || accepted.PeerID === dialed.ID)
  // A new token would give the name, with its exports and intentions, to another mesh.
  const taken = isAlive(dialed) ? dialer : isAlive(accepted) && accepted.State !== 'PENDING' ? acceptor : undefined
  if (taken && !isPeered) {
    const advice = `pass another -${taken === dialer ? 'acceptor' : 'dialer'}-name, or delete that peering`
    throw refused(`${taken.tools.name} already has a peering "${taken.peer}" with another mesh`, advice)
  }
  print(`2. Moving a peering token from ${acceptor.tools.name} to ${dialer.tools.name}`)
  if (isPeered) print('   The clusters are already peered')
  else await moveToken(acceptor, dialer, wait)
  print('3. Waiting for the peering to become ACTIVE')
  for (const side of [dialer, acceptor]) {
    await wait(`the peering in ${side.tools.name}`, async () => {
      const state = (await peeringOf(side))?.State
      if (state === 'ACTIVE') return
      const resource = await readResource(side)
      throw new Error((resource && syncProblemOf(resource)) ?? `its state is ${state ?? 'unknown'}`)
    })
  }
}

const kindOf = ({ role }: ConnectedSide): KubeResourceType =>
  role === 'acceptor' ? PEERING_ACCEPTORS : PEERING_DIALERS
const readResource = (side: ConnectedSide) =>
  side.tools.get<PeeringResource>([`${kindOf(side).plural}.${CONSUL_API_GROUP}`, side.peer])

/** The object goes through stdin. */
const apply = ({ tools }: ConnectedSide, object: object, ...flags: readonly string[]) =>
  tools.kubectl(['apply', '--server-side', '--field-manager=hanse-peer', ...flags, '--filename', '-'], {
    input: JSON.stringify(object),
  })

/** Creates a side's resource, or raises the version of the one that exists. */
async function applyResource(side: ConnectedSide) {
  const before = await readResource(side)
  const { name = `peering-token-${side.peer}`, key = 'token' } = before?.spec?.peer?.secret ?? {}
  const version = before ? Math.max(peeringVersionOf(before), before.status?.latestPeeringVersion ?? 0) + 1 : 1
  const { group, version: apiVersion, kind } = kindOf(side)
  const metadata = { name: side.peer, annotations: { [PEERING_VERSION_ANNOTATION]: String(version) } }
  const spec = { peer: { secret: { name, key, backend: 'kubernetes' } } }
  await apply(side, { apiVersion: `${group}/${apiVersion}`, kind, metadata, spec }, '--force-conflicts')
  return { name, key, version }
}

async function moveToken(
  acceptor: ConnectedSide,
  dialer: ConnectedSide,
  wait: <T>(what: string, check: () => Promise<T>) => Promise<T>,
): Promise<void> {
  const source = await applyResource(acceptor)
  const token = await wait(`the token in ${acceptor.tools.name}`, async () => {
    const secret = await acceptor.tools.get<Secret>(['secret', source.name])
    const encoded = secret && peeringVersionOf(secret) >= source.version && secret.data?.[source.key]
    if (encoded) return encoded
    const resource = await readResource(acceptor)
    throw new Error((resource && syncProblemOf(resource)) ?? 'the controller has not issued it yet')
  })
  const { name, key } = await applyResource(dialer)
  const owner = { apiVersion: `${CONSUL_API_GROUP}/${PEERING_DIALERS.version}`, kind: PEERING_DIALERS.kind }
  const uid = (await readResource(dialer))?.metadata.uid
  const existing = await dialer.tools.get<Secret>(['secret', name])
  if (existing && !existing.metadata.ownerReferences?.some((each) => 'uid' in each && each.uid === uid))
    throw refused(
      `Secret "${name}" in ${dialer.tools.name} does not belong to its PeeringDialer`,
      'delete it, or name a new one there',
    )
  const metadata = { name, ownerReferences: [{ ...owner, name: dialer.peer, uid }] }
  await apply(dialer, { apiVersion: 'v1', kind: 'Secret', metadata, data: { [key]: token } }, '--force-conflicts')
}

async function verifyCalls(
  sides: readonly Side[],
  { release, verify: isRequired }: PeerOptions,
  { print, warn, verify }: PeerDependencies,
): Promise<void> {
  print('4. Verifying a call in each direction with real pods')
  try {
    const options = { release, timeoutMs: POD_TIMEOUT_MS, peers: sides.map(({ peer }) => peer) }
    const findings = await verify(
      sides.map(({ tools }) => tools),
      options,
    )
    if (findings.some(({ level }) => level === 'problem')) throw kubernetesError('PEER_UNVERIFIED', {})
  } catch (error) {
    if (isRequired || !kubernetesError.is(error, 'VERIFY_UNSUPPORTED')) throw error
    warn(`Warning: ${error.message}`)
  }
}

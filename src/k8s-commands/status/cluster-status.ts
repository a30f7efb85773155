/**
 * Implements `hanse k8s status`: pod health, controller leadership and reconcile errors, config entries not synced to
 * the primary, and federation problems reported by the servers. Each problem comes with its start time and a hint.
 */

import { errorMessageOf, HOUR_MS, SECOND_MS } from '#base'
import {
  FEDERATION_STATUS_RESOURCE,
  type FederationStatus,
  findRootCauses,
  type ListedTunnel,
  listTunnels,
  type PeeringStatus,
  problemDataOf,
} from '#client'
import {
  type ConfigMap,
  type ControllerSettings,
  CUSTOM_RESOURCE_KINDS,
  type CustomResourceObject,
  hasExternalServers,
  ignoredValuesIn,
  type Lease,
  lowMemoryLimitsIn,
  MESSAGE_DEDUP_WINDOW_MS,
  type Pod,
  parseEventMessage,
  releaseRecordName,
  serviceNamingFromSettings,
} from '#kubernetes'
import { checkFailedCreates } from '../admission/failed-creates.ts'
import { type ClusterConnection, withClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterLoginOptions } from '../cluster/cluster-login.ts'
import { noRoleError } from '../cluster/cluster-login.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { hasLeader } from '../cluster/controller-progress.ts'
import { listCustomResources } from '../cluster/custom-resources.ts'
import { type Finding, failureFinding, ignoredValueFinding, isDenied, lowMemoryFinding } from '../cluster/finding.ts'
import { hasLostMemberData } from '../cluster/lost-data.ts'
import { isForbidden, listObjects } from '../cluster/mesh-pods.ts'
import { listReleaseSettings } from '../cluster/releases.ts'
import { nameResources, staysLocal, unpublishedConditionOf } from '../cluster/unsynced-resources.ts'
import { additionalDnsDomains, diagnoseDnsForwarding, readDnsForwardingTarget } from '../dns/cluster-dns.ts'
import { checkSocketBalancer } from '../platforms/socket-balancer.ts'
import { checkRestore } from '../restore/restore-objects.ts'
import { checkApiGatewayStatus } from './api-gateway-status.ts'
import { checkAuditMode } from './audit-status.ts'
import { checkEgressLabels } from './egress-status.ts'
import { checkDnsProxy, describeExternalServers } from './external-status.ts'
import { checkFailoverTargets } from './failover-checks.ts'
import { kubernetesHintOf } from './federation-hints.ts'
import { checkGatewayServices } from './gateway-status.ts'
import { checkIntentions, SIDECAR_HINT } from './intention-checks.ts'
import { checkQualifiedNameMigration } from './migration-checks.ts'
import { checkPeeringResources } from './peering-resources.ts'
import { checkMeshPods, checkReleasePolicies } from './pod-checks.ts'
import { checkKeptImages, checkPodsAndWorkloads, type KubeEvent, type Workload } from './pod-status.ts'
import { checkReleaseObjects, checkReleaseWithoutSettings, INJECTOR_DIFFERS } from './release-objects.ts'
import { explainServerFailure, lostDataFinding } from './server-failures.ts'
import { RESTART_HINT } from './uninjected-pods.ts'

/**
 * Kubernetes Events older than this are ignored. The controller repeats an Event while its problem persists, so an old
 * Event is out of date.
 */
const RECENT_MS = 2 * MESSAGE_DEDUP_WINDOW_MS

/** The reasons of the controller's Events that the table of root causes tells apart. */
const EVENT_CODES: Readonly<Record<string, string>> = {
  LocalCaEnds: 'CONTROLLER_CA_ENDS',
  ClusterRefused: 'CLUSTER_REFUSED',
}

const JUST_STARTED: Finding = {
  level: 'warning',
  what: 'federation',
  text: 'the server has just started, so it may not report silent proxies and servers yet',
  hint: 'run the command again in a minute',
}

const PEERINGS_HIDDEN: Finding = {
  level: 'warning',
  what: 'peerings',
  text: 'not checked: the token lacks peering:read',
}

interface StatusOptions extends Pick<ClusterLoginOptions, 'access'> {
  /** Whether to check application pods too. */
  readonly pods?: boolean
}

/**
 * Checks all components of a datacenter in a cluster and returns the findings.
 *
 * @param release - Helm release name; may be undefined if the namespace has only one
 */
export async function checkClusterStatus(
  tools: ClusterTools,
  release: string | undefined,
  nowMs: number,
  options: StatusOptions = {},
): Promise<readonly Finding[]> {
  let installed: readonly ControllerSettings[]
  try {
    installed = await listReleaseSettings(tools, 'here')
  } catch (error) {
    // Stop here: all other checks need the Kubernetes API too.
    const denial = isForbidden(error) ? noRoleError(tools, error) : undefined
    const hint =
      denial?.hint ??
      'check that you are logged in, and that the Kubernetes API server is running and reachable from here: run kubectl cluster-info'
    return [{ level: 'problem', what: `cluster of ${tools.name}`, text: errorMessageOf(denial ?? error), hint }]
  }
  const [settings, ...more] = installed.filter((each) => release === undefined || each.release === release)
  if (settings === undefined || more.length > 0) {
    const damaged = settings ? [] : await checkReleaseWithoutSettings(release, tools)
    if (damaged.some(({ level }) => level === 'problem')) return merged(damaged)
    const names = installed.map((each) => `"${each.release}"`).join(', ')
    const text = `${names === '' ? 'no release found' : `found ${names}`} in namespace "${tools.namespace}"`
    const hint =
      names === ''
        ? 'specify the namespace with -namespace, or install the chart'
        : 'select a release with -release, or another namespace with -namespace'
    return [{ level: 'problem', what: 'release', text, hint }]
  }
  const notes: Finding[] = []
  const warn = (line: string) =>
    void notes.push({ level: 'warning', what: 'login', text: line.replace(/^WARNING: /, '') })
  const found = await withClusterConnection(tools, { release: settings, access: options.access, warn }, (connection) =>
    checkRelease(connection, nowMs, options),
  )
  return merged(withRootCauses(withSafeRestartHints([...found, ...notes])))
}

type Check = () => Promise<readonly Finding[]>

async function checkRelease(
  connection: ClusterConnection,
  nowMs: number,
  { pods: hasPods = false }: StatusOptions,
): Promise<readonly Finding[]> {
  const { tools } = connection
  const settings = await connection.settings()
  const { injection, customResources, apiGateways, gateways } = settings
  const run = (what: string, check: Check) =>
    check().catch((error: unknown) => {
      tools.signal.throwIfAborted()
      return [failureFinding(isDenied(error) ? what : `cluster of ${tools.name}`, error)]
    })
  const failure = connection.access().then(
    () => undefined,
    (error: unknown) => error,
  )
  // The other checks report a request that fails.
  const isEmptied = failure.then((error) => error === undefined && hasLostMemberData(connection)).catch(() => false)
  // The check of the federation reports servers that are unreachable or have lost their data.
  const runWithServers = (what: string, check: Check) =>
    run(what, async () => {
      const error = await failure
      if (isDenied(error)) throw error
      return error === undefined && !(await isEmptied) ? check() : []
    })
  // `check` exists for these, so it fails even if the user is denied.
  const runOnPods = (what: string, check: Check) =>
    runWithServers(what, () =>
      check().catch((error: unknown): readonly Finding[] => {
        if (!isDenied(error)) throw error
        return [{ ...failureFinding(what, error), level: 'problem' }]
      }),
    )
  const listOwn = <T>(kinds: string) =>
    listObjects<T>(tools, kinds, '--selector', `app=consul,release=${settings.release}`)
  const allEvents = listObjects<KubeEvent>(tools, 'events')
  const events = allEvents.catch(() => [])
  const allWorkloads = listOwn<Workload>('deployments,statefulsets,daemonsets')
  const parts = [
    run('pods of the release', async () => {
      const [workloads, pods] = await Promise.all([allWorkloads, listOwn<Pod>('pods')])
      return [
        ...checkPodsAndWorkloads(workloads, pods, await events),
        ...checkKeptImages(workloads, injection.image),
        ...checkDnsProxy(settings, pods),
      ]
    }),
    // Early, because a missing object is the likeliest cause of the other problems.
    run('objects of the release', () => recordFindings(settings, tools)),
    run('federation', async () => {
      const error = await failure
      if (error !== undefined) return [await explainServerFailure(error, connection)]
      const found = await federationFindings(connection)
      if (!(await isEmptied)) return found
      // Empty servers know nothing of the proxies and datacenters that they would call ok.
      return [lostDataFinding(settings, tools), ...found.filter(({ level }) => level !== 'ok')]
    }),
    run('controller', async () => controllerFindings(settings, await events, tools, nowMs)),
    run("the controller's errors", () => allEvents.then(() => [])),
    run('workloads without pods', () => checkFailedCreates(settings, tools, hasPods)),
    customResources && run('config entries', () => configEntryFindings(tools)),
    settings.peering && run('peering resources', () => checkPeeringResources(tools)),
    customResources && run('restore', () => checkRestore(settings, tools)),
    injection.enabled && run('names', () => dnsFindings(settings, tools)),
    injection.enabled && run('audit mode', () => checkAuditMode(settings, tools)),
    injection.enabled && run('egress label', () => checkEgressLabels(connection)),
    injection.enabled && run('pod network', () => checkSocketBalancer(tools)),
    apiGateways.enabled && run('API gateways', () => checkApiGatewayStatus(settings, tools)),
    gateways.length > 0 && runWithServers('gateways', () => checkGatewayServices(connection)),
    hasPods &&
      serviceNamingFromSettings(settings).isMigrating &&
      runOnPods('namespace migration', () => checkQualifiedNameMigration(connection)),
    hasPods && runWithServers('failover', () => checkFailoverTargets(connection.client)),
    hasPods && run('NetworkPolicies', () => checkReleasePolicies(connection)),
    hasPods && runOnPods('pods in the mesh', () => checkMeshPods(connection, nowMs)),
    hasPods && customResources && runWithServers('intentions', () => checkIntentions(connection)),
  ]
  return (await Promise.all(parts)).flatMap((findings) => findings || [])
}

/** Marks the findings that follow from another. */
function withRootCauses(findings: readonly Finding[]): readonly Finding[] {
  const causes = findRootCauses(findings, ({ code = '', text, datacenter = '', what, data }) => ({
    data,
    code,
    text,
    datacenter,
    subject: what,
  }))
  return findings.map((each) => {
    const causedBy = causes.get(each)
    return causedBy === undefined ? each : { ...each, causedBy }
  })
}

/** A pod that is recreated without the injector's webhook gets no sidecar. */
function withSafeRestartHints(findings: readonly Finding[]): readonly Finding[] {
  const injector = findings.find(({ code }) => code === INJECTOR_DIFFERS)
  if (injector === undefined) return findings
  return findings.map((each) =>
    each.hint === RESTART_HINT || each.hint === SIDECAR_HINT
      ? { ...each, hint: `first restore the ${injector.what}, and only then ${each.hint}` }
      : each,
  )
}

/** Checks the objects that the chart recorded, and lists the Helm values that have no effect. */
async function recordFindings(settings: ControllerSettings, tools: ClusterTools): Promise<readonly Finding[]> {
  const record = await tools.get<ConfigMap>(['configmap', releaseRecordName(settings)])
  return [
    ...(await checkReleaseObjects(settings, record, tools)),
    ...ignoredValuesIn(record).map(ignoredValueFinding),
    ...lowMemoryLimitsIn(record).map(lowMemoryFinding),
  ]
}

/** Checks that pods can resolve mesh DNS names. */
async function dnsFindings(settings: ControllerSettings, tools: ClusterTools): Promise<readonly Finding[]> {
  if (settings.injection.dnsRedirection.byDefault) return []
  const unlessDenied = (error: unknown) => {
    if (isDenied(error)) throw error
    return undefined
  }
  const forwarded = await readDnsForwardingTarget(settings, tools).catch(unlessDenied)
  if (forwarded === undefined) return []
  const problems = await Promise.all(
    [forwarded.domain, ...additionalDnsDomains(settings)].map((domain) =>
      diagnoseDnsForwarding({ ...forwarded, domain }, tools).catch(unlessDenied),
    ),
  )
  return problems.flatMap((problem) => (problem === undefined ? [] : [{ level: 'warning', what: 'names', ...problem }]))
}

/** Merges findings that have the same level and text, since they share a cause and a fix. */
function merged(findings: readonly Finding[]): readonly Finding[] {
  const byText = new Map<string, Finding>()
  for (const finding of findings) {
    const { level, what, text, causedBy } = finding
    const key = `${level} ${level === 'ok' ? what : causedBy} ${text}`
    const before = byText.get(key)
    if (before?.what === what) continue
    byText.set(key, before === undefined ? finding : { ...before, what: `${before.what}, ${what}` })
  }
  return [...byText.values()]
}

/** Checks that the controller has a leader, and collects the latest error of each reconcile task. */
async function controllerFindings(
  { name }: ControllerSettings,
  events: readonly KubeEvent[],
  tools: ClusterTools,
  nowMs: number,
): Promise<readonly Finding[]> {
  const what = 'controller'
  const lease = (await tools.get<Lease>(['lease', `${name}-controller`]))?.spec
  const since = lease?.renewTime
  const own = events.filter(
    ({ source, involvedObject }) =>
      source?.component === 'hanse-controller' && involvedObject.name === `${name}-server`,
  )
  const wrong = own.flatMap(({ type, reason, message, firstTimestamp, lastTimestamp }): readonly Finding[] => {
    if (type !== 'Warning' || nowMs - Date.parse(lastTimestamp ?? '') > RECENT_MS) return []
    const { task: duty, ...said } = parseEventMessage(message)
    const code = EVENT_CODES[reason ?? ''] ?? 'TASK_FAILING'
    // An operator may keep the management token elsewhere.
    if (reason === 'ManagementTokenNotStored') return [{ level: 'warning', what: duty, ...said }]
    return [{ level: 'problem', code, what: duty, ...said, since: firstTimestamp ?? '' }]
  })
  if (hasLeader(lease, nowMs)) return [{ level: 'ok', what, text: `${lease?.holderIdentity} is the leader` }, ...wrong]
  const text =
    'no active leader: Secrets, certificates, custom resources and mesh gateway addresses are not being reconciled'
  const hint = `to find the cause, run kubectl describe deployment ${name}-controller --namespace ${tools.namespace}; once the controller is running, it reconciles all missed changes`
  return [{ level: 'problem', code: 'NO_CONTROLLER_LEADER', what, text, hint, since: since ?? '' }, ...wrong]
}

async function configEntryFindings(tools: ClusterTools): Promise<readonly Finding[]> {
  const objects = await listCustomResources(tools, CUSTOM_RESOURCE_KINDS)
  const wrong = objects.flatMap(({ kind = '', metadata, status }): readonly Finding[] => {
    const synced = status?.conditions?.find(
      ({ type, observedGeneration = metadata.generation }) =>
        type === 'Synced' && observedGeneration === metadata.generation,
    )
    if (synced?.status === 'True' && metadata.deletionTimestamp === undefined) return []
    const what = `${kind} ${metadata.namespace}/${metadata.name}`
    const text = synced?.message || 'not yet reconciled by the controller'
    const code = synced?.message ? 'RESOURCE_NOT_SYNCED' : 'RESOURCE_PENDING'
    return [
      { level: 'problem', code, what, text, since: synced?.lastTransitionTime ?? metadata.creationTimestamp ?? '' },
    ]
  })
  const notes = unpublishedFindings(objects)
  const limits = objects.flatMap(unappliedLimitFindings)
  if (wrong.length + limits.length > 0 || objects.length === 0) return [...wrong, ...limits, ...notes]
  const text = `all ${objects.length} are ${notes.length === 0 ? 'synced to the primary' : 'in effect in this cluster'}`
  return [{ level: 'ok', what: 'config entries', text }, ...notes]
}

const unappliedLimitFindings = ({ kind = '', metadata, status }: CustomResourceObject): readonly Finding[] =>
  (status?.conditions ?? [])
    .filter(
      ({ reason, observedGeneration = metadata.generation }) =>
        reason === 'LimitNotApplied' && observedGeneration === metadata.generation,
    )
    .map(({ message: text }) => ({ level: 'warning', what: `${kind} ${metadata.namespace}/${metadata.name}`, text }))

/** An unpublished resource governs its cluster all the same. An outage affects them all, so each reason gets one line. */
function unpublishedFindings(objects: readonly CustomResourceObject[]): readonly Finding[] {
  const unpublished = objects.filter((each) => unpublishedConditionOf(each) !== undefined)
  return [...Map.groupBy(unpublished, (each) => unpublishedConditionOf(each)?.reason)].map(([reason, group]) => ({
    level: group.every(staysLocal) ? 'ok' : 'warning',
    what: 'config entries',
    text: `not published to other clusters (${reason}): ${nameResources(group)}`,
  }))
}

/** Reports what `hanse federation status` shows. */
async function federationFindings(connection: ClusterConnection): Promise<readonly Finding[]> {
  const { client, tools } = connection
  const settings = await connection.settings()
  const isExternal = hasExternalServers(settings)
  let status: FederationStatus
  try {
    status = await client.get(FEDERATION_STATUS_RESOURCE)
  } catch (error) {
    tools.signal.throwIfAborted()
    return [await explainServerFailure(error, connection)]
  }
  const { Problems, Datacenters, ReachedLimits, Runway } = status
  const found = (what: string, { Message, Hint }: { readonly Message: string; readonly Hint: string }): Finding => ({
    level: 'problem',
    what,
    text: Message,
    ...(Hint === '' ? {} : { hint: Hint }),
  })
  const problem = (what: string, each: FederationStatus['Problems'][number]): Finding => ({
    ...found(what, { ...each, Hint: isExternal ? each.Hint : kubernetesHintOf(each) }),
    code: each.Code,
    data: problemDataOf(each),
    ...(each.CausedBy !== '' && { causedBy: each.CausedBy }),
  })
  return [
    ...(isExternal ? [await describeExternalServers(settings, status.Node, tools)] : []),
    ...Problems.map((each) => problem('federation', each)),
    ...(status.Unknown.includes('Problems') ? [JUST_STARTED] : []),
    ...(Runway ? [runwayFinding(Runway)] : []),
    ...ReachedLimits.map((each): Finding => ({ ...found('limits', each), level: 'warning' })),
    ...status.Certificates.filter(({ Warning }) => Warning !== '').map(
      ({ Warning }): Finding => ({ level: 'warning', what: 'certificates', text: Warning }),
    ),
    ...Datacenters.flatMap(({ Name, Local, State, Since, Tunnel, Unknown, Problems: own }): readonly Finding[] => {
      const what = `datacenter ${Name}`
      const role = Tunnel?.Role === 'outbound' ? `, outbound-only (hubs: ${Tunnel.Hubs.join(', ') || 'none'})` : ''
      if (State === 'ok' && own.length === 0) return [{ level: 'ok', what, text: `${State}${role}` }]
      const wrong =
        own.length > 0
          ? own.map((each) => ({ ...problem(what, each), ...(!Local && { datacenter: Name }) }))
          : [stateFinding(what, State, Unknown)]
      // Use the time at which the datacenter became unhealthy, because the servers do not record when each problem
      // began.
      return State === 'ok' || Unknown.includes('Since') ? wrong : wrong.map((each) => ({ ...each, since: Since }))
    }),
    ...listTunnels(status).flatMap(tunnelFindings),
    ...(status.Peerings ?? []).flatMap((peering) => [
      peeringFinding(peering),
      ...peering.Warnings.map((text): Finding => ({ level: 'warning', what: `peer ${peering.Name}`, text })),
    ]),
    ...(status.Unknown.includes('Peerings') ? [PEERINGS_HIDDEN] : []),
  ]
}

/** Describes a datacenter that is not ok, although the servers name no problem. */
function stateFinding(what: string, state: string, unknown: readonly string[]): Finding {
  const hint = "run the command again in a few seconds; if this remains, check the servers' logs"
  if (state !== 'unknown') return { level: 'problem', what, text: state, hint }
  // Scripts wait for this command to succeed before they use another datacenter.
  if (unknown.includes('RPC'))
    return { level: 'problem', what, text: 'unknown: no call to it has finished since the server started', hint }
  const text = 'it responds, but the state of replication is unknown, as after a restart or a change of leader'
  return { level: 'warning', what, text, hint }
}

/** A tunnel with a problem is already listed under its datacenter. */
function tunnelFindings({ member, hub, observed, problem }: ListedTunnel): readonly Finding[] {
  if (!observed || problem) return []
  const { State, Open, RoundTripMs, LastError } = observed
  const what = `tunnel from ${member} to ${hub}`
  if (State === 'up') return [{ level: 'ok', what, text: `up: ${Open} open, round trip ${RoundTripMs} ms` }]
  const reason = State === 'unknown' ? 'no recent report from a tunnel agent' : LastError
  return [{ level: 'warning', what, text: `${State}${reason && `: ${reason}`}` }]
}

/** The servers list a peering's problems separately. */
function peeringFinding({ Name, State, Imports, Exports, ImportsAgeSeconds }: PeeringStatus): Finding {
  const age = ImportsAgeSeconds === null || Imports.length === 0 ? '' : ` (${ImportsAgeSeconds} s old)`
  const text = `${State.toLowerCase()}: ${Imports.length} imported${age}, ${Exports.length} exported`
  const hint = State === 'PENDING' && { hint: 'the other mesh has not used the peering token yet' }
  return { level: State === 'ACTIVE' ? 'ok' : 'warning', what: `peer ${Name}`, text, ...hint }
}

function runwayFinding({ Seconds, IsComplete }: NonNullable<FederationStatus['Runway']>): Finding {
  const hours = ((Seconds * SECOND_MS) / HOUR_MS).toFixed(1)
  const text = `without servers, calls would continue for ${IsComplete ? '' : 'at most '}${hours} hours`
  return { level: 'ok', what: 'certificates', text }
}

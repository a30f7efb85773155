/**
 * The checks of `hanse takeover`, and its plan. Nothing is changed here, except that a CA may sign a trial certificate.
 */
import { errorMessageOf, escapeControlCharacters, foldCase, formatHostPort, isHanseBuild } from '#base'
import { AGENT_MEMBERS_RESOURCE, type Member } from '#client'
import { any, bool, list, RaftConfigurationResponse, string, struct, TakeoverPlan, type TakeoverStatus } from '#codec'
import type { ConsulSnapshotSummary } from '#endpoints'
import { cliError } from '../errors.ts'
import { checkCaProvider } from './mesh-ca.ts'
import { findReplicatedDefaultsIndex } from './replicated-defaults.ts'
import { listNames, type TakeoverRun } from './run.ts'
import { compareSettings, type Findings } from './settings.ts'

/** One member per pool is enough to join. The others are spares. */
const MAX_JOIN_ADDRESSES = 8
export const ALIVE = 1
const FAILED = 4

const SELF_RESOURCE = {
  path: '/v1/agent/self',
  kind: struct('Self', {
    Config: struct('Config', { Server: bool, Version: string, Datacenter: string }),
    DebugConfig: any,
  }),
}
const RAFT_RESOURCE = { path: '/v1/operator/raft/configuration', kind: RaftConfigurationResponse }
const SESSIONS_RESOURCE = { path: '/v1/session/list', kind: list(struct('Session', { Node: string, ID: string })) }

const gossipAddresses = (members: readonly Member[]) =>
  members.slice(0, MAX_JOIN_ADDRESSES).map(({ Addr, Port }) => formatHostPort(Addr, Port))

/** Checks everything that can be known in advance, and prints the plan. @throws TAKEOVER_CHECKS_FAILED */
export async function makePlan(run: TakeoverRun): Promise<TakeoverPlan> {
  const { consul, hanse, print } = run
  const self = await consul.get("Error reading Consul's settings", SELF_RESOURCE)
  const { Datacenter, Server, Version } = self.Config
  const raft = await consul.get("Error listing Consul's servers", RAFT_RESOURCE)
  const lan = await consul.get("Error listing Consul's members", AGENT_MEMBERS_RESOURCE)
  if (!Server)
    throw cliError('TAKEOVER_CHECKS_FAILED', { problems: ['-consul-addr must be the address of a Consul server'] })
  // Without a WAN pool, Consul responds with an error.
  const wan = await consul.get('', AGENT_MEMBERS_RESOURCE, { wan: '1' }).catch(() => [])
  const agents = lan.filter(({ Status, Tags }) => Status === ALIVE && Tags['role'] === 'node')
  const remote = wan.filter(({ Status, Tags }) => Status === ALIVE && Tags['dc'] !== Datacenter)
  const Servers = (raft.Servers ?? []).flatMap((peer) => (peer ? { Name: peer.Node, Address: peer.Address } : []))
  const settings =
    (await hanse.status({ DescribeServers: true })).Servers?.find(({ Settings }) => Settings)?.Settings ?? {}
  // Servers behind mesh gateways have no address to join. Hanse finds them through the imported federation states.
  const isDirect = settings['connect.enable_mesh_gateway_wan_federation'] !== 'true'
  const plan = TakeoverPlan.of({
    Servers,
    LanAddresses: gossipAddresses(agents),
    WanAddresses: isDirect ? gossipAddresses(remote) : [],
    Datacenters: [...new Set(remote.map(({ Tags }) => Tags['dc'] ?? ''))].sort(),
  })
  const oldServers = lan.filter(({ Status, Tags }) => Status === ALIVE && Tags['role'] === 'consul')
  const LanAddresses = gossipAddresses(agents.length > 0 ? agents : oldServers)
  const status = await hanse.status({ DescribeServers: true, Servers, LanAddresses, WanAddresses: plan.WanAddresses })
  const summary = await summarize(run, settings['acl.enabled'] === 'true' && settings['acl.default_policy'] === 'allow')
  const sessions = (await consul.get("Error listing Consul's sessions", SESSIONS_RESOURCE)) ?? []

  const findings: Findings = { problems: [], warnings: [] }
  checkHanseServers(findings, status, self.DebugConfig, lan)
  checkConnections(findings, run, status)
  checkData(findings, run, status, summary)
  const doomed = sessions.filter(({ Node }) => Servers.some(({ Name }) => Name === Node))
  if (doomed.length > 0)
    findings.warnings.push(
      `Sessions on the nodes of Consul's servers end, and release their locks: ${listNames(doomed.map(({ ID }) => ID))}`,
    )
  const cutOff = lan.filter(({ Status, Tags }) => Status === FAILED && Tags['role'] === 'node')
  if (cutOff.length > 0)
    findings.warnings.push(
      `These agents have failed. If one is only cut off, restart it when it returns, or it may keep deleted proxy-defaults and service-defaults: ${listNames(cutOff.map(({ Name }) => Name))}`,
    )

  const names = (servers: readonly { Name: string }[] | null) => listNames((servers ?? []).map(({ Name }) => Name))
  const role = settings['primary_datacenter'] === Datacenter ? 'primary' : 'secondary'
  const needsTrial = checkCaProvider(findings, summary, status.Servers ?? [], role === 'primary')
  const signer = role === 'primary' ? 'Vault' : 'the primary datacenter'
  const TrialRoot = { RootCert: summary.vault?.rootPem ?? '', ClusterID: summary.clusterId }
  const trial = needsTrial ? await hanse.status({ Servers, TrialRoot }) : undefined
  if (trial?.SigningError)
    findings.problems.push(
      `The snapshot has no signing key, and Hanse got no usable intermediate CA from ${signer}: ${trial.SigningError}`,
    )
  // Also those without a live server, which may have missed a change. Hanse secondaries compare the content themselves.
  const others = wan.filter(({ Tags }) => Tags['dc'] !== Datacenter).map(({ Tags }) => Tags['dc'] ?? '')
  const runsConsul = (dc: string) => !remote.some(({ Tags }) => Tags['dc'] === dc && isHanseBuild(Tags))
  const secondaries = role === 'primary' ? [...new Set(others)].filter(runsConsul) : []
  const ReplicatedDefaultsIndex = await findReplicatedDefaultsIndex(findings, run, secondaries)
  print(`Datacenter "${Datacenter}" (${role}), Consul ${Version}`)
  print(`  Consul servers:    ${names(Servers)}`)
  print(`  Hanse servers:     ${names(status.Servers)}`)
  print(`  Client agents:     ${agents.length}`)
  print(`  Other datacenters: ${listNames(plan.Datacenters ?? []) || 'none'}`)
  if (trial && !trial.SigningError) print(`  Mesh CA:           ${signer} has signed a trial intermediate`)
  print(
    `  To import:         ${Object.entries(summary.counts)
      .map(([kind, count]) => `${kind}: ${count}`)
      .sort()
      .join(', ')}`,
  )
  for (const line of summary.skipped) print(`  Not imported:      ${line}`)
  if (summary.clusterId !== '')
    print(
      '  Sidecars:          an Envoy connects to its application from 127.0.0.1 until Hanse starts it; then from another address, unless local_source_address says otherwise',
    )
  for (const line of new Set(findings.warnings)) print(`Warning: ${line}`)
  if (findings.problems.length > 0)
    throw cliError('TAKEOVER_CHECKS_FAILED', { problems: findings.problems.map(escapeControlCharacters) })
  print(
    "Plan: import Consul's data, wait until you stop Consul's servers, join the agents, and remove the old servers.",
  )
  return { ...plan, ReplicatedDefaultsIndex }
}

async function summarize({ consul }: TakeoverRun, allowsByDefault: boolean): Promise<ConsulSnapshotSummary> {
  // Imported lazily, because the converter is server code that other commands do not need.
  const { summarizeConsulSnapshot } = await import('#endpoints')
  try {
    const { body } = await consul.openSnapshot()
    return await summarizeConsulSnapshot(body, { defaultPolicy: allowsByDefault ? 'allow' : 'deny' })
  } catch (error) {
    const hint = '-consul-addr must be a Consul server, and its token a management token'
    throw cliError(
      'REQUEST_FAILED',
      { doing: "Error reading Consul's snapshot", reason: errorMessageOf(error), hint },
      error,
    )
  }
}

function checkHanseServers(
  findings: Findings,
  { Servers }: TakeoverStatus,
  debugConfig: unknown,
  lan: readonly Member[],
): void {
  const serversByProblem = new Map<string, string[]>()
  for (const { Name, NodeID, Settings, Error: error } of Servers ?? []) {
    const { problems, warnings } = Settings
      ? compareSettings(debugConfig, Settings)
      : { problems: [error], warnings: [] }
    const others = lan.filter(({ Tags }) => Tags['role'] !== 'consul' || !isHanseBuild(Tags))
    if (others.some((member) => foldCase(member.Name) === foldCase(Name)))
      problems.push('node_name is also that of a Consul member: choose a new name')
    if (NodeID !== '' && others.some(({ Tags }) => Tags['id'] === NodeID))
      problems.push('node_id is also that of a Consul member: remove the setting, and use a new data_dir')
    for (const problem of problems) serversByProblem.set(problem, [...(serversByProblem.get(problem) ?? []), Name])
    findings.warnings.push(...warnings)
  }
  for (const [problem, names] of serversByProblem) findings.problems.push(`${listNames(names)}: ${problem}`)
}

/** A real RPC and a real gossip exchange prove the agent CA and the gossip key, which no API reveals. */
function checkConnections(
  { problems, warnings }: Findings,
  { assumedStopped }: TakeoverRun,
  status: TakeoverStatus,
): void {
  const probes = status.Probes ?? []
  const isAnyRunning = probes.some(({ State }) => State === 'running')
  for (const { Name, State, Error: error } of probes) {
    if (State === 'running') continue
    // A server that Hanse cannot reach now would later look as if it had stopped.
    if (isAnyRunning && assumedStopped.includes(Name)) warnings.push(`Consul server ${Name} is assumed to be stopped`)
    else
      problems.push(
        `Hanse cannot call Consul server ${Name}: ${error}. Both need certificates from the same agent CA (tls.internal_rpc). If that server is down, pass -assume-stopped ${Name}`,
      )
  }
  for (const name of assumedStopped)
    if (!probes.some(({ Name }) => Name === name)) problems.push(`-assume-stopped: Consul has no server "${name}"`)
  const remedy =
    'Set encrypt to the key that `consul keyring -list` shows, in a new data_dir, and open the gossip ports'
  if (status.LanError) problems.push(`Hanse cannot gossip with Consul's LAN pool: ${status.LanError}. ${remedy}`)
  if (status.WanError) problems.push(`Hanse cannot gossip with the other datacenters: ${status.WanError}. ${remedy}`)
}

function checkData(
  { problems, warnings }: Findings,
  run: TakeoverRun,
  { InUse }: TakeoverStatus,
  summary: ConsulSnapshotSummary,
): void {
  problems.push(...summary.refusals.map((refusal) => `The import would be refused: ${refusal}`))
  const peerings = `Consul has cluster peerings, which must be established again after the takeover: ${listNames(summary.peerings)}. Peers then call exported services without their routers and splitters`
  if (summary.peerings.length > 0 && run.dropPeerings) warnings.push(peerings)
  else if (summary.peerings.length > 0) problems.push(`${peerings}. To lose them, pass -drop-peerings`)
  const data = 'The Hanse servers have keys or services, which the import replaces'
  if (InUse && run.overwrite) warnings.push(data)
  else if (InUse) problems.push(`${data}. To lose them, pass -overwrite`)
}

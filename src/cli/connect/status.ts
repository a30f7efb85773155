/**
 * `hanse connect status`: lists a datacenter's proxies, and whether each has its configuration.
 */
import { escapeLine, joinLines, SECOND_MS, sleep, splitQualifiedName, systemClock } from '#base'
import { CONNECTED_PROXIES_RESOURCE } from '#client'
import {
  AcknowledgementsReply,
  describeOmission,
  encodeGoJson,
  list,
  ProxiesReply,
  type ProxyStatus,
  struct,
} from '#codec'
import type { ClusterConnection, WaitCheck } from '#k8s-commands'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command, CommandContext, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { resolveServiceArguments } from '../namespaces.ts'
import {
  type Change,
  describeProxyState,
  isConfirmed,
  NOT_ACKNOWLEDGED,
  reportAcknowledgements,
  WAIT_EXITS,
  WAIT_FLAGS,
  waitForAcknowledgements,
  waitTimeoutMs,
} from './acknowledgements.ts'

const ERROR_PREFIX = 'Error listing proxies'
const JSON_INDENT = '    '
const HEAD = ['Service', 'Proxy', 'Node', 'Data Plane', 'Server', 'Since', 'Configuration']
const STATE_HEAD = ['State', 'State Since', 'Certificate Expires']
/** Even `-timeout 0s` lets a working controller answer. */
const MIN_CONTROLLER_WAIT_MS = 5 * SECOND_MS
const RESOURCE_POLL_MS = 500
const POD_POLL_MS = 2 * SECOND_MS

const WaitResult = struct('WaitResult', { Acknowledgements: list(AcknowledgementsReply) })

interface Result {
  /** Unset if `-wait` has timed out without a response from the servers. */
  readonly found?: ProxiesReply
  /** Set with `-wait`. */
  readonly acknowledgements?: readonly AcknowledgementsReply[] | undefined
}

const allOf = ({ Proxies, Disconnected }: ProxiesReply) => [...(Proxies ?? []), ...(Disconnected ?? [])]

function configurationOf({ Refusals, State, Since }: ProxyStatus): string {
  if (Refusals?.length) return 'refused'
  if (Since === '') return '-'
  return State === 'behind' ? 'pending' : 'taken'
}

function certificateTable(proxies: readonly ProxyStatus[]): string {
  const rows = proxies.flatMap(({ ID, Node, Certificates }) =>
    (Certificates ?? []).map(({ Name, NotAfter, Reason }) => {
      const expiry = Date.parse(NotAfter) <= systemClock.wallMs() ? `${NotAfter} (expired)` : NotAfter
      return [ID, Node, Name, expiry || `unknown: ${Reason}`]
    }),
  )
  return rows.length === 0 ? '' : formatColumns([['Gateway', 'Node', 'Certificate', 'Expires'], ...rows])
}

function rowOf(proxy: ProxyStatus): readonly string[] {
  const { Service, ID, Node, DataPlane, Version, Server, Since, Phase, StateSince } = proxy
  const state = Phase === '' ? proxy.State : `${proxy.State} (${Phase})`
  const cells = [Service, ID, Node, `${DataPlane} ${Version}`.trim(), Server, Since, configurationOf(proxy)]
  return [...cells, state, StateSince, proxy.CertificateEnds].map((cell) => cell || '-')
}

function explanationsOf(proxy: ProxyStatus): readonly string[] {
  const { ID, Node, Refusals, State, Reason } = proxy
  const nacks = (Refusals ?? []).map((each) => {
    const problem = describeOmission(each) ?? `rejected its ${each.Kind} ${each.Names?.join(', ')}: ${each.Reason}`
    return `Envoy "${ID}" on node ${Node} ${problem}`
  })
  return State === 'rejecting' || Reason === '' ? nacks : [describeProxyState(proxy), ...nacks]
}

function pretty(found: ProxiesReply): string {
  const proxies = allOf(found)
  const silent = (found.Silent ?? []).map(
    ({ Node, Reason }) => `Server ${Node} did not report its connected proxies: ${Reason}`,
  )
  const blocks = [
    found.Proxies?.length ? '' : 'No proxies are connected to this datacenter’s servers.',
    proxies.length === 0 ? '' : formatColumns([[...HEAD, ...STATE_HEAD], ...proxies.map(rowOf)]),
    certificateTable(proxies),
    joinLines(proxies.flatMap(explanationsOf)),
    joinLines(silent),
  ]
  return blocks.filter((block) => block !== '').join('\n\n')
}

const isHealthy = (found: ProxiesReply): boolean =>
  !found.Silent?.length && allOf(found).every(({ Refusals, NeedsAttention }) => !Refusals?.length && !NeedsAttention)

/** Any of the changes so far may be a deny, so a named service must have a proxy. */
const allChanges = (flags: Flags, service = ''): Change => ({
  kind: '',
  name: service,
  isLocal: flags.bool('local'),
  effect: service === '' ? 'unknown' : 'deny',
})

async function readFromAgent(context: CommandContext, omitsUpstreams: boolean, deadlineMs: number | undefined) {
  const { flags, signal } = context
  let result: Result = { found: ProxiesReply.of() }
  await withAgentApi(context, async (agent) => {
    const [service] = await resolveServiceArguments(agent, ERROR_PREFIX, flags.list('service').slice(-1))
    const change = allChanges(flags, service)
    const acknowledgements =
      deadlineMs === undefined ? undefined : await waitForAcknowledgements(agent, change, deadlineMs, signal)
    const query = { service, 'omit-upstreams': omitsUpstreams || undefined }
    result = { found: await agent.get(ERROR_PREFIX, CONNECTED_PROXIES_RESOURCE, query), acknowledgements }
    return 0
  })
  return result
}

/** Waits until the servers have what was written to the cluster so far, and then for the proxies and the pods. */
async function waitInCluster(
  { flags, signal, warn }: CommandContext,
  cluster: ClusterConnection,
  deadlineMs: number,
  read: () => Promise<Result>,
): Promise<Result> {
  const sinceMs = systemClock.nowMs()
  const { checkCustomResources, failedCheck, listPodsWithoutSidecar, waitForController } = await import('#k8s-commands')
  const { kubernetesError } = await import('#kubernetes')
  const { tools } = cluster
  // These are not retried, so that a wrong context or release, or a missing role, fails at once.
  const settings = await cluster.settings()
  await cluster.access().catch((error: unknown) => {
    if (kubernetesError.is(error, 'CLUSTER_ACCESS_DENIED')) throw error
  })
  const service = flags.string('service')?.replace('/', '_') ?? ''
  const namespace = service.includes('_') ? splitQualifiedName(service).namespace : undefined
  const isLocal = flags.bool('local')
  const leftMs = () => Math.max(0, Math.ceil(deadlineMs - systemClock.nowMs()))
  const untilPassed = async (check: () => Promise<WaitCheck>) => {
    for (;;) {
      const result = await check()
      if (result.obstacles.length === 0 || leftMs() === 0) return result
      await sleep(systemClock, RESOURCE_POLL_MS, signal)
    }
  }
  const ofController = await untilPassed(() =>
    waitForController(cluster, { sinceMs, timeoutMs: Math.max(MIN_CONTROLLER_WAIT_MS, leftMs()) }),
  )
  const ofResources = await untilPassed(() =>
    checkCustomResources(tools, settings.release, { namespace, isLocal }).catch((error: unknown) =>
      failedCheck('the custom resources', error),
    ),
  )
  for (;;) {
    const checks = [ofController, ofResources]
    const result = await read().catch((error: unknown): Result => {
      checks.push(failedCheck('the proxies', error))
      return {}
    })
    checks.push(await listPodsWithoutSidecar(tools, settings, service))
    const Obstacles = checks.flatMap(({ obstacles }) => obstacles)
    const ofCluster = Obstacles.length === 0 ? [] : [AcknowledgementsReply.of({ Datacenter: tools.name, Obstacles })]
    const acknowledgements = [...ofCluster, ...(result.acknowledgements ?? [])]
    if (leftMs() === 0 || isConfirmed(acknowledgements, allChanges(flags, service))) {
      for (const { warning } of checks) if (warning) warn(escapeLine(`WARNING: ${warning}`))
      return { ...result, acknowledgements }
    }
    await sleep(systemClock, Math.min(POD_POLL_MS, leftMs()), signal)
  }
}

export const command: Command = {
  name: 'connect status',
  help: `Lists every proxy of a datacenter, with the server that configures it and its state: current, behind, rejecting, disconnected,
unsupported or unknown. The reason for each state but "current" appears below the table. A second table lists the certificates
that you have supplied to gateways, as each instance serves them.

With -wait, first waits until the proxies of all datacenters have acknowledged every change so far. With -context, that includes
everything that was written to that cluster before, and the pods that should have a sidecar but have none. With -local, waits
only for this datacenter, also while the primary is unreachable.`,
  exits: {
    1: 'an Envoy rejected its configuration or is unsupported, a proxy has been behind or disconnected for 30 seconds, or a server did not respond',
    ...WAIT_EXITS,
  },
  flags: {
    ...API_FLAGS,
    ...WAIT_FLAGS,
    local: { kind: 'bool', help: 'With -wait: confirm only this datacenter, without the primary' },
    service: { kind: 'string', value: 'name', help: 'List, and wait for, only the proxies of this service' },
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
    'omit-upstreams': {
      kind: 'bool',
      help: 'Leave each proxy’s upstreams out of the JSON, which is faster in a large mesh',
    },
  },
  async run(context) {
    const { flags, print, cluster } = context
    const isJson = flags.choice('format', ['pretty', 'json']) === 'json'
    const omitsUpstreams = !isJson || flags.bool('omit-upstreams')
    const timeoutMs = waitTimeoutMs(flags)
    if (flags.bool('local') && timeoutMs === undefined)
      throw cliError('ARGUMENTS', { message: '-local requires -wait' })
    const deadlineMs = timeoutMs === undefined ? undefined : systemClock.nowMs() + timeoutMs
    const read = () => readFromAgent(context, omitsUpstreams, deadlineMs)
    const { found, acknowledgements } =
      cluster && deadlineMs !== undefined ? await waitInCluster(context, cluster, deadlineMs, read) : await read()
    if (isJson) {
      const waited = acknowledgements && WaitResult.toJson({ Acknowledgements: acknowledgements })
      print(
        encodeGoJson({ ...Object(found && ProxiesReply.toJson(found)), ...Object(waited) }, { indent: JSON_INDENT }),
      )
    } else if (found) print(pretty(found))
    if (!acknowledgements) return found && isHealthy(found) ? 0 : 1
    const change = allChanges(flags, flags.string('service'))
    if (isJson) return isConfirmed(acknowledgements, change) ? 0 : NOT_ACKNOWLEDGED
    print('')
    return reportAcknowledgements(acknowledgements, change, context)
  },
}

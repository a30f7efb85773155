/**
 * `hanse federation status`: shows the mesh gateway, gossip, RPC and replication state of each datacenter, certificate
 * expiry, and detected problems.
 */

import { escapeControlCharacters, escapeLine, joinLines } from '#base'
import {
  type CertificateStatus,
  type DatacenterStatus,
  FEDERATION_STATUS_RESOURCE,
  type FederationStatus,
} from '#client'
import { encodeGoJson } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { formatSeconds, humanDuration } from '../human-duration.ts'
import { omittedConsequences } from '../omitted-consequences.ts'
import { formatGatewayTrafficTable, formatStatusChangesTable } from './history.ts'
import { formatPromotionReadiness, formatSecurityFeatures } from './protections.ts'
import { formatTunnels } from './tunnels.ts'

const ERROR_PREFIX = 'Error querying federation status'
const JSON_INDENT = '    '
const EMPTY_CELL = '-'
const JUST_STARTED =
  'This server started less than a minute ago, so it may not have noticed silent proxies or servers yet.'
/** Leaf certificates are numerous and renew automatically, so the table shows only those that expire first. */
const MAX_LEAFS_SHOWN = 3

const orNothing = (text: string): string => (text === '' ? EMPTY_CELL : text)

const ifKnown = (Unknown: readonly string[], field: string, text: string): string =>
  Unknown.includes(field) ? 'unknown' : text

function gossip({ Gossip: { Alive, Failed, Left } }: DatacenterStatus): string {
  const parts = [`${Alive} alive`, ...(Failed > 0 ? [`${Failed} failed`] : []), ...(Left > 0 ? [`${Left} left`] : [])]
  return parts.join(', ')
}

function rpc({ RPC, Local }: DatacenterStatus): string {
  if (Local) return 'local'
  if (RPC.OK) return 'ok'
  return RPC.LastSuccessSeconds === null ? 'failing' : `failing, worked ${formatSeconds(RPC.LastSuccessSeconds)} ago`
}

function replication({ Replication }: DatacenterStatus): string {
  const types = Object.values(Replication ?? {})
  if (types.length === 0) return EMPTY_CELL
  const lag = Math.max(...types.map(({ LagSeconds }) => LagSeconds))
  if (lag > 0) return `${formatSeconds(lag)} behind`
  return types.every(({ Running }) => Running) ? 'ok' : 'stopped'
}

function role({ Primary, NonMember, Local, Tunnel }: DatacenterStatus): string {
  const inTunnels = Tunnel?.Role === 'outbound' ? ', outbound-only' : Tunnel?.Role === 'accept' ? ', hub' : ''
  return `${Primary ? 'primary' : NonMember ? 'non-member' : 'secondary'}${inTunnels}${Local ? ' (local)' : ''}`
}

function gatewayCount({ Gateways, Local, Tunnel }: DatacenterStatus): string {
  if (Tunnel?.Role === 'outbound' && !Local) return 'tunnel'
  const known = Gateways.filter(({ Unknown }) => !Unknown.includes('Healthy'))
  const healthy = known.filter(({ Healthy }) => Healthy).length
  return healthy === 0 && known.length < Gateways.length ? 'unknown' : `${healthy}/${Gateways.length}`
}

/**
 * A federation through mesh gateways has protections even before its first secondary joins. Without gateways they prove
 * nothing, because a CA in Vault also starts the federation tasks.
 */
const isStandalone = ({ Datacenters, DirectGossip, Protections }: FederationStatus): boolean =>
  Datacenters.length === 1 &&
  Datacenters.every(({ Local, Primary }) => Local && Primary) &&
  (DirectGossip !== '' || !Protections?.length)

function overview(status: FederationStatus): string {
  const rows = status.Datacenters.map((each) => [
    each.Name,
    isStandalone(status) ? 'standalone (local)' : role(each),
    each.State,
    ifKnown(each.Unknown, 'Since', orNothing(each.Since)),
    gatewayCount(each),
    gossip(each),
    ifKnown(each.Unknown, 'RPC', rpc(each)),
    ifKnown(each.Unknown, 'Replication', replication(each)),
  ])
  return formatColumns([['Datacenter', 'Role', 'State', 'Since', 'Gateways', 'Gossip', 'RPC', 'Replication'], ...rows])
}

const addressRows = (name: string, addresses: DatacenterStatus['Gateways']) =>
  addresses.map(({ Address, Healthy, Source, LastError, Unknown }) => [
    name,
    Address,
    ifKnown(Unknown, 'Healthy', Healthy ? 'healthy' : 'unhealthy'),
    Source,
    orNothing(LastError),
  ])

function peerAddresses({ Peerings }: FederationStatus): string {
  const rows = (Peerings ?? []).flatMap(({ Name, Addresses }) => addressRows(Name, Addresses))
  return rows.length === 0 ? '' : formatColumns([['Peer', 'Address', 'Health', 'Kind', 'Last Error'], ...rows])
}

function gateways({ Datacenters, DirectGossip }: FederationStatus): string {
  const rows = Datacenters.flatMap(({ Name, Gateways }) => addressRows(Name, Gateways))
  if (rows.length === 0 && DirectGossip) return ''
  if (rows.length === 0) return 'No mesh gateways are known.'
  return formatColumns([['Datacenter', 'Gateway', 'Health', 'Known From', 'Last Error'], ...rows])
}

function replications({ Datacenters }: FederationStatus): string {
  const rows = Datacenters.flatMap(({ Name, Replication, RPC }) =>
    Object.entries(Replication ?? {}).map(([type, { Running, Index, LastSuccess, LastError, LagSeconds, Unknown }]) => [
      Name,
      type,
      Running ? 'running' : 'stopped',
      ifKnown(Unknown, 'Index', String(Index)),
      ifKnown(Unknown, 'LastSuccess', orNothing(LastSuccess)),
      ifKnown(Unknown, 'LagSeconds', formatSeconds(LagSeconds)),
      // Hide the last replication error if a later replication round has resolved it, or if the primary is unreachable.
      (Running && LagSeconds === 0) || !RPC.OK ? EMPTY_CELL : orNothing(LastError),
    ]),
  )
  if (rows.length === 0) return ''
  return formatColumns([['Replicated From', 'Type', 'State', 'Index', 'Last Success', 'Behind', 'Last Error'], ...rows])
}

function expiryText({ RemainingSeconds, State }: CertificateStatus): string {
  if (State === 'expired') return `expired ${humanDuration(-RemainingSeconds)} ago`
  return `${humanDuration(RemainingSeconds)}${State === 'soon' ? ' (soon)' : ''}`
}

function certificates({ Certificates }: FederationStatus): string {
  if (Certificates.length === 0) return ''
  const leafs = Certificates.filter(({ Kind }) => Kind === 'leaf')
  const shown = Certificates.filter((each) => each.Kind !== 'leaf' || leafs.indexOf(each) < MAX_LEAFS_SHOWN)
  const rows = shown.map((each) => [
    `${each.Kind}${each.Active ? '' : ' (not active)'}`,
    orNothing(each.Name),
    expiryText(each),
    orNothing(each.NotAfter),
  ])
  const table = formatColumns([['Certificate', 'Name', 'Ends In', 'Ends'], ...rows])
  const hidden = Certificates.length - shown.length
  return hidden === 0 ? table : `${table}\nLeaf certificates that expire later: ${hidden}`
}

function peerings({ Peerings, Unknown }: FederationStatus): string {
  if (Unknown.includes('Peerings')) return 'Peerings were not checked: the token lacks peering:read.'
  if (!Peerings?.length) return ''
  const rows = Peerings.map(({ Name, State, Imports, Exports, ImportsAgeSeconds, LastError }) => [
    Name,
    State.toLowerCase(),
    ...[Imports.length, Exports.length].map(String),
    ImportsAgeSeconds === null ? EMPTY_CELL : humanDuration(ImportsAgeSeconds),
    orNothing(State === 'ACTIVE' ? LastError : ''),
  ])
  return formatColumns([['Peer', 'State', 'Imports', 'Exports', 'Age of Imports', 'Last Error'], ...rows])
}

function runway({ Runway }: FederationStatus): string {
  if (Runway === null) return ''
  const doubt = Runway.IsComplete
    ? ''
    : ' It may be less: a server is down or has just started, or client agents have their own.'
  return `Without servers, calls would continue for ${humanDuration(Runway.Seconds)}, until a service certificate expires.${doubt}`
}

interface NamedProblem {
  readonly where: string
  readonly code: string
  readonly message: string
  readonly hint: string
  readonly isConsequence: boolean
}

function problemsOf(status: FederationStatus): readonly NamedProblem[] {
  const general = { Name: '', Problems: status.Problems }
  return [general, ...status.Datacenters].flatMap(({ Name, Problems }) =>
    Problems.map(({ Code, Message, Hint, CausedBy }) => ({
      where: Name,
      code: Code,
      message: Message,
      hint: Hint,
      isConsequence: CausedBy !== '',
    })),
  )
}

/** Renders the root causes. Connection errors appear only in the gateway table. */
function problems(found: readonly NamedProblem[]): string {
  if (found.length === 0) return ''
  const causes = found.filter(({ isConsequence }) => !isConsequence)
  const texts = causes.flatMap(({ where, code, message, hint }) => {
    const line = `  ${where === '' ? '' : `${where}: `}${message} (${code})`
    return hint === '' ? [line] : [line, `    hint: ${hint}`]
  })
  return joinLines(['Problems:', ...texts, ...omittedConsequences(found.length - causes.length)])
}

function warnings({ Certificates, Peerings }: FederationStatus): string {
  const texts = [...Certificates.map(({ Warning }) => Warning), ...(Peerings ?? []).flatMap(({ Warnings }) => Warnings)]
  const lines = texts.flatMap((text) => (text ? `  ${text}` : []))
  return lines.length === 0 ? '' : joinLines(['Warnings:', ...lines])
}

function reachedLimits({ ReachedLimits }: FederationStatus): string {
  if (ReachedLimits.length === 0) return ''
  return joinLines([
    'Limits reached:',
    ...ReachedLimits.flatMap(({ Message, Hint }) => [`  ${Message}`, `    hint: ${Hint}`]),
  ])
}

/** Renders the RPC errors that no problem quotes. */
function rpcErrors({ Datacenters }: FederationStatus): string {
  const failing = Datacenters.filter(
    ({ RPC, Problems }) =>
      !RPC.OK && RPC.LastError !== '' && !Problems.some(({ Message }) => Message.includes(RPC.LastError)),
  )
  return failing
    .map(({ Name, RPC }) => {
      const since = RPC.Since === '' ? '' : ` since ${RPC.Since}`
      return escapeLine(`RPC to ${Name} failing${since}: ${RPC.LastError}`)
    })
    .join('\n')
}

function pretty(status: FederationStatus): string {
  const encryption = `gossip ${status.GossipEncrypted ? 'encrypted' : 'not encrypted'}`
  const over = isStandalone(status) ? '' : status.DirectGossip
  const direct = over ? ` (over ${over.toUpperCase()}), without mesh gateways` : ''
  const subject = isStandalone(status)
    ? `Datacenter ${status.Datacenter} without a federation`
    : `Federation of primary datacenter ${status.PrimaryDatacenter}`
  const head = `${subject}, domain ${status.Domain}, ${encryption}${direct}
As seen by ${status.Node} in ${status.Datacenter}`
  const blocks = [
    head,
    overview(status),
    gateways(status),
    formatTunnels(status),
    replications(status),
    peerings(status),
    peerAddresses(status),
    formatGatewayTrafficTable(status),
    certificates(status),
    runway(status),
    status.Unknown.includes('Problems') ? JUST_STARTED : '',
    formatStatusChangesTable(status),
    formatSecurityFeatures(status.Protections),
    formatPromotionReadiness(status.Promotion),
    rpcErrors(status),
    reachedLimits(status),
    warnings(status),
    problems(problemsOf(status)),
  ]
  return blocks.filter((block) => block !== '').join('\n\n')
}

function isHealthy(status: FederationStatus): boolean {
  return problemsOf(status).length === 0 && status.Datacenters.every(({ State }) => State === 'ok')
}

export const command: Command = {
  name: 'federation status',
  help: `Shows the agent's view of each datacenter in the federation, the local peerings, the traffic through the mesh gateways, the expiry of the local
datacenter's certificates, recent changes, and which protections are in effect. For each problem, names the setting involved and how
to fix it. A problem that follows from another appears only in JSON. Exits with status 1 if a datacenter is degraded, unreachable or unknown, or
if there is any problem. Also lists the limits that local proxies have recently reached, which do not affect the exit status.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  run(context) {
    const { flags, print } = context
    const format = flags.choice('format', ['pretty', 'json'])
    return withAgentApi(context, async (agent) => {
      const status = await agent.get(ERROR_PREFIX, FEDERATION_STATUS_RESOURCE)
      print(
        format === 'json'
          ? encodeGoJson(FEDERATION_STATUS_RESOURCE.kind.toJson(status), { indent: JSON_INDENT })
          : escapeControlCharacters(pretty(status)),
      )
      return isHealthy(status) ? 0 : 1
    })
  },
}

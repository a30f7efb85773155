/**
 * `hanse federation members`: lists the current and former member datacenters, how they joined, and their certificates.
 */
import { joinLines } from '#base'

import type { ApiResource } from '#client'
import { encodeGoJson, type FederationMemberSummary, FederationMembers, ZERO_TIME } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { formatSecurityFeatures } from './protections.ts'

const ERROR_PREFIX = 'Error listing federation members'
/** The federation's current and former members. */
export const MEMBERS: ApiResource<FederationMembers> = { path: '/v1/federation/members', kind: FederationMembers }
const EMPTY_CELL = '-'
const CA_ID_SHOWN = 12

const dateOf = (time: string): string => (time === ZERO_TIME ? EMPTY_CELL : time.slice(0, 'YYYY-MM-DD'.length))

function statusOf({ Datacenter, Status, Absent, Lost, EndedAt }: FederationMemberSummary, primary: string): string {
  if (Status !== 'active') return `${Status} ${dateOf(EndedAt)}`
  if (Absent || Lost) return Lost ? 'lost' : 'absent'
  return Datacenter === primary ? 'primary' : 'secondary'
}

function membersTable({ Members, Primary }: FederationMembers): string {
  const rows = (Members ?? []).map((member) => {
    const { Datacenter, JoinedBy, JoinedAt, HeldSecret, Issuers, Report } = member
    return [
      Datacenter,
      statusOf(member, Primary),
      `${JoinedBy}${HeldSecret && JoinedBy !== 'secret' ? ' (converted)' : ''}`,
      dateOf(JoinedAt),
      Report.ServerCAID.slice(0, CA_ID_SHOWN) || EMPTY_CELL,
      dateOf(Report.CertificateNotAfter),
      (Issuers ?? []).map(({ Subject }) => Subject).join(' ') || EMPTY_CELL,
      Report.Reason === '' ? Report.State || EMPTY_CELL : `${Report.State}: ${Report.Reason}`,
    ]
  })
  const head = ['Datacenter', 'Status', 'Joined By', 'Joined', 'Server CA', 'Certificate Ends', 'Issuers', 'Report']
  return formatColumns([head, ...rows])
}

function serverCaTable({ ServerCAs }: FederationMembers): string {
  if (!ServerCAs?.length) return ''
  const rows = ServerCAs.map(({ ID, Source, Active, NotAfter }) => [
    ID.slice(0, CA_ID_SHOWN),
    Source,
    Active ? 'issuing' : 'trusted',
    dateOf(NotAfter),
  ])
  return formatColumns([['Server CA', 'Source', 'Use', 'Ends'], ...rows])
}

function rotationText({ Rotation }: FederationMembers): string {
  if (Rotation === null || Rotation.FinishedAt !== ZERO_TIME) return ''
  const steps = Rotation.Steps ?? []
  return joinLines([
    `Rotation in progress: step ${Rotation.Done + 1} of ${steps.length}, ${steps[Rotation.Done]}`,
    ...(Rotation.WaitingFor ?? []).map(({ Datacenter, Reason }) => `  waiting for ${Datacenter}: ${Reason}`),
  ])
}

function missingReportsText({ Members, Primary }: FederationMembers): string {
  if (!Members?.some(({ Report }) => Report.State === 'unknown')) return ''
  return `Only the primary has the members' reports, and it is unreachable or does not accept this token. To see them, run this command in ${Primary}.`
}

/**
 * Fetches the member list, preferably from the primary, because only the primary has the members' status reports. Falls
 * back to the local replica if the primary is unreachable or the caller's token is valid only locally.
 */
async function fetchMembers(agent: AgentApi): Promise<FederationMembers> {
  const local = await agent.get(ERROR_PREFIX, MEMBERS)
  if (local.Primary === '') {
    throw cliError('REQUEST_FAILED', {
      doing: ERROR_PREFIX,
      reason: 'this datacenter has no list of federation members',
      hint: 'the member list requires a federation, and a primary that runs Hanse; run: hanse federation status',
    })
  }
  if (!local.Members?.some(({ Report }) => Report.State === 'unknown')) return local
  return await agent.get(ERROR_PREFIX, MEMBERS, { dc: local.Primary }).catch(() => local)
}

export const command: Command = {
  name: 'federation members',
  help: `Lists current and former member datacenters. For each, shows how it joined, its server certificate, the issuers of its
service certificates, and whether it has applied the primary's latest change. Also shows any key or CA rotation in progress,
and which security protections are in effect. If the primary cannot be queried, the command shows this datacenter's copy of the
member list, with "unknown" in the Report column.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  run(context) {
    const format = context.flags.choice('format', ['pretty', 'json'])
    return withAgentApi(context, async (agent) => {
      const list = await fetchMembers(agent)
      const blocks = [
        membersTable(list),
        missingReportsText(list),
        serverCaTable(list),
        rotationText(list),
        formatSecurityFeatures(list.Protections),
      ]
      const pretty = blocks.filter((block) => block !== '').join('\n\n')
      context.print(format === 'json' ? encodeGoJson(FederationMembers.toJson(list), { indent: '    ' }) : pretty)
      return 0
    })
  },
}

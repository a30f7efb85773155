/**
 * `hanse troubleshoot call`: diagnoses a call between two services hop by hop, and suggests a fix for the first broken
 * hop.
 */
import { joinLines } from '#base'
import { CALL_DIAGNOSIS_RESOURCE, type CallDiagnosis } from '#client'
import { encodeGoJson } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { resolveServiceArguments } from '../namespaces.ts'
import { checkProbePath } from './live/probe-call.ts'

const MARKS: Readonly<Record<string, string>> = { works: '✓', warning: '!', broken: '✗', unknown: '?' }
const STATUS: Readonly<Record<string, number>> = { works: 0, broken: 1, unknown: 2 }
const JSON_INDENT = '    '

type Hop = CallDiagnosis['Hops'][number]

/** Maps a diagnosis to the command's exit status. */
export const diagnosisExitStatus = ({ Verdict }: CallDiagnosis): number => STATUS[Verdict] ?? 2

/** Formats one hop of the diagnosis. A working hop gets one line. Any other hop is followed by its suggested fix. */
function hopLines({ State, Text, Hint, Command, Evidence }: Hop): readonly string[] {
  const line = `  ${MARKS[State] ?? '?'} ${Text}${Evidence && ` [${Evidence}]`}`
  if (State === 'works') return [line]
  return [line, ...(Hint === '' ? [] : [`      ${Hint}`]), ...(Command === '' ? [] : [`      $ ${Command}`])]
}

function describeBasis({ Verdict, Evidence, Hops }: CallDiagnosis): string | undefined {
  if (Verdict === 'unknown' || Evidence === '') return undefined
  if (Evidence === 'observed') return 'Observed calls support this result.'
  return Hops.some(({ Code }) => Code === 'CALLS_FAILING')
    ? 'This result is inferred: the observed failures may be older than the configuration, or have another cause.'
    : 'This result is inferred: no observed call confirms it.'
}

function foreignEntryLines(entries: CallDiagnosis['ForeignEntries']): readonly string[] {
  const lines = entries.flatMap(({ Entry, Datacenter, From, Override }) => [
    `  ${Datacenter} applies ${Entry}, from ${From}`,
    `      to override it: ${Override}`,
  ])
  return lines.length === 0 ? [] : ['', 'Config entries from other clusters:', ...lines]
}

function formatCallDiagnosis(found: CallDiagnosis): string {
  const { Text, Hops, ForeignEntries } = found
  const first = Hops.find(
    (hop) => (hop.State === 'broken' || hop.State === 'unknown') && Text.includes(`: ${hop.Text}`),
  )
  const remedy = first ? [first.Hint, first.Command && `$ ${first.Command}`] : []
  const head = [Text, ...remedy.filter((line) => line !== '').map((line) => `  ${line}`)]
  // Omit the fix for the deciding hop, because the heading already shows it.
  const rest = Hops.flatMap((hop) => (hop === first ? hopLines(hop).slice(0, 1) : hopLines(hop)))
  const basis = describeBasis(found)
  const foreign = foreignEntryLines(ForeignEntries)
  return joinLines([...head, '', ...rest, ...foreign, ...(basis ? ['', basis] : [])])
}

/** Formats a diagnosis for the terminal, or as JSON. */
export const renderCallDiagnosis = (found: CallDiagnosis, format: 'pretty' | 'json'): string =>
  format === 'json'
    ? encodeGoJson(CALL_DIAGNOSIS_RESOURCE.kind.toJson(found), { indent: JSON_INDENT })
    : formatCallDiagnosis(found)

async function withLiveCall(found: CallDiagnosis, agent: AgentApi, context: CommandContext): Promise<CallDiagnosis> {
  const [{ probeFromMachine }, { concludeCall }] = await Promise.all([
    import('./live/from-machine.ts'),
    import('#mesh'),
  ])
  const Hops = [...found.Hops, ...(await probeFromMachine(found, agent, context))]
  return { ...found, Hops, ...concludeCall(found.Source, found.Destination, Hops) }
}

export const command: Command = {
  name: 'troubleshoot call',
  usage: 'SOURCE DESTINATION',
  help: `Traces a call through the mesh, using the state of the servers in both datacenters. Checks registrations, the state of both
sidecars, certificates, config entries, intentions, mesh gateways, healthy instances and the recent calls. The first line of output states
whether the call works or why it fails, followed by a suggested fix. Each step is marked as observed or inferred, and is reported as unknown
if the token lacks permission to check it. The output ends with the call's config entries that come from other clusters.
DESTINATION is a service, or the HOST:PORT of an address outside the mesh. Either end can be a cluster peer's service, as
peer:PEER/SERVICE.`,
  args: [2, 2],
  flagsAnywhere: true,
  exits: { 1: 'the call fails', 2: 'the result is uncertain, or some steps could not be checked' },
  flags: {
    ...HTTP_CLIENT_FLAGS,
    datacenter: {
      kind: 'string',
      value: 'name',
      help: 'Datacenter of the destination service (default: the datacenter of the caller’s upstream)',
    },
    method: { kind: 'string', value: 'method', help: 'HTTP method of the traced request (default: GET)' },
    path: { kind: 'string', value: 'path', help: 'HTTP path of the traced request (default: /)' },
    header: { kind: 'list', value: 'name: value', help: 'HTTP header of the traced request; repeatable' },
    port: {
      kind: 'string',
      value: 'number',
      help: 'Port of the destination’s Kubernetes Service (default: its main port)',
    },
    live: {
      kind: 'bool',
      help: 'Also make the call through this machine’s sidecar of SOURCE, with a GET request if -path is given',
    },
    'envoy-admin-endpoint': {
      kind: 'string',
      value: 'address:port',
      help: 'With -live, the admin API of that sidecar, whose counters show the mTLS handshake at once',
    },
    cluster: { kind: 'string', value: 'name', help: 'The caller’s Kubernetes cluster, if it uses external servers' },
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  run(context) {
    const { flags, args, print } = context
    const format = flags.choice('format', ['pretty', 'json'])
    if (flags.bool('live')) {
      if (context.cluster) throw cliError('CONTEXT_UNSUPPORTED', { what: '-live' })
      checkProbePath(flags.string('path'))
      if ((flags.string('method') ?? 'GET') !== 'GET')
        throw cliError('ARGUMENTS', { message: 'The -live flag sends only GET requests: omit -method' })
    }
    const query = {
      cluster: flags.string('cluster'),
      port: flags.string('port'),
      target: flags.string('datacenter'),
      method: flags.string('method'),
      path: flags.string('path'),
      header: flags.list('header'),
      // Send the request to the agent's datacenter, where the calling service runs. In this command, -datacenter
      // specifies only where the destination service is.
      dc: '',
    }
    return withAgentApi(context, async (agent) => {
      const doing = 'Error tracing the call'
      const [source, destination] = await resolveServiceArguments(agent, doing, args)
      const traced = await agent.get(doing, CALL_DIAGNOSIS_RESOURCE, { source, destination, ...query })
      const found = flags.bool('live') ? await withLiveCall(traced, agent, context) : traced
      print(renderCallDiagnosis(found, format))
      return diagnosisExitStatus(found)
    })
  },
}

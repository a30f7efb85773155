/**
 * `hanse troubleshoot call`: diagnoses a call between two services hop by hop, and suggests a fix for the first broken
 * hop.
 */
import { escapeControlCharacters } from '#base'
import { CALL_DIAGNOSIS_RESOURCE, type CallDiagnosis } from '#client'
import { encodeGoJson } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { resolveServiceArguments } from '../namespaces.ts'

const MARKS: Readonly<Record<string, string>> = { works: '✓', warning: '!', broken: '✗', unknown: '?' }
const STATUS: Readonly<Record<string, number>> = { works: 0, broken: 1, unknown: 2 }
const JSON_INDENT = '    '

type Hop = CallDiagnosis['Hops'][number]

/** Maps a diagnosis to the command's exit status. */
export const diagnosisExitStatus = ({ Verdict }: CallDiagnosis): number => STATUS[Verdict] ?? 2

/** Formats one hop of the diagnosis. A working hop gets one line. Any other hop is followed by its suggested fix. */
function hopLines({ State, Text, Hint, Command }: Hop): readonly string[] {
  const line = `  ${MARKS[State] ?? '?'} ${Text}`
  if (State === 'works') return [line]
  return [line, ...(Hint === '' ? [] : [`      ${Hint}`]), ...(Command === '' ? [] : [`      $ ${Command}`])]
}

/** Formats a diagnosis for the terminal. */
export function formatCallDiagnosis({ Text, Verdict, Hops }: CallDiagnosis): string {
  const first = Hops.find(({ State }) => State === Verdict)
  const remedy = Verdict === 'works' || !first ? [] : [first.Hint, first.Command && `$ ${first.Command}`]
  const head = [Text, ...remedy.filter((line) => line !== '').map((line) => `  ${line}`)]
  // Omit the fix for the first broken hop, because the heading already shows it.
  const rest = Hops.flatMap((hop) => (hop === first && Verdict !== 'works' ? hopLines(hop).slice(0, 1) : hopLines(hop)))
  return escapeControlCharacters([...head, '', ...rest].join('\n'))
}

export const command: Command = {
  name: 'troubleshoot call',
  usage: 'SOURCE DESTINATION',
  help: `Traces a call through the mesh, using the state of the servers in both datacenters. Checks registrations, sidecars, rejected
xDS updates, certificates, config entries, intentions, mesh gateways and healthy instances. The first line of output states
whether the call works or why it fails, followed by a suggested fix. A step is reported as unknown if the token lacks
permission to check it.`,
  args: [2, 2],
  flagsAnywhere: true,
  exits: { 1: 'the call fails', 2: 'no problem was found, but some steps could not be checked' },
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
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  run(context) {
    const { flags, args, print } = context
    const format = flags.choice('format', ['pretty', 'json'])
    const query = {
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
      const found = await agent.get(doing, CALL_DIAGNOSIS_RESOURCE, { source, destination, ...query })
      print(
        format === 'json'
          ? encodeGoJson(CALL_DIAGNOSIS_RESOURCE.kind.toJson(found), { indent: JSON_INDENT })
          : formatCallDiagnosis(found),
      )
      return diagnosisExitStatus(found)
    })
  },
}

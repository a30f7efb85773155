/**
 * `hanse config explain`: shows a service's discovery chain, with the config entry that causes each step.
 */
import { escapeLine, joinLines } from '#base'
import { type ChainExplanation, explainDiscoveryChainResource } from '#client'
import { encodeGoJson } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { resolveServiceArguments } from '../namespaces.ts'
import { describeOrigin } from './local.ts'

const JSON_INDENT = '    '

/** Renders the lines of an explained discovery chain as a tree, indenting each line by its depth. */
function treeOf(lines: ChainExplanation['Lines']): string {
  const isLast = lines.map(({ Depth }, at) => {
    const next = lines.slice(at + 1).find((line) => line.Depth <= Depth)
    return next === undefined || next.Depth < Depth
  })
  const open: boolean[] = []
  return lines
    .map(({ Depth, Text, Source }, at) => {
      const last = isLast[at] ?? true
      const above = open.slice(1, Depth).map((isOpen) => (isOpen ? '│  ' : '   '))
      open.length = Depth
      open[Depth] = !last
      const branch = Depth === 0 ? '' : last ? '└─ ' : '├─ '
      return escapeLine(`${above.join('')}${branch}${Text}${Source === '' ? '' : `  [${Source}]`}`)
    })
    .join('\n')
}

/** Lists the entries' origins and problems. It is empty if all are the federation's, and were written here. */
function originsOf({ Datacenter, Entries, ForeignEntries }: ChainExplanation): string {
  if (ForeignEntries.length === 0 && Entries.every(({ Origin }) => Origin === 'federation')) return ''
  const lines = Entries.flatMap((each) => {
    const foreign = ForeignEntries.find(({ Entry }) => Entry === each.Entry)
    const from = foreign && each.Origin === 'federation' ? `, from ${foreign.From}` : ''
    return [
      `  ${each.Entry}: ${describeOrigin(each)}${from}`,
      ...each.Problems.map((problem) => `    not wholly in effect: ${problem}`),
      ...(foreign ? [`    to override it: ${foreign.Override}`] : []),
    ]
  })
  return `\n\nOrigins in ${Datacenter}:\n${joinLines(lines)}`
}

export const command: Command = {
  name: 'config explain',
  usage: 'SERVICE',
  help: `Shows the routes, splits, redirects, failover, subsets and timeouts of a service as a tree. Each line ends with the config
entry that defines the line's setting. A line without a config entry shows a default value. If the datacenter has its own
entries or applies another cluster's, a list of all entries' origins follows, with the parts that are not in effect, and
how to override another cluster's entry.`,
  args: [1, 1],
  flagsAnywhere: true,
  flags: {
    ...API_FLAGS,
    from: {
      kind: 'string',
      value: 'service',
      help: 'Calling service; the output then includes that caller’s upstream settings',
    },
    cluster: { kind: 'string', value: 'name', help: 'The caller’s Kubernetes cluster, if it uses external servers' },
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  run(context) {
    const { flags, args, print } = context
    const format = flags.choice('format', ['pretty', 'json'])
    return withAgentApi(context, async (agent) => {
      const doing = `Error explaining the routing for ${args[0]}`
      const from = flags.string('from')
      const [service = '', source] = await resolveServiceArguments(
        agent,
        doing,
        from === undefined ? args : [...args, from],
      )
      const question = explainDiscoveryChainResource(service)
      const found = await agent.get(doing, question, { source, cluster: flags.string('cluster') })
      print(
        format === 'json'
          ? encodeGoJson(question.kind.toJson(found), { indent: JSON_INDENT })
          : treeOf(found.Lines) + originsOf(found),
      )
      return 0
    })
  },
}

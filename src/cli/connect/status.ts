/**
 * `hanse connect status`: lists the proxies connected to a datacenter's servers, and the xDS updates that Envoy
 * rejected (NACK).
 */
import { escapeControlCharacters } from '#base'
import { CONNECTED_PROXIES_RESOURCE } from '#client'
import { encodeGoJson, type ProxiesReply, type ProxyStatus } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'

const JSON_INDENT = '    '
const HEAD = ['Service', 'Proxy', 'Node', 'Data Plane', 'Server', 'Since', 'Configuration']

function rowOf({ Service, ID, Node, DataPlane, Version, Server, Since, Refusals }: ProxyStatus): readonly string[] {
  const refused = (Refusals ?? []).length > 0
  return [
    Service || '-',
    ID,
    Node,
    `${DataPlane} ${Version}`.trim(),
    Server || '-',
    Since,
    refused ? 'refused' : 'taken',
  ]
}

function nackLines({ Proxies }: ProxiesReply): readonly string[] {
  return (Proxies ?? []).flatMap(({ ID, Node, Refusals }) =>
    (Refusals ?? []).map(
      ({ Kind, Names, Reason }) =>
        `Envoy "${ID}" on node ${Node} rejected its ${[Kind, (Names ?? []).join(', ')].join(' ').trim()}: ${Reason}`,
    ),
  )
}

function pretty(found: ProxiesReply): string {
  const proxies = found.Proxies ?? []
  const table =
    proxies.length === 0
      ? 'No proxies are connected to this datacenter’s servers.'
      : formatColumns([HEAD, ...proxies.map(rowOf)])
  const silent = (found.Silent ?? []).map(
    ({ Node, Reason }) => `Server ${Node} did not report its connected proxies: ${Reason}`,
  )
  return [table, nackLines(found).join('\n'), silent.join('\n')].filter((block) => block !== '').join('\n\n')
}

export const command: Command = {
  name: 'connect status',
  help: `Lists Envoy proxies and built-in sidecars, with the server that configures each of them. If Envoy rejects an xDS update (NACK),
Envoy keeps its previous configuration. The table then shows "refused" instead of "taken", and Envoy's error appears below the table.`,
  exits: { 1: 'an Envoy rejected its configuration, or a server did not respond' },
  flags: {
    ...API_FLAGS,
    service: { kind: 'string', value: 'name', help: 'List only the proxies of this service' },
    format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
  },
  run(context) {
    const { flags, print } = context
    const format = flags.choice('format', ['pretty', 'json'])
    return withAgentApi(context, async (agent) => {
      const found = await agent.get('Error listing proxies', CONNECTED_PROXIES_RESOURCE, {
        service: flags.string('service'),
      })
      print(
        format === 'json'
          ? encodeGoJson(CONNECTED_PROXIES_RESOURCE.kind.toJson(found), { indent: JSON_INDENT })
          : escapeControlCharacters(pretty(found)),
      )
      const isWhole = (found.Silent ?? []).length === 0
      return isWhole && nackLines(found).length === 0 ? 0 : 1
    })
  },
}

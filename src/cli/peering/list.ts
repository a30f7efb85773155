/**
 * `hanse peering list`: shows a table of the peerings.
 */
import { list, PeeringInfo } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { FORMAT_FLAG, metaPairs, wantsJson } from './peerings.ts'

const doing = 'Error listing peerings'
const HEADER = ['Name', 'State', 'Imported Svcs', 'Exported Svcs', 'Meta']

function rowOf(peering: PeeringInfo): readonly string[] {
  const { ImportedServices, ExportedServices } = peering.StreamStatus
  const counts = [ImportedServices, ExportedServices].map((names) => String(names?.length ?? 0))
  return [peering.Name, peering.State, ...counts, metaPairs(peering).join(',')]
}

export const command: Command = {
  name: 'peering list',
  flags: { ...API_FLAGS, ...FORMAT_FLAG },
  run(context) {
    const { flags, print } = context
    const isJson = wantsJson(flags)
    return withAgentApi(context, async (agent) => {
      const { value, isFiltered } = await agent.getFiltered(doing, { path: '/v1/peerings', kind: list(PeeringInfo) })
      if (isFiltered)
        throw cliError('REQUEST_FAILED', { doing, reason: 'Permission denied', hint: 'use a token with peering:read' })
      const peerings = value ?? []
      if (isJson) print(JSON.stringify(peerings.map((each) => PeeringInfo.toJson(each))))
      else if (peerings.length === 0) print('There are no peering connections.')
      else print(formatColumns([HEADER, ...peerings.map(rowOf)]).replace(/ +$/gm, ''))
      return 0
    })
  },
}

/**
 * `hanse peering exported-services`: lists what a peer may see.
 */
import { escapeLine } from '#base'
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { FORMAT_FLAG, PEER_FLAGS, peerName, readPeering, wantsJson } from './peerings.ts'

export const command: Command = {
  name: 'peering exported-services',
  flags: { ...PEER_FLAGS, ...FORMAT_FLAG },
  run(context) {
    const { flags, print } = context
    const [name, isJson] = [peerName(flags), wantsJson(flags)]
    return withAgentApi(context, async (agent) => {
      const services = (await readPeering(agent, name)).StreamStatus.ExportedServices ?? []
      if (isJson) print(JSON.stringify(services))
      else for (const service of services) print(escapeLine(service))
      return 0
    })
  },
}

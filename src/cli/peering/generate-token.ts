/**
 * `hanse peering generate-token`: issues the token with which another mesh dials this datacenter.
 */
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { FORMAT_FLAG, META_FLAG, PEER_FLAGS, wantsJson, writePeering } from './peerings.ts'

export const command: Command = {
  name: 'peering generate-token',
  help: `Prints a token for "hanse peering establish" in the other mesh. The token is a secret. It works once, and replaces an unused
token for the same name.`,
  flags: {
    ...PEER_FLAGS,
    ...META_FLAG,
    ...FORMAT_FLAG,
    'server-external-addresses': {
      kind: 'list',
      value: 'host:port,…',
      help: "The addresses that the peer dials, such as a load balancer's, instead of those of the servers or mesh gateways",
    },
  },
  run(context) {
    const { flags, print } = context
    const isJson = wantsJson(flags)
    const ServerExternalAddresses = flags.list('server-external-addresses').flatMap((each) => each.split(','))
    return withAgentApi(context, async (agent) => {
      const { PeeringToken } = await writePeering(context, agent, 'token', { ServerExternalAddresses })
      print(isJson ? JSON.stringify({ PeeringToken }) : PeeringToken)
      return 0
    })
  },
}

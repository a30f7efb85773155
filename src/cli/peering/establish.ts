/**
 * `hanse peering establish`: peers with the mesh that has issued a token.
 */
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { readArgumentText } from '../input.ts'
import { META_FLAG, PEER_FLAGS, peerName, requiredFlag, writePeering } from './peerings.ts'

export const command: Command = {
  name: 'peering establish',
  help: "Redeems a token from another mesh. This datacenter's leader then keeps a stream open to that mesh.",
  flags: {
    ...PEER_FLAGS,
    ...META_FLAG,
    'peering-token': {
      kind: 'string',
      value: '@file|-|token',
      help: 'The token. Required. Prefer a file, or - for standard input, because other users can read arguments',
    },
  },
  async run(context) {
    const { flags, print } = context
    const name = peerName(flags)
    const text = await readArgumentText(requiredFlag(flags, 'peering-token', '@file, - or a token'), context)
    return withAgentApi(context, async (agent) => {
      await writePeering(context, agent, 'establish', { PeeringToken: text.trim() })
      print(`Successfully established peering connection with ${name}`)
      return 0
    })
  },
}

/**
 * `hanse federation grant`: sets the services whose config entries an invited datacenter may write.
 */
import { withAgent } from '../agent-api.ts'
import { CLIENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { MEMBER_FLAGS, memberOf } from './invite.ts'

export const command: Command = {
  name: 'federation grant',
  help: `Replaces the list of service name prefixes for which an invited datacenter may write config entries, including intentions, on behalf
of its local tokens. Config entries apply in all datacenters. The other datacenters also accept its ServiceExports only for these services.
With ACLs, the command needs a global token with acl:write and operator:write.`,
  flags: { ...CLIENT_FLAGS, ...MEMBER_FLAGS, none: { kind: 'bool', help: 'Removes all prefixes' } },
  run(context) {
    const { flags, print } = context
    const Datacenter = memberOf(flags)
    const ConfigWritePrefixes = flags.list('config-write')
    if (flags.bool('none') === ConfigWritePrefixes.length > 0) {
      throw cliError('ARGUMENTS', { message: 'Please provide either -config-write or -none' })
    }
    return withAgent(context, async (agent) => {
      await agent.send('Error granting', 'PUT', '/v1/federation/grant', { body: { Datacenter, ConfigWritePrefixes } })
      const services = ConfigWritePrefixes.includes('')
        ? 'every service'
        : `services that begin with ${ConfigWritePrefixes.map((prefix) => `"${prefix}"`).join(', ')}`
      const what = flags.bool('none') ? 'no config entries' : `the config entries of ${services}`
      print(`Datacenter "${Datacenter}" may write ${what}.`)
      return 0
    })
  },
}

/**
 * `hanse federation grant`: lets a datacenter that joined by invitation write the config entries of selected services.
 */
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { FEDERATION_MEMBER_FLAGS, requireDatacenterFlag } from './invite.ts'

export const command: Command = {
  name: 'federation grant',
  help: `Lets a datacenter that joined by invitation write the config entries and intentions of selected services, for requests
made with that datacenter's local tokens. Note that these config entries take effect in all datacenters.

Services are selected by name prefix, and the prefixes that you pass replace those granted earlier. The prefixes also apply to the
datacenter's ServiceExports: other datacenters accept an export only if the service matches a prefix.

With ACLs, the command needs a global token with acl:write and operator:write.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    ...FEDERATION_MEMBER_FLAGS,
    none: { kind: 'bool', help: 'Revoke write access to the config entries of all services' },
  },
  run(context) {
    const { flags, print } = context
    const Datacenter = requireDatacenterFlag(flags)
    const ConfigWritePrefixes = flags.list('config-write')
    if (flags.bool('none') === ConfigWritePrefixes.length > 0) {
      throw cliError('ARGUMENTS', { message: 'Please provide either -config-write or -none' })
    }
    return withAgentApi(context, async (agent) => {
      await agent.send('Error granting config write access', 'PUT', '/v1/federation/grant', {
        body: { Datacenter, ConfigWritePrefixes },
      })
      const services = ConfigWritePrefixes.includes('')
        ? 'every service'
        : `services that begin with ${ConfigWritePrefixes.map((prefix) => `"${prefix}"`).join(', ')}`
      const what = flags.bool('none') ? 'no config entries' : `the config entries of ${services}`
      print(`Datacenter "${Datacenter}" may write ${what}.`)
      return 0
    })
  },
}

/**
 * `hanse federation invite`: prints a single-use invitation for one datacenter to join the federation.
 */

import { FederationInviteReply } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'

const INVITATION = { path: '/v1/federation/invitation', kind: FederationInviteReply } as const

export const FEDERATION_MEMBER_FLAGS = {
  dc: { kind: 'string', value: 'name', help: 'Name of the datacenter (required)' },
  'config-write': {
    kind: 'list',
    value: 'prefix',
    help: 'Allow the datacenter to write config entries for services with this name prefix ("" matches all services); repeatable',
  },
} as const satisfies FlagSpecs

/** Returns the datacenter name from -dc, in lower case. @throws FLAG_VALUE if the flag is missing */
export function requireDatacenterFlag(flags: Flags): string {
  const datacenter = flags.string('dc')?.toLowerCase()
  if (!datacenter) throw cliError('FLAG_VALUE', { flag: 'dc', value: '', wanted: 'a datacenter' })
  return datacenter
}

export const command: Command = {
  name: 'federation invite',
  help: `Prints an invitation to standard output. The invitation can be used once, and only by the datacenter given in -dc. It replaces
any unused invitation for that datacenter. Keep it secret until it is used. Redeem it with \`hanse federation join\` or
\`federation.invitation_file\`.

A datacenter that joined with the federation secret can redeem an invitation to switch to its own credentials. A datacenter
that joined by invitation can redeem a new invitation to replace its certificate and credential, for example after they have
expired. With ACLs, the command needs a global token with acl:write and operator:write.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    ...FEDERATION_MEMBER_FLAGS,
    'outbound-only': {
      kind: 'bool',
      help: 'The datacenter accepts no inbound connections, and opens tunnels to the primary’s mesh gateways instead',
    },
    ttl: { kind: 'string', value: 'duration', help: 'Time until the invitation expires, at most 24h (default: 15m)' },
  },
  run(context) {
    const { flags, print, warn } = context
    const body = {
      Datacenter: requireDatacenterFlag(flags),
      TTL: flags.string('ttl') ?? '',
      ...(flags.bool('outbound-only') && { OutboundOnly: true }),
      ...(flags.has('config-write') && { ConfigWritePrefixes: flags.list('config-write') }),
    }
    return withAgentApi(context, async (agent) => {
      const { Invitation, Datacenter, ExpiresAt } = await agent.write(
        'Error inviting the datacenter',
        'PUT',
        INVITATION,
        body,
      )
      print(Invitation)
      warn(`==> Datacenter "${Datacenter}" can use this invitation once, until ${ExpiresAt}.`)
      return 0
    })
  },
}

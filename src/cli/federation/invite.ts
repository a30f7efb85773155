/**
 * `hanse federation invite`: prints a single-use invitation with which one datacenter joins the federation.
 */
import { InviteReply } from '#codec'
import { withAgent } from '../agent-api.ts'
import { CLIENT_FLAGS } from '../api-flags.ts'
import type { Command, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'

const INVITATION = { path: '/v1/federation/invitation', kind: InviteReply } as const

export const MEMBER_FLAGS = {
  dc: { kind: 'string', value: 'name', help: 'Name of the datacenter (required)' },
  'config-write': {
    kind: 'list',
    value: 'prefix',
    help: 'Lets the datacenter write the config entries of services whose names begin with this prefix; "" is every service; repeatable',
  },
} as const satisfies FlagSpecs

/** @throws FLAG_VALUE */
export function memberOf(flags: Flags): string {
  const datacenter = flags.string('dc')?.toLowerCase()
  if (!datacenter) throw cliError('FLAG_VALUE', { flag: 'dc', value: '', wanted: 'a datacenter' })
  return datacenter
}

export const command: Command = {
  name: 'federation invite',
  help: `Prints an invitation to standard output. It works once, for the datacenter that it names, and replaces any unused invitation for
that datacenter. Keep it secret until it is used. Redeem it with \`hanse federation join\` or \`federation.invitation_file\`.

Inviting a datacenter that joined with the federation secret converts it. Inviting an invited member again replaces its certificate
and credential, for example after they have expired. With ACLs, the command needs a global token with acl:write and operator:write.`,
  flags: {
    ...CLIENT_FLAGS,
    ...MEMBER_FLAGS,
    ttl: { kind: 'string', value: 'duration', help: 'Time until the invitation expires, at most 24h (default: 15m)' },
  },
  run(context) {
    const { flags, print, warn } = context
    const body = {
      Datacenter: memberOf(flags),
      TTL: flags.string('ttl') ?? '',
      ...(flags.has('config-write') && { ConfigWritePrefixes: flags.list('config-write') }),
    }
    return withAgent(context, async (agent) => {
      const { Invitation, Datacenter, ExpiresAt } = await agent.write('Error inviting', 'PUT', INVITATION, body)
      print(Invitation)
      warn(`==> Datacenter "${Datacenter}" can use this invitation once, until ${ExpiresAt}.`)
      return 0
    })
  },
}

/**
 * `hanse federation grant`: lets a datacenter that joined by invitation write the config entries of selected services.
 */

import { foldCase } from '#base'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { FEDERATION_MEMBER_FLAGS, requireDatacenterFlag } from './invite.ts'
import { MEMBERS } from './members.ts'

const ERROR_PREFIX = 'Error granting config write access'

const describe = (prefixes: readonly string[]): string =>
  prefixes.includes('') ? 'every service' : `services that begin with ${prefixes.map((each) => `"${each}"`).join(', ')}`
const covers = (prefixes: readonly string[], prefix: string) =>
  prefixes.some((each) => foldCase(prefix).startsWith(foldCase(each)))

/** Reads a member's prefixes from the primary, because a secondary's replica may be out of date. */
async function readPrefixes(agent: AgentApi, datacenter: string): Promise<readonly string[]> {
  const { Primary } = await agent.get(ERROR_PREFIX, MEMBERS)
  const { Members } = await agent.get(ERROR_PREFIX, MEMBERS, { dc: Primary || undefined, consistent: true })
  return Members?.find((each) => each.Datacenter === datacenter && each.Status === 'active')?.ConfigWritePrefixes ?? []
}

/** Adds and removes prefixes. @throws ARGUMENTS if a removal names a prefix that was not granted */
function edited(before: readonly string[], add: readonly string[], remove: readonly string[]): readonly string[] {
  const removed = new Set(remove.map(foldCase))
  const after = [...new Set([...before.filter((each) => !removed.has(foldCase(each))), ...add])].sort()
  for (const prefix of removed) {
    if (before.some((each) => foldCase(each) === prefix)) continue
    const granted = before.length === 0 ? 'no services' : describe(before)
    throw cliError('ARGUMENTS', {
      message: `Cannot remove the prefix "${prefix}": the datacenter was granted ${granted}`,
    })
  }
  return after
}

export const command: Command = {
  name: 'federation grant',
  help: `Lets a datacenter that joined by invitation write the config entries and intentions of selected services, for requests
made with that datacenter's local tokens. Note that these config entries take effect in all datacenters.

Services are selected by name prefix. -add and -remove change single prefixes. -config-write replaces all prefixes that were granted
earlier, and names those that it revokes. The prefixes also apply to the
datacenter's ServiceExports: other datacenters accept an export only if the service matches a prefix.

With ACLs, the command needs a global token with acl:write and operator:write.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    ...FEDERATION_MEMBER_FLAGS,
    add: { kind: 'list', value: 'prefix', help: 'Grant this prefix, and keep the others; repeatable' },
    remove: { kind: 'list', value: 'prefix', help: 'Revoke this prefix, and keep the others; repeatable' },
    none: { kind: 'bool', help: 'Revoke write access to the config entries of all services' },
  },
  run(context) {
    const { flags, print } = context
    const Datacenter = requireDatacenterFlag(flags)
    const [replacement, add, remove] = [flags.list('config-write'), flags.list('add'), flags.list('remove')]
    const isEdit = add.length + remove.length > 0
    if ([isEdit, replacement.length > 0, flags.bool('none')].filter(Boolean).length !== 1) {
      throw cliError('ARGUMENTS', { message: 'Please provide either -config-write or -none, or else -add or -remove' })
    }
    return withAgentApi(context, async (agent) => {
      const before = await readPrefixes(agent, Datacenter)
      const after = isEdit ? edited(before, add, remove) : replacement
      await agent.send(ERROR_PREFIX, 'PUT', '/v1/federation/grant', {
        body: { Datacenter, ConfigWritePrefixes: after, ...(isEdit && { PreviousPrefixes: before }) },
      })
      const what = after.length === 0 ? 'no config entries' : `the config entries of ${describe(after)}`
      print(`Datacenter "${Datacenter}" may write ${what}.`)
      const revoked = before.filter((each) => !covers(after, each))
      if (revoked.length > 0) {
        const hint = replacement.length > 0 ? ' To grant a prefix and keep the others, use -add.' : ''
        context.warn(`Revoked the grant for ${describe(revoked)}, which also covered their ServiceExports.${hint}`)
      }
      return 0
    })
  },
}

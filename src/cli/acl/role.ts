/**
 * `hanse acl role …`: creates, updates, reads, lists and deletes roles.
 */
import { aclRoleResource, nonNullList, type QueryParams } from '#client'
import { ACLRole } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, FlagSpecs } from '../command.ts'
import { cliError } from '../errors.ts'
import { primaryDatacenterReadParams, retryOnCasConflict } from '../read-modify-write.ts'
import {
  ACL_LINK_FLAGS,
  mergeAclLinks,
  parseAclLinkFlags,
  requireAtLeastOneAclLink,
  withFullPolicyIds,
} from './links.ts'
import {
  buildAclDeleteCommand,
  buildAclReadCommand,
  fetchAclObjectByIdOrName,
  idOrNameFlags,
  type NamedAclObjectType,
} from './named-object.ts'
import { FORMAT_FLAGS, formatRoleLines, formatRoleListLines, printFormatted } from './text.ts'

const roles = nonNullList(ACLRole)
const DESCRIPTION: FlagSpecs = { description: { kind: 'string', value: 'text', help: 'Description' } }

function write(agent: AgentApi, doing: string, path: string, role: ACLRole, query: QueryParams = {}): Promise<ACLRole> {
  const { Hash: _hash, CreateIndex: _created, ModifyIndex: _modified, ID, ...rest } = role
  const body = ACLRole.toJson(ACLRole.of({ ...rest, ID }))
  return agent.write(doing, 'PUT', { path, kind: ACLRole }, body, query)
}

const printRole = (context: CommandContext, role: ACLRole) =>
  printFormatted(context, ACLRole.toJson(role), () => formatRoleLines(role, context.flags))

const OBJECTS: NamedAclObjectType<ACLRole> = { noun: 'role', kind: ACLRole, named: aclRoleResource, show: printRole }

export const create: Command = {
  name: 'acl role create',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...ACL_LINK_FLAGS,
    ...DESCRIPTION,
    name: { kind: 'string', value: 'name', help: 'Name (required)' },
  },
  run(context) {
    const { flags } = context
    const Name = flags.string('name')
    if (Name === undefined) throw cliError('ARGUMENTS', { message: "Missing require '-name' flag" })
    const links = parseAclLinkFlags(flags)
    requireAtLeastOneAclLink('role', Object.values(links), ACL_LINK_FLAGS)
    return withAgentApi(context, async (agent) => {
      const Description = flags.string('description') ?? ''
      const role = ACLRole.of({ ...(await withFullPolicyIds(agent, links)), Name, Description })
      return printRole(context, await write(agent, 'Failed to create new role', '/v1/acl/role', role))
    })
  },
}

export const update: Command = {
  name: 'acl role update',
  help: 'Adds the given policies and identities to the role. With -no-merge, replaces the existing policies and identities of the role.',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...ACL_LINK_FLAGS,
    ...DESCRIPTION,
    ...idOrNameFlags('role'),
    'no-merge': { kind: 'bool', help: 'Clear the fields that you omit' },
  },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const { flags } = context
      const where = await primaryDatacenterReadParams(agent)
      const written = await retryOnCasConflict(async () => {
        const before = await fetchAclObjectByIdOrName(OBJECTS, agent, context, where)
        const { ID, ModifyIndex: cas } = before
        const Name = flags.has('id') ? (flags.string('name') ?? before.Name) : before.Name
        const more = await withFullPolicyIds(agent, parseAclLinkFlags(flags))
        const links = flags.bool('no-merge') ? more : mergeAclLinks(before, more)
        const Description = flags.string('description') ?? (flags.bool('no-merge') ? '' : before.Description)
        const role = ACLRole.of({ ID, ...links, Name, Description })
        return write(agent, `Error updating role "${ID}"`, `/v1/acl/role/${ID}`, role, { cas })
      })
      return printRole(context, written)
    }),
}

export const read: Command = buildAclReadCommand(OBJECTS)

export const listAll: Command = {
  name: 'acl role list',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const found = await agent.get('Failed to retrieve the role list', { path: '/v1/acl/roles', kind: roles })
      return printFormatted(context, roles.toJson(found), () => formatRoleListLines(found, context.flags))
    }),
}

export const remove: Command = buildAclDeleteCommand(OBJECTS)

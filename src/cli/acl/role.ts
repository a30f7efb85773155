/**
 * `hanse acl role …`: creates, updates, reads, lists and deletes roles.
 */
import { aclRoleResource, nonNullList, type Query } from '#client'
import { ACLRole } from '#codec'
import { type AgentApi, withAgent } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, FlagSpecs } from '../command.ts'
import { cliError } from '../errors.ts'
import { primaryReadQuery, retryOnCasConflict } from '../read-modify-write.ts'
import { LINK_FLAGS, mergeLinks, parseLinkFlags, requireAnyLink, withFullPolicyIds } from './links.ts'
import { deleteCommand, findObject, idOrNameFlags, type NamedAclObjectType, readCommand } from './named-object.ts'
import { FORMAT_FLAGS, printFormatted, roleLines, roleListLines } from './text.ts'

const roles = nonNullList(ACLRole)
const DESCRIPTION: FlagSpecs = { description: { kind: 'string', value: 'text', help: 'Description' } }

function write(agent: AgentApi, doing: string, path: string, role: ACLRole, query: Query = {}): Promise<ACLRole> {
  const { Hash: _hash, CreateIndex: _created, ModifyIndex: _modified, ID, ...rest } = role
  const body = ACLRole.toJson(ACLRole.of({ ...rest, ID }))
  return agent.write(doing, 'PUT', { path, kind: ACLRole }, body, query)
}

const printRole = (context: CommandContext, role: ACLRole) =>
  printFormatted(context, ACLRole.toJson(role), () => roleLines(role, context.flags))

const OBJECTS: NamedAclObjectType<ACLRole> = { noun: 'role', kind: ACLRole, named: aclRoleResource, show: printRole }

export const create: Command = {
  name: 'acl role create',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...LINK_FLAGS,
    ...DESCRIPTION,
    name: { kind: 'string', value: 'name', help: 'Name (required)' },
  },
  run(context) {
    const { flags } = context
    const Name = flags.string('name')
    if (Name === undefined) throw cliError('ARGUMENTS', { message: "Missing require '-name' flag" })
    const links = parseLinkFlags(flags)
    requireAnyLink('role', Object.values(links), LINK_FLAGS)
    return withAgent(context, async (agent) => {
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
    ...LINK_FLAGS,
    ...DESCRIPTION,
    ...idOrNameFlags('role'),
    'no-merge': { kind: 'bool', help: 'Clear the fields that you omit' },
  },
  run: (context) =>
    withAgent(context, async (agent) => {
      const { flags } = context
      const where = await primaryReadQuery(agent)
      const written = await retryOnCasConflict(async () => {
        const before = await findObject(OBJECTS, agent, context, where)
        const { ID, ModifyIndex: cas } = before
        const Name = flags.has('id') ? (flags.string('name') ?? before.Name) : before.Name
        const more = await withFullPolicyIds(agent, parseLinkFlags(flags))
        const links = flags.bool('no-merge') ? more : mergeLinks(before, more)
        const Description = flags.string('description') ?? (flags.bool('no-merge') ? '' : before.Description)
        const role = ACLRole.of({ ID, ...links, Name, Description })
        return write(agent, `Error updating role "${ID}"`, `/v1/acl/role/${ID}`, role, { cas })
      })
      return printRole(context, written)
    }),
}

export const read: Command = readCommand(OBJECTS)

export const listAll: Command = {
  name: 'acl role list',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS },
  run: (context) =>
    withAgent(context, async (agent) => {
      const found = await agent.get('Failed to retrieve the role list', { path: '/v1/acl/roles', kind: roles })
      return printFormatted(context, roles.toJson(found), () => roleListLines(found, context.flags))
    }),
}

export const remove: Command = deleteCommand(OBJECTS)

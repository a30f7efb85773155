/**
 * `hanse acl token …` and `hanse acl bootstrap`: create, update, clone, read, list and delete tokens.
 */
import { ACL_TOKEN_SELF_RESOURCE, encodePathSegment, nonNullList, type QueryParams } from '#client'
import { ACLToken, ACLTokenExpanded, ACLTokenListStub } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { readArgumentText } from '../input.ts'
import { NON_STALE_READ_PARAMS, primaryDatacenterReadParams, retryOnCasConflict } from '../read-modify-write.ts'
import { expandAclLinkIdPrefixes, expandIdPrefix } from './ids.ts'
import {
  ACL_LINK_FLAGS,
  type AclLinks,
  mergeAclLinks,
  parseAclLinkFlags,
  parseRoleFlags,
  ROLE_LINK_FLAGS,
  replaceAclLinks,
  requireAtLeastOneAclLink,
  withFullPolicyIds,
} from './links.ts'
import { FORMAT_FLAGS, formatExpandedTokenLines, formatTokenLines, printFormatted } from './text.ts'

const stubs = nonNullList(ACLTokenListStub)
const DESCRIPTION: FlagSpecs = { description: { kind: 'string', value: 'text', help: 'Description' } }
const ACCESSOR: FlagSpecs = {
  'accessor-id': {
    kind: 'string',
    value: 'id',
    help: 'Accessor ID (or unique ID prefix) of the token; "anonymous" selects the anonymous token',
  },
  id: { kind: 'string', value: 'id', help: 'Older name of -accessor-id' },
}
const LINKS: FlagSpecs = { ...ACL_LINK_FLAGS, ...ROLE_LINK_FLAGS }
const prefixed = (prefix: string, specs: FlagSpecs): FlagSpecs =>
  Object.fromEntries(Object.entries(specs).map(([name, spec]) => [`${prefix}${name}`, spec]))

/** Returns the full accessor ID of the token that -accessor-id or -id identifies. @throws ARGUMENTS, REQUEST_FAILED */
async function accessorOf(agent: AgentApi, flags: Flags): Promise<string> {
  const accessor = flags.string('accessor-id') ?? flags.string('id')
  if (accessor === undefined) throw cliError('ARGUMENTS', { message: 'Must specify the -accessor-id parameter' })
  return expandIdPrefix(agent, 'token', accessor)
}

const pathOf = (accessor: string) => `/v1/acl/token/${encodePathSegment(accessor)}`

function write(
  agent: AgentApi,
  doing: string,
  path: string,
  body?: object,
  query: QueryParams = {},
): Promise<ACLToken> {
  return agent.write(doing, 'PUT', { path, kind: ACLToken }, body, query)
}

const printToken = (context: CommandContext, token: ACLToken) =>
  printFormatted(context, ACLToken.toJson(token), () => formatTokenLines(token, context.flags))

export const bootstrap: Command = {
  name: 'acl bootstrap',
  usage: '[FILE]',
  help: 'To choose the secret ID of the bootstrap token, pass a FILE that contains the ID, or - to read the ID from standard input.',
  args: [0, 1],
  flags: { ...API_FLAGS, ...FORMAT_FLAGS },
  async run(context) {
    const [file] = context.args
    const given = file === undefined ? '' : await readArgumentText(file === '-' ? file : `@${file}`, context)
    const body = given.trim() === '' ? undefined : { BootstrapSecret: given.trim() }
    return withAgentApi(context, async (agent) =>
      printToken(context, await write(agent, 'Failed ACL bootstrapping', '/v1/acl/bootstrap', body)),
    )
  },
}

export const create: Command = {
  name: 'acl token create',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...LINKS,
    ...DESCRIPTION,
    accessor: { kind: 'string', value: 'id', help: 'Accessor ID of the new token (default: generated)' },
    secret: { kind: 'string', value: 'id', help: 'Secret ID of the new token (default: generated)' },
    local: { kind: 'bool', help: 'Create a local token, which is valid only in this datacenter' },
    'expires-ttl': { kind: 'string', value: 'duration', help: 'Time after which the token expires' },
  },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const { flags } = context
      const [links, roles] = [parseAclLinkFlags(flags), parseRoleFlags(flags)]
      requireAtLeastOneAclLink('token', [...Object.values(links), roles], LINKS)
      const token = ACLToken.of({
        ...(await withFullPolicyIds(agent, links)),
        Roles: await expandAclLinkIdPrefixes(agent, 'role', roles),
        AccessorID: flags.string('accessor') ?? '',
        SecretID: flags.string('secret') ?? '',
        Description: flags.string('description') ?? '',
        Local: flags.bool('local'),
      })
      const ttl = flags.string('expires-ttl')
      const body = { ...Object(bodyOf(token)), ...(ttl === undefined ? {} : { ExpirationTTL: ttl }) }
      return printToken(context, await write(agent, 'Failed to create new token', '/v1/acl/token', body))
    }),
}

/** Returns the request body for a token, without the fields that the server sets. */
function bodyOf(token: ACLToken): object {
  const {
    CreateTime: _time,
    Hash: _hash,
    CreateIndex: _created,
    ModifyIndex: _modified,
    ...body
  } = Object(ACLToken.toJson(token))
  return body
}

/**
 * The -merge-… flags, which predate the -append-… flags. They add policies, roles or identities to those that the token
 * already has.
 */
const MERGE_FLAGS: FlagSpecs = Object.fromEntries(
  ['policies', 'roles', 'service-identities', 'node-identities'].map((kind): [string, FlagSpecs[string]] => [
    `merge-${kind}`,
    { kind: 'bool', help: `Add the given ${kind.replace('-', ' ')} to the existing ones` },
  ]),
)

/** Computes the policies, roles and identities that a token has after an update. */
function updatedLinks(before: AclLinks, flags: Flags): AclLinks {
  const given = parseAclLinkFlags(flags)
  const [added, instead] = [mergeAclLinks(before, given), replaceAclLinks(before, given)]
  const links = {
    Policies: (flags.bool('merge-policies') ? added : instead).Policies,
    ServiceIdentities: (flags.bool('merge-service-identities') ? added : instead).ServiceIdentities,
    NodeIdentities: (flags.bool('merge-node-identities') ? added : instead).NodeIdentities,
    TemplatedPolicies: instead.TemplatedPolicies,
  }
  return mergeAclLinks(links, parseAclLinkFlags(flags, 'append-'))
}

function changedRoles(before: ACLToken['Roles'], flags: Flags): NonNullable<ACLToken['Roles']> {
  const given = parseRoleFlags(flags) ?? []
  const stay = given.length === 0 || flags.bool('merge-roles')
  return [...(stay ? (before ?? []) : []), ...given, ...(parseRoleFlags(flags, 'append-') ?? [])]
}

export const update: Command = {
  name: 'acl token update',
  help: 'Policies that you pass replace the token’s current policies. The same applies to roles and identities. To add instead of replace, use the -append-… or -merge-… flags.',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...ACCESSOR,
    ...LINKS,
    ...prefixed('append-', LINKS),
    ...MERGE_FLAGS,
    ...DESCRIPTION,
  },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const { flags } = context
      const accessor = await accessorOf(agent, flags)
      const path = pathOf(accessor)
      const read = (where: QueryParams) =>
        agent.get(`Error reading token "${accessor}"`, { path, kind: ACLToken }, where)
      // A local token exists only in the datacenter that created it, so read it there. Read a global token from the
      // primary datacenter.
      const where = (await read(NON_STALE_READ_PARAMS)).Local
        ? NON_STALE_READ_PARAMS
        : await primaryDatacenterReadParams(agent)
      const written = await retryOnCasConflict(async () => {
        const before = await read(where)
        const token = {
          ...before,
          ...(await withFullPolicyIds(agent, updatedLinks(before, flags))),
          Roles: await expandAclLinkIdPrefixes(agent, 'role', changedRoles(before.Roles, flags)),
          Description: flags.string('description') ?? before.Description,
        }
        const doing = `Failed to update token ${accessor}`
        return write(agent, doing, path, bodyOf(token), { cas: before.ModifyIndex })
      })
      return printToken(context, written)
    }),
}

export const clone: Command = {
  name: 'acl token clone',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS, ...ACCESSOR, ...DESCRIPTION },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const accessor = await accessorOf(agent, context.flags)
      const body = { Description: context.flags.string('description') ?? '' }
      return printToken(context, await write(agent, 'Error cloning token', `${pathOf(accessor)}/clone`, body))
    }),
}

export const read: Command = {
  name: 'acl token read',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...ACCESSOR,
    self: { kind: 'bool', help: 'Read the token that this command authenticates with' },
    expanded: { kind: 'bool', help: 'Also show all effective policies of the token' },
  },
  run(context) {
    const { flags } = context
    if (flags.bool('self') && flags.bool('expanded')) {
      const message = 'Cannot use both -expanded and -self. Instead, use -expanded and -accessor-id=<accessor id>.'
      throw cliError('ARGUMENTS', { message })
    }
    return withAgentApi(context, async (agent) => {
      if (flags.bool('self')) {
        return printToken(context, await agent.get('Error reading token', ACL_TOKEN_SELF_RESOURCE))
      }
      const accessor = await accessorOf(agent, flags)
      const doing = `Error reading token "${accessor}"`
      const path = pathOf(accessor)
      if (!flags.bool('expanded')) return printToken(context, await agent.get(doing, { path, kind: ACLToken }))
      const token = await agent.get(doing, { path, kind: ACLTokenExpanded }, { expanded: 'true' })
      return printFormatted(context, ACLTokenExpanded.toJson(token), () => formatExpandedTokenLines(token, flags))
    })
  },
}

export const listAll: Command = {
  name: 'acl token list',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const tokens = await agent.get('Failed to retrieve the token list', { path: '/v1/acl/tokens', kind: stubs })
      return printFormatted(context, stubs.toJson(tokens), () =>
        tokens.flatMap((token) => formatTokenLines(token, context.flags)),
      )
    }),
}

export const remove: Command = {
  name: 'acl token delete',
  flags: { ...API_FLAGS, ...ACCESSOR },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const accessor = await accessorOf(agent, context.flags)
      await agent.send(`Error deleting token "${accessor}"`, 'DELETE', pathOf(accessor))
      context.print(`Token "${accessor}" deleted successfully`)
      return 0
    }),
}

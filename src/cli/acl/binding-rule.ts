/**
 * `hanse acl binding-rule …`: creates, updates, reads, lists and deletes binding rules.
 */
import { BINDING_RULES_RESOURCE, encodePathSegment, type QueryParams } from '#client'
import { ACLBindingRule } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { NON_STALE_READ_PARAMS, retryOnCasConflict } from '../read-modify-write.ts'
import { expandIdPrefix } from './ids.ts'
import { FORMAT_FLAGS, formatBindingRuleLines, formatBindingRuleListLines, printFormatted } from './text.ts'

const ID: FlagSpecs = {
  id: { kind: 'string', value: 'id', help: 'ID or unique ID prefix of the binding rule (required)' },
}
const FIELD_FLAGS: FlagSpecs = {
  description: { kind: 'string', value: 'text', help: 'Description' },
  selector: {
    kind: 'string',
    value: 'expression',
    help: 'Expression that selects the logins to which the rule applies (default: all)',
  },
  'bind-type': {
    kind: 'string',
    value: 'type',
    help: 'Type of object that the rule attaches to the token created at login: service, node, role, policy or templated-policy',
  },
  'bind-name': {
    kind: 'string',
    value: 'name',
    help: 'Name of the object to attach to the token created at login; may interpolate attributes of the authenticated identity',
  },
  'bind-vars': { kind: 'list', value: 'name=value', help: 'Variable of a templated policy' },
}

/** Returns the full ID of the binding rule that -id identifies. @throws ARGUMENTS, REQUEST_FAILED */
async function idOf(agent: AgentApi, flags: Flags): Promise<string> {
  const id = flags.string('id')
  if (id === undefined) throw cliError('ARGUMENTS', { message: 'Must specify the -id parameter' })
  return expandIdPrefix(agent, 'binding rule', id)
}

const pathOf = (id: string) => `/v1/acl/binding-rule/${encodePathSegment(id)}`
const ruleOf = (id: string) => ({ path: pathOf(id), kind: ACLBindingRule })

function applyFlags(flags: Flags, before: ACLBindingRule): ACLBindingRule {
  const vars = new Map(flags.pairs('bind-vars').map(([name, value]) => [name.toLowerCase(), value]))
  const name = vars.get('name')
  return {
    ...before,
    Description: flags.string('description') ?? before.Description,
    Selector: flags.string('selector') ?? before.Selector,
    BindType: flags.string('bind-type') ?? before.BindType,
    BindName: flags.string('bind-name') ?? before.BindName,
    BindVars: name === undefined ? before.BindVars : { Name: name },
  }
}

function write(
  agent: AgentApi,
  errorPrefix: string,
  path: string,
  rule: ACLBindingRule,
  query: QueryParams = {},
): Promise<ACLBindingRule> {
  const { CreateIndex: _created, ModifyIndex: _modified, ...body } = Object(ACLBindingRule.toJson(rule))
  return agent.write(errorPrefix, 'PUT', { path, kind: ACLBindingRule }, body, query)
}

const printRule = (context: CommandContext, rule: ACLBindingRule) =>
  printFormatted(context, ACLBindingRule.toJson(rule), () => formatBindingRuleLines(rule, context.flags))

export const create: Command = {
  name: 'acl binding-rule create',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...FIELD_FLAGS,
    method: { kind: 'string', value: 'name', help: 'Auth method that the rule belongs to (required)' },
  },
  run(context) {
    const { flags } = context
    const AuthMethod = flags.string('method')
    if (AuthMethod === undefined) throw cliError('ARGUMENTS', { message: "Missing required '-method' flag" })
    const rule = applyFlags(flags, ACLBindingRule.of({ AuthMethod, BindType: 'service' }))
    return withAgentApi(context, async (agent) =>
      printRule(context, await write(agent, 'Failed to create new binding rule', '/v1/acl/binding-rule', rule)),
    )
  },
}

export const update: Command = {
  name: 'acl binding-rule update',
  help: 'Fields that you omit keep their current values, unless you pass -no-merge.',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...ID,
    ...FIELD_FLAGS,
    'no-merge': { kind: 'bool', help: 'Clear the fields that you omit' },
  },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const { flags } = context
      const id = await idOf(agent, flags)
      const changed = await retryOnCasConflict(async () => {
        const before = await agent.get(`Error reading binding rule "${id}"`, ruleOf(id), NON_STALE_READ_PARAMS)
        const { ID: known, AuthMethod, ModifyIndex: cas } = before
        const base = flags.bool('no-merge') ? ACLBindingRule.of({ ID: known, AuthMethod }) : before
        return write(agent, `Error updating binding rule "${id}"`, pathOf(id), applyFlags(flags, base), { cas })
      })
      return printRule(context, changed)
    }),
}

export const read: Command = {
  name: 'acl binding-rule read',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS, ...ID },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const id = await idOf(agent, context.flags)
      return printRule(context, await agent.get(`Error reading binding rule "${id}"`, ruleOf(id)))
    }),
}

export const listAll: Command = {
  name: 'acl binding-rule list',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    method: { kind: 'string', value: 'name', help: 'List only the rules of this auth method' },
  },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const method = context.flags.string('method')
      const query = method === undefined ? {} : { authmethod: method }
      const errorPrefix = 'Failed to retrieve the binding rule list'
      const found = await agent.get(errorPrefix, BINDING_RULES_RESOURCE, query)
      return printFormatted(context, BINDING_RULES_RESOURCE.kind.toJson(found), () =>
        formatBindingRuleListLines(found, context.flags),
      )
    }),
}

export const remove: Command = {
  name: 'acl binding-rule delete',
  flags: { ...API_FLAGS, ...ID },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const id = await idOf(agent, context.flags)
      await agent.send(`Error deleting binding rule "${id}"`, 'DELETE', pathOf(id))
      context.print(`Binding rule "${id}" deleted successfully`)
      return 0
    }),
}

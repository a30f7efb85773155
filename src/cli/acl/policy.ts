/**
 * `hanse acl policy …`: creates, updates, reads, lists and deletes policies.
 */
import { aclPolicyResource, nonNullList, type QueryParams } from '#client'
import { ACLPolicy, ACLPolicyListStub } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, FlagSpecs } from '../command.ts'
import { cliError } from '../errors.ts'
import { readArgumentText } from '../input.ts'
import { primaryDatacenterReadParams, retryOnCasConflict } from '../read-modify-write.ts'
import {
  buildAclDeleteCommand,
  buildAclReadCommand,
  fetchAclObjectByIdOrName,
  idOrNameFlags,
  type NamedAclObjectType,
} from './named-object.ts'
import { FORMAT_FLAGS, formatPolicyLines, formatPolicyListLines, printFormatted } from './text.ts'

const stubs = nonNullList(ACLPolicyListStub)
const FIELD_FLAGS: FlagSpecs = {
  description: { kind: 'string', value: 'text', help: 'Description' },
  rules: {
    kind: 'string',
    value: 'rules',
    help: 'Policy rules in HCL or JSON; @file reads a file, - reads standard input',
  },
  'valid-datacenter': {
    kind: 'list',
    value: 'dc',
    help: 'Datacenter in which the policy applies; repeatable',
  },
}

async function rulesOf(context: CommandContext): Promise<string> {
  return await readArgumentText(context.flags.string('rules') ?? '', context)
}

function write(
  agent: AgentApi,
  doing: string,
  path: string,
  policy: ACLPolicy,
  query: QueryParams = {},
): Promise<ACLPolicy> {
  const { ID, Name, Description, Rules, Datacenters } = policy
  const body = { ...(ID === '' ? {} : { ID }), Name, Description, Rules, ...(Datacenters ? { Datacenters } : {}) }
  return agent.write(doing, 'PUT', { path, kind: ACLPolicy }, body, query)
}

const printPolicy = (context: CommandContext, policy: ACLPolicy) =>
  printFormatted(context, ACLPolicy.toJson(policy), () => formatPolicyLines(policy, context.flags))

const OBJECTS: NamedAclObjectType<ACLPolicy> = {
  noun: 'policy',
  kind: ACLPolicy,
  named: aclPolicyResource,
  show: printPolicy,
}

export const create: Command = {
  name: 'acl policy create',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...FIELD_FLAGS,
    name: { kind: 'string', value: 'name', help: 'Name (required)' },
  },
  async run(context) {
    const { flags } = context
    const Name = flags.string('name')
    if (Name === undefined) throw cliError('ARGUMENTS', { message: "Missing require '-name' flag" })
    const datacenters = flags.list('valid-datacenter')
    const policy = ACLPolicy.of({
      Name,
      Description: flags.string('description') ?? '',
      Rules: await rulesOf(context),
      Datacenters: datacenters.length === 0 ? null : datacenters,
    })
    return withAgentApi(context, async (agent) =>
      printPolicy(context, await write(agent, 'Failed to create new policy', '/v1/acl/policy', policy)),
    )
  },
}

export const update: Command = {
  name: 'acl policy update',
  help: 'Fields that you omit keep their current values, unless you pass -no-merge.',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...FIELD_FLAGS,
    ...idOrNameFlags('policy'),
    'no-merge': { kind: 'bool', help: 'Clear the fields that you omit' },
  },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const { flags } = context
      const where = await primaryDatacenterReadParams(agent)
      const rules = flags.has('rules') ? await rulesOf(context) : undefined
      const datacenters = flags.list('valid-datacenter')
      const written = await retryOnCasConflict(async () => {
        const before = await fetchAclObjectByIdOrName(OBJECTS, agent, context, where)
        const { ID, ModifyIndex: cas } = before
        const base = flags.bool('no-merge') ? ACLPolicy.of({ ID, Name: before.Name }) : before
        const policy = {
          ...base,
          Name: flags.has('id') ? (flags.string('name') ?? base.Name) : base.Name,
          Description: flags.string('description') ?? base.Description,
          Rules: rules ?? base.Rules,
          Datacenters: datacenters.length === 0 ? base.Datacenters : datacenters,
        }
        return write(agent, `Error updating policy "${ID}"`, `/v1/acl/policy/${ID}`, policy, { cas })
      })
      return printPolicy(context, written)
    }),
}

export const read: Command = buildAclReadCommand(OBJECTS)

export const listAll: Command = {
  name: 'acl policy list',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const policies = await agent.get('Failed to retrieve the policy list', { path: '/v1/acl/policies', kind: stubs })
      return printFormatted(context, stubs.toJson(policies), () => formatPolicyListLines(policies, context.flags))
    }),
}

export const remove: Command = buildAclDeleteCommand(OBJECTS)

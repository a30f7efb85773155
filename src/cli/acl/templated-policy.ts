/**
 * `hanse acl templated-policy …`: lists, reads and previews the built-in templated policies.
 */
import { nonNullMap } from '#client'
import { ACLPolicy, jsonName, string, struct } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { parseTemplateVariables } from './links.ts'
import { FORMAT_FLAGS, formatPolicyLines, printFormatted } from './text.ts'

const Template = struct('TemplatedPolicy', {
  TemplateName: jsonName('TemplateName', string),
  Schema: string,
  Template: string,
  Description: string,
})
const templates = nonNullMap(Template)
const NAME: FlagSpecs = { name: { kind: 'string', value: 'name', help: 'Name of the template (required)' } }

function nameOf(flags: Flags): string {
  const name = flags.string('name')
  if (name === undefined) throw cliError('ARGUMENTS', { message: 'Must specify the -name parameter' })
  return name
}

/** Help text and example value for each template that takes a variable. */
const VARIABLES: ReadonlyMap<string, { readonly help: string; readonly example: string }> = new Map([
  ['builtin/service', { help: 'The name of the service.', example: 'api' }],
  ['builtin/node', { help: 'The node name.', example: 'node-1' }],
  ['builtin/api-gateway', { help: 'The api gateway service name.', example: 'api-gateway' }],
])

export const listAll: Command = {
  name: 'acl templated-policy list',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const doing = 'Failed to retrieve the templated policies list'
      const found = await agent.get(doing, { path: '/v1/acl/templated-policies', kind: templates })
      return printFormatted(context, templates.toJson(found), () => [...Object.keys(found).sort(), ''])
    }),
}

export const read: Command = {
  name: 'acl templated-policy read',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS, ...NAME },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const name = nameOf(context.flags)
      const doing = `Error reading templated policy "${name}"`
      const path = `/v1/acl/templated-policy/name/${name}`
      const template = await agent.get(doing, { path, kind: Template })
      const variable = VARIABLES.get(name)
      const use = `\tconsul acl token create -templated-policy ${name}`
      return printFormatted(context, Template.toJson(template), () => [
        `Name:            ${template.TemplateName}`,
        `Description:     ${template.Description}`,
        variable === undefined ? 'Input variables: None' : 'Input variables:',
        ...(variable === undefined ? [] : [`\tName: String - Required - ${variable.help}`]),
        'Example usage:',
        variable === undefined ? use : `${use} -var name:${variable.example}`,
        '',
      ])
    }),
}

export const preview: Command = {
  name: 'acl templated-policy preview',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...NAME,
    var: { kind: 'list', value: 'name:value', help: 'Variable of the templated policy' },
  },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const name = nameOf(context.flags)
      const body = { Name: parseTemplateVariables(context.flags)?.Name ?? '' }
      const path = `/v1/acl/templated-policy/preview/${name}`
      const doing = 'Failed to generate the templated policy preview'
      const policy = await agent.write(doing, 'POST', { path, kind: ACLPolicy }, body)
      return printFormatted(context, ACLPolicy.toJson(policy), () => formatPolicyLines(policy, context.flags))
    }),
}

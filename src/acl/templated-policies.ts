/**
 * Templated policies: six built-in templates that generate a policy from a name.
 *
 * Service and node identities are aliases for `builtin/service` and `builtin/node`.
 *
 * Source: test/vectors/http-acl.json "acl templated policies"; test/vectors/identities.json.
 */
import type { ACLTemplatedPolicy } from '#codec'
import { aclError } from './errors.ts'
import { isValidIdentityName } from './names.ts'

/** A built-in template, as `/v1/acl/templated-policy/name/…` returns it. */
export interface TemplatedPolicyDefinition {
  readonly TemplateName: string
  /** JSON schema of the variables; empty when there are none. */
  readonly Schema: string
  readonly Template: string
  readonly Description: string
}

interface Builtin extends TemplatedPolicyDefinition {
  readonly id: string
  /** The label that error messages use for the template's `name` variable. Undefined if the template takes no name. */
  readonly named: string | undefined
}

const NAME_SCHEMA =
  '{\n\t"type": "object",\n\t"properties": {\n\t\t"name": { "type": "string", "$ref": "#/definitions/min-length-one" }\n\t},\n\t"required": ["name"],\n\t"definitions": {\n\t\t"min-length-one": {\n\t\t\t\t"type": "string",\n\t\t\t\t"minLength": 1\n\t\t}\n\t}\n}'
const NAME_VARIABLE = '{{.Name}}'

const grant = (resource: string, policy: string, indent = '\t') => `${resource} {\n${indent}policy = "${policy}"\n}`
const onName = (suffix = '') => `"${NAME_VARIABLE}${suffix}"`

export const SERVICE_POLICY_TEMPLATE_NAME = 'builtin/service'
export const NODE_POLICY_TEMPLATE_NAME = 'builtin/node'

const BUILTINS: readonly Builtin[] = [
  {
    id: '00000000-0000-0000-0000-000000000008',
    TemplateName: 'builtin/api-gateway',
    named: 'api gateway',
    Schema: NAME_SCHEMA,
    Template: [
      'mesh = "read"',
      grant('node_prefix ""', 'read'),
      grant('service_prefix ""', 'read'),
      grant(`service ${onName()}`, 'write'),
    ].join('\n'),
    Description: 'Gives the token or role permissions for a Consul api gateway',
  },
  {
    id: '00000000-0000-0000-0000-000000000005',
    TemplateName: 'builtin/dns',
    named: undefined,
    Schema: '',
    Template: ['', ...['node_prefix ""', 'service_prefix ""', 'query_prefix ""'].map((on) => grant(on, 'read'))].join(
      '\n',
    ),
    Description: 'Gives the token or role permissions for the Consul DNS to query services in the network.',
  },
  {
    id: '00000000-0000-0000-0000-000000000004',
    TemplateName: NODE_POLICY_TEMPLATE_NAME,
    named: 'node identity',
    Schema: NAME_SCHEMA,
    Template: ['', grant(`node ${onName()}`, 'write'), grant('service_prefix ""', 'read')].join('\n'),
    Description:
      'Gives the token or role permissions for a register an agent/node into the catalog. A node is typically a consul agent but can also be a physical server, cloud instance or a container.',
  },
  {
    id: '00000000-0000-0000-0000-000000000009',
    TemplateName: 'builtin/nomad-client',
    named: undefined,
    Schema: '',
    Template: [
      grant('agent_prefix ""', 'read', '  '),
      grant('node_prefix ""', 'read', '  '),
      grant('service_prefix ""', 'write', '  '),
      grant('key_prefix ""', 'read', '  '),
    ].join('\n'),
    Description: 'Gives the token or role permissions required for integration with a nomad client.',
  },
  {
    id: '00000000-0000-0000-0000-000000000006',
    TemplateName: 'builtin/nomad-server',
    named: undefined,
    Schema: '',
    Template: [
      '',
      'acl = "write"',
      grant('agent_prefix ""', 'read', '  '),
      grant('node_prefix ""', 'read', '  '),
      grant('service_prefix ""', 'write', '  '),
    ].join('\n'),
    Description: 'Gives the token or role permissions required for integration with a nomad server.',
  },
  {
    id: '00000000-0000-0000-0000-000000000003',
    TemplateName: SERVICE_POLICY_TEMPLATE_NAME,
    named: 'service identity',
    Schema: NAME_SCHEMA,
    Template: [
      '',
      grant(`service ${onName()}`, 'write'),
      grant(`service ${onName('-sidecar-proxy')}`, 'write'),
      grant('service_prefix ""', 'read'),
      grant('node_prefix ""', 'read'),
    ].join('\n'),
    Description:
      "Gives the token or role permissions to register a service and discover services in the Consul catalog. It also gives the specified service's sidecar proxy the permission to discover and route traffic to other services.",
  },
]

function definition({ TemplateName, Schema, Template, Description }: Builtin): TemplatedPolicyDefinition {
  return { TemplateName, Schema, Template, Description }
}

/** Returns all builtin templates by name. */
export function builtinPolicyTemplates(): Record<string, TemplatedPolicyDefinition> {
  return Object.fromEntries(BUILTINS.map((builtin) => [builtin.TemplateName, definition(builtin)]))
}

/** Returns the builtin template of that name. @throws HanseError TEMPLATED_POLICY_UNKNOWN */
export function getPolicyTemplate(name: string): TemplatedPolicyDefinition {
  const builtin = builtinOf(name)
  if (builtin) return definition(builtin)
  throw aclError('TEMPLATED_POLICY_UNKNOWN', { text: `Invalid templated policy Name: ${name}` })
}

/** Renders a template's rules for an already validated name. */
export function renderPolicyTemplateRules(templateName: string, name: string): string {
  const builtin = builtinOf(templateName)
  if (!builtin) throw unknownTemplate(templateName)
  return builtin.Template.replaceAll(NAME_VARIABLE, () => name)
}

/**
 * Rejects a name that is invalid for the template.
 *
 * @throws HanseError TEMPLATED_POLICY_UNKNOWN, TEMPLATED_POLICY_INVALID
 */
export function checkTemplateVariables(templateName: string, name: string): void {
  const builtin = builtinOf(templateName)
  if (!builtin) throw unknownTemplate(templateName)
  if (builtin.named === undefined || isValidIdentityName(name)) return
  throw aclError('TEMPLATED_POLICY_INVALID', {
    name: templateName,
    problem: `${builtin.named} "${name}" has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed`,
  })
}

function unknownTemplate(templateName: string) {
  return aclError('TEMPLATED_POLICY_UNKNOWN', { text: `templated policy "${templateName}" does not exist` })
}

/**
 * Validates one templated policy of a token or role, and fills in its ID and name.
 *
 * @param holder - `token` or `role`, for error messages
 * @throws HanseError IDENTITY_INVALID
 */
export function prepareTemplatedPolicy(given: ACLTemplatedPolicy, holder: string): ACLTemplatedPolicy {
  if (given.TemplateName === '' && given.TemplateID === '') {
    throw identityInvalid(`templated policy is missing the template name field on this ${holder}`)
  }
  const builtin =
    given.TemplateName === '' ? BUILTINS.find(({ id }) => id === given.TemplateID) : builtinOf(given.TemplateName)
  if (!builtin || (given.TemplateID !== '' && given.TemplateID !== builtin.id)) {
    const name = given.TemplateName === '' ? given.TemplateID : given.TemplateName
    throw identityInvalid(`templated policy with an invalid templated name: ${name} for this ${holder}`)
  }
  const linked = { ...given, TemplateID: builtin.id, TemplateName: builtin.TemplateName }
  if (builtin.named === undefined) return { ...linked, TemplateVariables: null }
  const problem = variablesProblem(builtin, given)
  if (problem === undefined) return linked
  throw identityInvalid(`encountered ${holder} with invalid templated policy: ${problem}`)
}

function variablesProblem(builtin: Builtin, { TemplateVariables }: ACLTemplatedPolicy): string | undefined {
  if (TemplateVariables === null) return '1 error occurred:\n\t* Invalid type. Expected: object, given: null\n\n'
  if (isValidIdentityName(TemplateVariables.Name)) return undefined
  return `${builtin.named} "${TemplateVariables.Name}" has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed`
}

function identityInvalid(text: string) {
  return aclError('IDENTITY_INVALID', { text })
}

function builtinOf(name: string): Builtin | undefined {
  return BUILTINS.find(({ TemplateName }) => TemplateName === name)
}

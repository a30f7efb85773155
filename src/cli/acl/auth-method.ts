/**
 * `hanse acl auth-method …`: creates, updates, reads, lists and deletes auth methods.
 */
import { authMethodResource, encodePathSegment, nonNullList, type QueryParams } from '#client'
import { ACLAuthMethod, ACLAuthMethodListStub, findRepeatedKeys, parseJson, settingsMap } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { readArgumentText } from '../input.ts'
import { NON_STALE_READ_PARAMS, retryOnCasConflict } from '../read-modify-write.ts'
import { FORMAT_FLAGS, formatAuthMethodLines, formatAuthMethodListLines, printFormatted } from './text.ts'

const stubs = nonNullList(ACLAuthMethodListStub)
const NAME: FlagSpecs = { name: { kind: 'string', value: 'name', help: 'Name of the auth method (required)' } }
const FIELD_FLAGS: FlagSpecs = {
  description: { kind: 'string', value: 'text', help: 'Description' },
  'display-name': { kind: 'string', value: 'text', help: 'Display name for user interfaces' },
  'max-token-ttl': { kind: 'string', value: 'duration', help: 'Lifetime of the tokens that a login creates' },
  'token-locality': { kind: 'string', value: 'local|global', help: 'Whether a login creates local or global tokens' },
  config: {
    kind: 'string',
    value: 'json',
    help: 'Type-specific configuration as JSON; @file reads a file, - reads standard input',
  },
  'kubernetes-host': { kind: 'string', value: 'url', help: 'URL of the Kubernetes API server' },
  'kubernetes-ca-cert': {
    kind: 'string',
    value: 'pem',
    help: 'CA certificate of the Kubernetes API server; @file reads a file',
  },
  'kubernetes-service-account-jwt': {
    kind: 'string',
    value: 'jwt',
    help: 'Service account JWT that is allowed to create TokenReviews; @file reads a file',
  },
}

function nameOf(flags: Flags): string {
  const name = flags.string('name')
  if (name === undefined) throw cliError('ARGUMENTS', { message: "Missing required '-name' flag" })
  return name
}

const pathOf = (name: string) => `/v1/acl/auth-method/${encodePathSegment(name)}`

function write(
  agent: AgentApi,
  errorPrefix: string,
  path: string,
  body: object,
  query: QueryParams = {},
): Promise<ACLAuthMethod> {
  return agent.write(errorPrefix, 'PUT', { path, kind: ACLAuthMethod }, body, query)
}

const printMethod = (context: CommandContext, method: ACLAuthMethod, inText = method) =>
  printFormatted(context, ACLAuthMethod.toJson(method), () => formatAuthMethodLines(inText, context.flags))

/** A write's text ends up in terminals and CI logs, although nobody has asked for the secrets. */
const printWritten = async (context: CommandContext, method: ACLAuthMethod) =>
  printMethod(context, method, (await import('#acl')).redactAuthMethodSecrets(method))

/** A function that applies the command's flags, except -name, to the fields of an auth method. */
type Edit = (fields: Readonly<Record<string, unknown>>) => object

/** Builds an `Edit` from the flags. @throws ARGUMENTS if -config is not valid JSON */
async function editFromFlags(context: CommandContext): Promise<{ edit: Edit; repeatedKeys: readonly string[] }> {
  const { flags } = context
  const text = (flag: string, field: string) => {
    const value = flags.string(flag)
    return value === undefined ? {} : { [field]: value }
  }
  const config = flags.string('config')
  const parsedConfig = config === undefined ? undefined : parseConfigJson(await readArgumentText(config, context))
  const kubernetes = {
    ...text('kubernetes-host', 'Host'),
    ...(await fromFile(context, 'kubernetes-ca-cert', 'CACert')),
    ...(await fromFile(context, 'kubernetes-service-account-jwt', 'ServiceAccountJWT')),
  }
  const given = {
    ...text('description', 'Description'),
    ...text('display-name', 'DisplayName'),
    ...text('max-token-ttl', 'MaxTokenTTL'),
    ...text('token-locality', 'TokenLocality'),
    ...(parsedConfig === undefined ? {} : { Config: parsedConfig }),
  }
  const edit: Edit = (fields) => {
    const edited: Readonly<Record<string, unknown>> = { ...fields, ...given }
    if (Object.keys(kubernetes).length === 0) return edited
    // Merge into the existing `Config`, so that changing only the Kubernetes host preserves the CA certificate and the
    // JWT.
    const replaced = Object.keys(kubernetes).map((key) => key.toLowerCase())
    const others = Object.entries(Object(edited['Config'])).filter(([key]) => !replaced.includes(key.toLowerCase()))
    return { ...edited, Config: { ...Object.fromEntries(others), ...kubernetes } }
  }
  return { edit, repeatedKeys: findRepeatedKeys(parsedConfig, settingsMap, 'Config') }
}

async function fromFile(context: CommandContext, flag: string, field: string): Promise<object> {
  const value = context.flags.string(flag)
  return value === undefined ? {} : { [field]: await readArgumentText(value, context) }
}

function parseConfigJson(text: string): unknown {
  try {
    return parseJson(text, { file: '-config', holdsSecrets: true })
  } catch (error) {
    throw cliError('ARGUMENTS', { message: 'Error parsing JSON for auth method config: invalid JSON' }, error)
  }
}

export const create: Command = {
  name: 'acl auth-method create',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...NAME,
    ...FIELD_FLAGS,
    type: { kind: 'string', value: 'type', help: 'Auth method type: kubernetes, jwt or oidc (required)' },
  },
  async run(context) {
    const { flags } = context
    const Type = flags.string('type')
    if (Type === undefined) throw cliError('ARGUMENTS', { message: "Missing required '-type' flag" })
    const { edit, repeatedKeys } = await editFromFlags(context)
    const body = edit({ Name: nameOf(flags), Type })
    return withAgentApi(context, async (agent) => {
      agent.reportRepeatedKeys(repeatedKeys)
      return printWritten(context, await write(agent, 'Failed to create new auth method', '/v1/acl/auth-method', body))
    })
  },
}

export const update: Command = {
  name: 'acl auth-method update',
  help: 'Fields that you omit keep their current values, unless you pass -no-merge.',
  flags: {
    ...API_FLAGS,
    ...FORMAT_FLAGS,
    ...NAME,
    ...FIELD_FLAGS,
    'no-merge': { kind: 'bool', help: 'Clear the fields that you omit' },
  },
  async run(context) {
    const { flags } = context
    const name = nameOf(flags)
    const { edit, repeatedKeys } = await editFromFlags(context)
    return withAgentApi(context, async (agent) => {
      agent.reportRepeatedKeys(repeatedKeys)
      const written = await retryOnCasConflict(async () => {
        const before = await agent.get(
          `Error reading auth method "${name}"`,
          authMethodResource(name),
          NON_STALE_READ_PARAMS,
        )
        const { CreateIndex: _created, ModifyIndex: _modified, ...rest } = Object(ACLAuthMethod.toJson(before))
        const kept = flags.bool('no-merge') ? { Name: name, Type: before.Type } : rest
        const errorPrefix = `Error updating auth method "${name}"`
        return write(agent, errorPrefix, pathOf(name), edit(kept), { cas: before.ModifyIndex })
      })
      return printWritten(context, written)
    })
  },
}

export const read: Command = {
  name: 'acl auth-method read',
  help: 'Secrets in the configuration are shown only to a token with acl:write.',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS, ...NAME },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const name = nameOf(context.flags)
      return printMethod(context, await agent.get(`Error reading auth method "${name}"`, authMethodResource(name)))
    }),
}

export const listAll: Command = {
  name: 'acl auth-method list',
  flags: { ...API_FLAGS, ...FORMAT_FLAGS },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const methods = await agent.get('Failed to retrieve the auth method list', {
        path: '/v1/acl/auth-methods',
        kind: stubs,
      })
      return printFormatted(context, stubs.toJson(methods), () => formatAuthMethodListLines(methods, context.flags))
    }),
}

export const remove: Command = {
  name: 'acl auth-method delete',
  flags: { ...API_FLAGS, ...NAME },
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const name = nameOf(context.flags)
      await agent.send(`Error deleting auth method "${name}"`, 'DELETE', pathOf(name))
      context.print(`Auth method "${name}" deleted successfully`)
      return 0
    }),
}

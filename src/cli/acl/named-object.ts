/**
 * Code shared by the policy and role commands: lookup by ID, ID prefix or name, and the `read` and `delete`
 * subcommands.
 */
import { type ApiResource, encodePathSegment, type QueryParams } from '#client'
import type { Kind } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext, FlagSpecs } from '../command.ts'
import { cliError } from '../errors.ts'
import { expandIdPrefix } from './ids.ts'
import { FORMAT_FLAGS } from './text.ts'

/** Describes a type of ACL object that has both an ID and a name. */
export interface NamedAclObjectType<T> {
  /** The object type's name, used in messages and as the path segment in the HTTP API. */
  readonly noun: 'policy' | 'role'
  readonly kind: Kind<T>
  readonly named: (name: string) => ApiResource<T>
  /** Prints an object in the format that the flags select. @returns the exit code */
  readonly show: (context: CommandContext, object: T) => number
}

export const idOrNameFlags = (noun: string): FlagSpecs => ({
  id: { kind: 'string', value: 'id', help: `ID or unique ID prefix of the ${noun}` },
  name: { kind: 'string', value: 'name', help: `Name of the ${noun}` },
})

/**
 * Reads the object that -id or -name identifies.
 *
 * @param query - selects the datacenter and consistency mode of the read
 * @throws ARGUMENTS, REQUEST_FAILED
 */
export async function fetchAclObjectByIdOrName<T>(
  { noun, kind, named }: NamedAclObjectType<T>,
  agent: AgentApi,
  { flags }: CommandContext,
  query: QueryParams = {},
): Promise<T> {
  const doing = `Error reading ${noun}`
  const id = flags.string('id')
  const name = flags.string('name')
  if (id !== undefined) {
    const full = await expandIdPrefix(agent, noun, id)
    return agent.get(`${doing} "${full}"`, { path: `/v1/acl/${noun}/${encodePathSegment(full)}`, kind }, query)
  }
  if (name === undefined) throw cliError('ARGUMENTS', { message: 'Must specify either the -id or -name parameters' })
  return agent.get(`${doing} "${name}"`, named(name), query)
}

export function buildAclReadCommand<T>(objects: NamedAclObjectType<T>): Command {
  const { noun, show } = objects
  return {
    name: `acl ${noun} read`,
    flags: { ...API_FLAGS, ...FORMAT_FLAGS, ...idOrNameFlags(noun) },
    run: (context) =>
      withAgentApi(context, async (agent) => show(context, await fetchAclObjectByIdOrName(objects, agent, context))),
  }
}

export function buildAclDeleteCommand<T extends { readonly ID: string }>(objects: NamedAclObjectType<T>): Command {
  const { noun } = objects
  return {
    name: `acl ${noun} delete`,
    flags: { ...API_FLAGS, ...idOrNameFlags(noun) },
    run: (context) =>
      withAgentApi(context, async (agent) => {
        const { flags, print } = context
        const given = flags.string('id')
        const id =
          given === undefined
            ? (await fetchAclObjectByIdOrName(objects, agent, context)).ID
            : await expandIdPrefix(agent, noun, given)
        await agent.send(`Error deleting ${noun} "${id}"`, 'DELETE', `/v1/acl/${noun}/${encodePathSegment(id)}`)
        print(`${noun === 'policy' ? 'Policy' : 'Role'} "${id}" deleted successfully`)
        return 0
      }),
  }
}

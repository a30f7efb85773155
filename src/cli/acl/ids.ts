/**
 * Resolves ACL object IDs given on the command line: a unique ID prefix, or `anonymous` for the anonymous token.
 */
import { type ApiResource, nonNullList } from '#client'
import { string, struct } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { cliError } from '../errors.ts'

const UUID_CHARACTERS = 36
/** Accessor ID of the anonymous token, which is the same in every installation. */
const ANONYMOUS_ACCESSOR = '00000000-0000-0000-0000-000000000002'

type Item = { readonly ID: string } | { readonly AccessorID: string }

const byId = nonNullList(struct('ACLObject', { ID: string }))
const LISTS = {
  token: { path: '/v1/acl/tokens', kind: nonNullList(struct('ACLToken', { AccessorID: string })) },
  policy: { path: '/v1/acl/policies', kind: byId },
  role: { path: '/v1/acl/roles', kind: byId },
  'binding rule': { path: '/v1/acl/binding-rules', kind: byId },
} as const satisfies Readonly<Record<string, ApiResource<readonly Item[]>>>

/**
 * Expands an ID prefix to the full ID.
 * @throws ARGUMENTS if the prefix matches no object or several objects; REQUEST_FAILED
 */
export async function expandIdPrefix(agent: AgentApi, what: keyof typeof LISTS, given: string): Promise<string> {
  if (what === 'token' && given === 'anonymous') return ANONYMOUS_ACCESSOR
  if (given === '' || given.length >= UUID_CHARACTERS) return given
  const objects: ApiResource<readonly Item[]> = LISTS[what]
  const found = await agent.get(`Error looking up the ${what}`, objects)
  const ids = found.map((item) => ('ID' in item ? item.ID : item.AccessorID)).filter((id) => id.startsWith(given))
  const [id] = ids
  if (id !== undefined && ids.length === 1) return id
  const some = `${ids.slice(0, 3).join(', ')}${ids.length > 3 ? ', …' : ''}`
  const state = id === undefined ? 'no ID has this prefix' : `${ids.length} IDs have this prefix: ${some}`
  throw cliError('ARGUMENTS', { message: `Cannot find the ${what} "${given}": ${state}` })
}

/** Expands the ID prefix in each policy or role link to the full ID. @throws the errors of `expandIdPrefix()` */
export async function expandAclLinkIdPrefixes<T extends { readonly ID: string }>(
  agent: AgentApi,
  what: 'policy' | 'role',
  links: readonly T[] | null,
): Promise<readonly T[]> {
  return Promise.all((links ?? []).map(async (link) => ({ ...link, ID: await expandIdPrefix(agent, what, link.ID) })))
}

/**
 * Flags that link a token or role to policies, roles and identities, and their parsing.
 */
import type { ACLRole, ACLToken } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import type { FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { expandAclLinkIdPrefixes } from './ids.ts'

export const ACL_LINK_FLAGS: FlagSpecs = {
  'policy-id': { kind: 'list', value: 'id', help: 'ID of a policy to link; repeatable' },
  'policy-name': { kind: 'list', value: 'name', help: 'Name of a policy to link; repeatable' },
  'service-identity': { kind: 'list', value: 'name[:dc,…]', help: 'Service identity; repeatable' },
  'node-identity': { kind: 'list', value: 'name:dc', help: 'Node identity; repeatable' },
  'templated-policy': { kind: 'string', value: 'name', help: 'Name of a built-in templated policy' },
  var: { kind: 'list', value: 'name:value', help: 'Variable of the templated policy' },
}

export const ROLE_LINK_FLAGS: FlagSpecs = {
  'role-id': { kind: 'list', value: 'id', help: 'ID of a role to link; repeatable' },
  'role-name': { kind: 'list', value: 'name', help: 'Name of a role to link; repeatable' },
}

/**
 * Links to policies, service identities, node identities and templated policies. Both tokens and roles have these
 * links.
 */
export type AclLinks = Pick<ACLRole, 'Policies' | 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'>

/** Parses the link flags of a token or role. @throws FLAG_VALUE */
export function parseAclLinkFlags(flags: Flags, prefix = ''): AclLinks {
  const template = flags.string(`${prefix}templated-policy`)
  return {
    Policies: byIdOrName(flags, `${prefix}policy`),
    ServiceIdentities: flags.list(`${prefix}service-identity`).map((text) => {
      const [ServiceName = '', datacenters, ...rest] = text.split(':')
      if (rest.length > 0) {
        throw cliError('FLAG_VALUE', { flag: 'service-identity', value: text, wanted: 'name or name:datacenter,…' })
      }
      return { ServiceName, Datacenters: datacenters === undefined ? null : datacenters.split(',') }
    }),
    NodeIdentities: flags.list(`${prefix}node-identity`).map((text) => {
      const [NodeName = '', Datacenter, ...rest] = text.split(':')
      if (Datacenter === undefined || rest.length > 0) {
        throw cliError('FLAG_VALUE', { flag: 'node-identity', value: text, wanted: 'name:datacenter' })
      }
      return { NodeName, Datacenter }
    }),
    TemplatedPolicies:
      template === undefined
        ? []
        : [
            {
              TemplateID: '',
              TemplateName: template,
              TemplateVariables: parseTemplateVariables(flags, prefix),
              Datacenters: null,
            },
          ],
  }
}

/** Expands policy ID prefixes in the links to full IDs. @throws ARGUMENTS, REQUEST_FAILED */
export async function withFullPolicyIds(agent: AgentApi, links: AclLinks): Promise<AclLinks> {
  return { ...links, Policies: await expandAclLinkIdPrefixes(agent, 'policy', links.Policies) }
}

/**
 * Rejects a token or role that would have no permissions, which usually means that a flag was forgotten.
 *
 * @param flags - the flags that grant permissions, listed in the error
 * @throws ARGUMENTS
 */
export function requireAtLeastOneAclLink(
  what: string,
  links: readonly (readonly unknown[] | null)[],
  flags: FlagSpecs,
): void {
  if (links.some((each) => each !== null && each.length > 0)) return
  const names = Object.keys(flags).filter((name) => name !== 'var')
  const message = `Cannot create a ${what} without any permissions: specify at least one of ${names.map((name) => `-${name}`).join(', ')}`
  throw cliError('ARGUMENTS', { message })
}

/** Parses `-var name:value`. The only variable that templates support is `name`. @throws FLAG_VALUE */
export function parseTemplateVariables(flags: Flags, prefix = ''): { Name: string } | null {
  // -append-templated-policy takes its template variable from -append-var, or from -var if -append-var is not given.
  const flag = flags.list(`${prefix}var`).length > 0 ? `${prefix}var` : 'var'
  const values = flags.list(flag).map((text) => {
    const colon = text.indexOf(':')
    if (colon < 1 || text.slice(0, colon).toLowerCase() !== 'name') {
      throw cliError('FLAG_VALUE', { flag, value: text, wanted: 'name:value' })
    }
    return text.slice(colon + 1)
  })
  const Name = values.at(-1)
  return Name === undefined ? null : { Name }
}

export function parseRoleFlags(flags: Flags, prefix = ''): ACLToken['Roles'] {
  return byIdOrName(flags, `${prefix}role`)
}

function byIdOrName(flags: Flags, what: string) {
  return [
    ...flags.list(`${what}-name`).map((Name) => ({ ID: '', Name })),
    ...flags.list(`${what}-id`).map((ID) => ({ ID, Name: '' })),
  ]
}

export function mergeAclLinks(before: AclLinks, more: AclLinks): AclLinks {
  return {
    Policies: [...(before.Policies ?? []), ...(more.Policies ?? [])],
    ServiceIdentities: [...(before.ServiceIdentities ?? []), ...(more.ServiceIdentities ?? [])],
    NodeIdentities: [...(before.NodeIdentities ?? []), ...(more.NodeIdentities ?? [])],
    TemplatedPolicies: [...(before.TemplatedPolicies ?? []), ...(more.TemplatedPolicies ?? [])],
  }
}

/**
 * Returns a copy of `before` with its lists (policies, service identities, …) overridden by the lists in
 * `replacements`. An empty list in `replacements` overrides nothing.
 */
export function replaceAclLinks(before: AclLinks, replacements: AclLinks): AclLinks {
  const some = <T>(list: readonly T[] | null, old: readonly T[] | null) =>
    list === null || list.length === 0 ? old : list
  return {
    Policies: some(replacements.Policies, before.Policies),
    ServiceIdentities: some(replacements.ServiceIdentities, before.ServiceIdentities),
    NodeIdentities: some(replacements.NodeIdentities, before.NodeIdentities),
    TemplatedPolicies: some(replacements.TemplatedPolicies, before.TemplatedPolicies),
  }
}

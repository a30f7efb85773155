/**
 * Validates the service identities, node identities and templated policies of a submitted token or role.
 *
 * Source: test/vectors/http-acl.json "acl role", "acl token".
 */
import type { ACLRole } from '#codec'
import { aclError } from './errors.ts'
import { isValidIdentityName } from './names.ts'
import { prepareTemplatedPolicy } from './templated-policies.ts'

type Identities = Pick<ACLRole, 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'>

/**
 * The token or role that the identities belong to. `local` is true for a local token. A local token exists in only one
 * datacenter, so its identities must not list datacenters.
 */
export interface IdentityOwner {
  readonly kind: 'token' | 'role'
  readonly local: boolean
}

/**
 * Validates the identities of a submitted token or role.
 *
 * @returns the identities, with each template's ID and name filled in, and null in place of empty lists
 * @throws HanseError IDENTITY_INVALID
 */
export function prepareAclIdentities(given: Identities, holder: IdentityOwner): Identities {
  return {
    ServiceIdentities: each(given.ServiceIdentities, (identity) => {
      checkServiceName(identity.ServiceName, holder)
      if (holder.local && (identity.Datacenters ?? []).length > 0) {
        reject(`Service identity "${identity.ServiceName}" cannot specify a list of datacenters on a local token`)
      }
      return { ...identity, Datacenters: distinct(identity.Datacenters) }
    }),
    NodeIdentities: each(given.NodeIdentities, (identity) => {
      if (identity.NodeName === '') reject(`Node identity is missing the node name field on this ${holder.kind}`)
      if (identity.Datacenter === '') reject(`Node identity is missing the datacenter field on this ${holder.kind}`)
      if (!isValidIdentityName(identity.NodeName)) {
        reject("Node identity has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed")
      }
      return identity
    }),
    TemplatedPolicies: each(given.TemplatedPolicies, (templated) => {
      if (holder.local && (templated.Datacenters ?? []).length > 0) {
        reject(`Templated Policy "${templated.TemplateName}" cannot specify a list of datacenters on a local token`)
      }
      return { ...prepareTemplatedPolicy(templated, holder.kind), Datacenters: distinct(templated.Datacenters) }
    }),
  }
}

function checkServiceName(name: string, holder: IdentityOwner): void {
  if (name === '') reject(`Service identity is missing the service name field on this ${holder.kind}`)
  if (!isValidIdentityName(name)) {
    reject(
      `Service identity "${name}" has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed`,
    )
  }
}

function each<T>(list: readonly T[] | null, check: (one: T) => T): readonly T[] | null {
  return list === null || list.length === 0 ? null : list.map(check)
}

function distinct(names: readonly string[] | null): readonly string[] | null {
  return names === null || names.length === 0 ? null : [...new Set(names)]
}

function reject(text: string): never {
  throw aclError('IDENTITY_INVALID', { text })
}

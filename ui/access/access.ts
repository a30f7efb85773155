/**
 * Types and helpers for the ACL pages: tokens, policies and roles.
 */

/** A link to a policy or a role. */
export interface AclLink {
  readonly ID: string
  readonly Name: string
}

/** Identities and templated policies of a token or role. An empty datacenter list means all datacenters. */
export interface AclIdentities {
  readonly ServiceIdentities?:
    | readonly { readonly ServiceName: string; readonly Datacenters?: readonly string[] | null }[]
    | null
  readonly NodeIdentities?: readonly { readonly NodeName: string; readonly Datacenter: string }[] | null
  readonly TemplatedPolicies?:
    | readonly {
        readonly TemplateName: string
        readonly TemplateVariables?: { readonly Name: string } | null
        readonly Datacenters?: readonly string[] | null
      }[]
    | null
}

/** A token, policy or role. Unknown fields are preserved on save. */
export interface AclRecord extends AclIdentities {
  readonly ID?: string
  readonly AccessorID?: string
  /** Tokens only; redacted unless the user has acl:write. */
  readonly SecretID?: string
  readonly Name?: string
  readonly Description?: string
  /** The ACL rules. Only policies have this field. */
  readonly Rules?: string
  /** Policies only: the datacenters where the policy applies; empty means all. */
  readonly Datacenters?: readonly string[] | null
  readonly Policies?: readonly AclLink[] | null
  readonly Roles?: readonly AclLink[] | null
  readonly Local?: boolean
  /** Set on tokens created by a login. */
  readonly AuthMethod?: string
  readonly CreateTime?: string
  readonly ExpirationTime?: string
  /** The lifetime of a new token; empty means no expiry. */
  readonly ExpirationTTL?: string
  readonly Hash?: string
  readonly CreateIndex?: number
  readonly ModifyIndex?: number
}

/** The labels, API paths and editable fields of one kind of record. */
export interface AclKind {
  readonly title: string
  readonly one: string
  readonly list: string
  readonly record: string
  readonly fields: readonly ('Name' | 'Rules' | 'Datacenters' | 'Policies' | 'Roles' | 'Identities' | 'Lifetime')[]
}

export const ACL_KINDS = {
  tokens: {
    title: 'Tokens',
    one: 'token',
    list: '/v1/acl/tokens',
    record: '/v1/acl/token',
    fields: ['Policies', 'Roles', 'Identities', 'Lifetime'],
  },
  policies: {
    title: 'Policies',
    one: 'policy',
    list: '/v1/acl/policies',
    record: '/v1/acl/policy',
    fields: ['Name', 'Rules', 'Datacenters'],
  },
  roles: {
    title: 'Roles',
    one: 'role',
    list: '/v1/acl/roles',
    record: '/v1/acl/role',
    fields: ['Name', 'Policies', 'Identities'],
  },
} as const satisfies Readonly<Record<string, AclKind>>
/** The URL segment for a kind of ACL record: tokens, policies or roles. */
export type AclKindName = keyof typeof ACL_KINDS

/** Whether a policy is built in, so that its rules cannot be changed. */
export function isBuiltinPolicy({ ID = '' }: AclRecord): boolean {
  return ID.startsWith('00000000-0000-0000-0000-')
}

/** The ID used in a record's API path. */
export function aclRecordId({ AccessorID, ID = '' }: AclRecord): string {
  return AccessorID ?? ID
}

/** A record's display name. Tokens have no name, so they fall back to the description or ID. */
export function aclRecordLabel(record: AclRecord): string {
  return record.Name || record.Description || aclRecordId(record)
}

/** The names of the policies, roles and identities granted to a token or role. */
export function aclGrantNames({ Policies, Roles, ...identities }: AclRecord): readonly string[] {
  return [
    ...(Policies ?? []).map(({ Name }) => Name),
    ...(Roles ?? []).map(({ Name }) => `role ${Name}`),
    ...(identities.ServiceIdentities ?? []).map(({ ServiceName }) => `service ${ServiceName}`),
    ...(identities.NodeIdentities ?? []).map(({ NodeName }) => `node ${NodeName}`),
    ...(identities.TemplatedPolicies ?? []).map(({ TemplateName, TemplateVariables }) =>
      `${TemplateName} ${TemplateVariables?.Name ?? ''}`.trim(),
    ),
  ]
}

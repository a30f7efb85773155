/**
 * Content hashes of policies, roles and tokens, which a secondary uses to detect stale replicas.
 *
 * The hashed fields and their order reproduce the hashes recorded from Consul. Replication between Hanse and Consul
 * datacenters therefore does not rewrite unchanged objects. Accessors, secrets, timestamps and indexes are not hashed.
 *
 * Source: docs/protocol/rpc.md §4 "Hash fields"; field order derived from test/vectors/http-acl.json.
 */
import type { ACLPolicy, ACLRole, ACLToken } from '#codec'
import { blake2b256 } from './blake2b.ts'

type Identified = Pick<ACLRole, 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'>

/** Hashes a policy's content, so that replication can detect changes. */
export function policyHash(policy: Pick<ACLPolicy, 'Name' | 'Description' | 'Rules' | 'Datacenters'>): Buffer {
  return hash([policy.Name, policy.Description, policy.Rules, ...(policy.Datacenters ?? [])])
}

/** Hashes a role's content and links, so that replication can detect changes. */
export function roleHash(role: Identified & Pick<ACLRole, 'Name' | 'Description' | 'Policies'>): Buffer {
  return hash([role.Name, role.Description, ...ids(role.Policies), ...identityParts(role)])
}

/** Hashes a token's content and links, so that replication can detect changes. */
export function tokenHash(token: Identified & Pick<ACLToken, 'Description' | 'Local' | 'Policies' | 'Roles'>): Buffer {
  const locality = token.Local ? 'local' : 'global'
  return hash([token.Description, locality, ...ids(token.Policies), ...ids(token.Roles), ...identityParts(token)])
}

function ids(links: ACLRole['Policies']): string[] {
  return (links ?? []).map((link) => link.ID)
}

function identityParts(holder: Identified): string[] {
  return [
    ...(holder.ServiceIdentities ?? []).flatMap((one) => [one.ServiceName, ...(one.Datacenters ?? [])]),
    ...(holder.NodeIdentities ?? []).flatMap((one) => [one.NodeName, one.Datacenter]),
    ...(holder.TemplatedPolicies ?? []).flatMap((one) => [
      one.TemplateID,
      one.TemplateName,
      one.TemplateVariables?.Name ?? '',
      ...(one.Datacenters ?? []),
    ]),
  ]
}

function hash(parts: readonly string[]): Buffer {
  return blake2b256(Buffer.from(parts.join(''), 'utf8'))
}

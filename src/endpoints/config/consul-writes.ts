/**
 * Rejects a write if a Consul member would silently lose a part of it, according to the version table in
 * codec/shapes/consul-versions.ts.
 */
import {
  type ACLRole,
  CONSUL_ENTRY_HISTORY,
  type ConfigEntry,
  compareVersions,
  configEntryName,
  findFieldsUnknownTo,
  TEMPLATED_POLICIES_SINCE,
} from '#codec'
import { endpointError } from '../errors.ts'
import type { ConsulMember, OperationDependencies } from '../operation-dependencies.ts'

function requireVersion(all: readonly ConsulMember[], since: string, what: string): void {
  const members = all
    .filter(({ build }) => compareVersions(build, since) < 0)
    .map(({ node, datacenter, build }) => `"${node}" in "${datacenter}" (Consul ${build})`)
  if (members.length > 0) throw endpointError('FIELD_UNKNOWN_TO_CONSUL', { what, members })
}

const describe = (entry: ConfigEntry) => `${entry.Kind} "${configEntryName(entry)}"`

const serversOf = ({ consulMembers }: OperationDependencies, name: string) =>
  consulMembers?.list().filter(({ datacenter }) => datacenter === name) ?? []

/**
 * Rejects an entry that adds a restriction which a Consul server or client agent would ignore. An entry that already
 * has the restriction can still be changed. @throws HanseError FIELD_UNKNOWN_TO_CONSUL
 */
export function requireMembersKnowRestrictions(
  { consulMembers }: OperationDependencies,
  before: ConfigEntry | undefined,
  entry: ConfigEntry,
): void {
  const members = consulMembers?.list() ?? []
  const oldest = members[0]?.build
  if (oldest === undefined) return
  const known = before === undefined ? [] : findFieldsUnknownTo(oldest, before)
  for (const { path, since, isRestriction, count } of findFieldsUnknownTo(oldest, entry)) {
    const isAdded = count > (known.find((each) => each.path === path)?.count ?? 0)
    if (isRestriction && isAdded) requireVersion(members, since, `${path} of ${describe(entry)}`)
  }
}

/** Rejects forwarding an entry to a primary that would not store all of it. @throws HanseError FIELD_UNKNOWN_TO_CONSUL */
export function requirePrimaryKnowsEntry(ports: OperationDependencies, primary: string, entry: ConfigEntry): void {
  const servers = serversOf(ports, primary)
  const oldest = servers[0]?.build
  if (oldest === undefined) return
  requireVersion(servers, CONSUL_ENTRY_HISTORY[entry.Kind].since, describe(entry))
  for (const { path, since } of findFieldsUnknownTo(oldest, entry)) {
    requireVersion(servers, since, `${path} of ${describe(entry)}`)
  }
}

/** Rejects forwarding a token or role that would lose its templated policies. @throws HanseError FIELD_UNKNOWN_TO_CONSUL */
export function requireTemplatedPolicySupport(
  ports: OperationDependencies,
  datacenter: string,
  { TemplatedPolicies }: Pick<ACLRole, 'TemplatedPolicies'>,
): void {
  if (TemplatedPolicies?.length)
    requireVersion(serversOf(ports, datacenter), TEMPLATED_POLICIES_SINCE, 'TemplatedPolicies')
}

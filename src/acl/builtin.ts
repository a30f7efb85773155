/**
 * The built-in ACL objects that every datacenter starts with: two policies and the anonymous token.
 *
 * Source: test/vectors/identities.json, test/vectors/http-acl.json.
 */
import { ACLPolicy, ACLToken } from '#codec'
import { ANONYMOUS_ACCESSOR, ANONYMOUS_SECRET, GLOBAL_MANAGEMENT_ID, GLOBAL_READ_ONLY_ID } from './builtin-ids.ts'
import { policyHash, tokenHash } from './hashes.ts'

/** All ACL resources, in the order in which Consul's built-in policies list them in the test vectors. */
const ALL_RESOURCES = [
  { scalar: 'acl' },
  { prefix: 'agent' },
  { prefix: 'event' },
  { prefix: 'key' },
  { scalar: 'keyring' },
  { prefix: 'node' },
  { scalar: 'operator' },
  { scalar: 'mesh' },
  { scalar: 'peering' },
  { prefix: 'query' },
  { prefix: 'service' },
  { prefix: 'session' },
] as const

function rulesForAllResources(level: 'read' | 'write'): string {
  const lines = ALL_RESOURCES.map((resource) => {
    if ('scalar' in resource) return `\n${resource.scalar} = "${level}"`
    const intentions = resource.prefix === 'service' ? `\n\tintentions = "${level}"` : ''
    return `\n${resource.prefix}_prefix "" {\n\tpolicy = "${level}"${intentions}\n}`
  })
  return lines.join('')
}

function builtinPolicy(ID: string, Name: string, Description: string, Rules: string): ACLPolicy {
  const policy = ACLPolicy.of({ ID, Name, Description, Rules })
  return { ...policy, Hash: policyHash(policy) }
}

export const globalManagementPolicy = builtinPolicy(
  GLOBAL_MANAGEMENT_ID,
  'global-management',
  'A built-in policy that grants read and write access to all Consul features',
  rulesForAllResources('write'),
)

export const globalReadOnlyPolicy = builtinPolicy(
  GLOBAL_READ_ONLY_ID,
  'builtin/global-read-only',
  'A built-in policy that grants read-only access to all Consul features',
  rulesForAllResources('read'),
)

export const builtinPolicies: readonly ACLPolicy[] = [globalManagementPolicy, globalReadOnlyPolicy]

/** The builtin policy with this ID. */
export function builtinPolicyById(id: string): ACLPolicy | undefined {
  return builtinPolicies.find((policy) => policy.ID === id)
}

/** Creates the anonymous token, used for requests without a token. Users may attach policies to it. */
export function buildAnonymousToken(createTime: string): ACLToken {
  const token = ACLToken.of({
    AccessorID: ANONYMOUS_ACCESSOR,
    SecretID: ANONYMOUS_SECRET,
    Description: 'Anonymous Token',
    CreateTime: createTime,
  })
  return { ...token, Hash: tokenHash(token) }
}

/** Creates a global management token, for a bootstrap or for the configured initial management token. */
export function buildManagementToken(token: {
  accessor: string
  secret: string
  description: string
  createTime: string
}) {
  const made = ACLToken.of({
    AccessorID: token.accessor,
    SecretID: token.secret,
    Description: token.description,
    Policies: [{ ID: globalManagementPolicy.ID, Name: globalManagementPolicy.Name }],
    CreateTime: token.createTime,
  })
  return { ...made, Hash: tokenHash(made) }
}

export const BOOTSTRAP_TOKEN_DESCRIPTION = 'Bootstrap Token (Global Management)'
export const INITIAL_MANAGEMENT_DESCRIPTION = 'Initial Management Token'

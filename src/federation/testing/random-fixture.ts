/**
 * Generates random ACL policies, roles and tokens for property-based tests, and evaluates their permissions.
 */
import {
  type Authorizer,
  builtinPolicyById,
  expandToken,
  parsePolicyRules,
  policiesForDatacenter,
  policyHash,
  roleHash,
  tokenHash,
} from '#acl'
import { seededRandom } from '#base'
import { ACLPolicy, ACLRole, ACLToken } from '#codec'
import type { ReadTx } from '#state'

/** ID of a built-in policy. */
const READ_ONLY = '00000000-0000-0000-0000-000000000002'
export const id = (kind: number, n: number) => `${kind}${n}`.padStart(8, '0').concat('-1111-4111-8111-111111111111')
/** The first IN_RULES names appear in rules; the rest have them as prefixes. */
const NAMES = ['', 'a', 'ab', 'abc', 'b', 'ax', 'abx', 'abcx', 'bx', 'c']
const IN_RULES = 5
/** The number of policies and roles that can be linked. */
export const [POLICIES, ROLES] = [6, 3]

/** Returns a seeded generator of random policies, roles and tokens. */
export function randomAclGenerator(seed: number) {
  const random = seededRandom(seed)
  const below = (n: number) => random.int(n)
  const one = <T>(all: readonly T[]): T => all[below(all.length)] as T
  const some = <T>(all: readonly T[], share: number) => all.filter(() => random.float() < share)
  const rule = () => {
    const resource = one(['key', 'key', 'service', 'node', 'operator'])
    const policy = one(['deny', 'deny', 'read', 'write'])
    if (resource === 'operator') return `operator = "${policy}"`
    const intentions =
      resource === 'service' && below(2) === 0 ? ` intentions = "${one(['deny', 'read', 'write'])}"` : ''
    return `${resource}${one(['', '_prefix'])} "${one(NAMES.slice(0, IN_RULES))}" { policy = "${policy}"${intentions} }`
  }
  const links = (kind: number, amount: number, share: number) =>
    some(
      Array.from({ length: amount }, (_, n) => ({ ID: id(kind, n), Name: '' })),
      share,
    )
  const identities = () => ({
    ServiceIdentities: some(['a', 'b'], 0.15).map((ServiceName) => ({
      ServiceName,
      Datacenters: one([null, ['dc1'], ['dc2']]),
    })),
  })
  return {
    below,
    some,
    policy(n: number): ACLPolicy {
      const Rules = [...new Set(Array.from({ length: 1 + below(3) }, rule))].join('\n')
      const made = ACLPolicy.of({
        ID: id(2, n),
        Name: `p${n}`,
        Rules,
        Datacenters: one([null, null, ['dc1'], ['dc2']]),
      })
      return { ...made, Hash: policyHash(made) }
    },
    role(n: number): ACLRole {
      const made = ACLRole.of({ ID: id(3, n), Name: `r${n}`, Policies: links(2, POLICIES, 0.3), ...identities() })
      return { ...made, Hash: roleHash(made) }
    },
    token(n: number, Local: boolean): ACLToken {
      const builtin = some([{ ID: READ_ONLY, Name: '' }], 0.3)
      const Policies = [...builtin, ...links(2, POLICIES, 0.3)]
      const ID = id(4, n)
      const Roles = links(3, ROLES, 0.3)
      const made = ACLToken.of({ AccessorID: ID, SecretID: ID, Local, Policies, Roles, ...identities() })
      return { ...made, Hash: tokenHash(made) }
    },
  }
}

/** The token's rules that are in effect in a datacenter. */
export function rulesOf(tx: ReadTx, token: ACLToken, datacenter = 'dc2') {
  const { policies } = expandToken(token, {
    policy: (ID) => tx.aclPolicies.get(ID) ?? builtinPolicyById(ID),
    role: (ID) => tx.aclRoles.get(ID),
  })
  return policiesForDatacenter(policies, datacenter).map(({ Rules }) => parsePolicyRules(Rules))
}

/** Lists everything that an authorizer allows, among the resources and names that the generated rules can mention. */
export function allowed(allows: Authorizer): ReadonlySet<string> {
  const all = ['key', 'service', 'intention', 'node', 'operator', 'mesh'].flatMap((resource) =>
    ['read', 'write'].flatMap((access) =>
      NAMES.flatMap((name) => (allows.allows(resource, access, name) ? `${resource} ${access} "${name}"` : [])),
    ),
  )
  return new Set(all)
}

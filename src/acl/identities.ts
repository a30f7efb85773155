/**
 * Converts service identities, node identities and templated policies to synthetic policies. A synthetic policy is
 * never stored. Its ID and name are derived from its rules, so equal policies are deduplicated.
 *
 * Source: test/vectors/identities.json.
 */
import { type ACLNodeIdentity, ACLPolicy, type ACLRole, type ACLServiceIdentity, type ACLTemplatedPolicy } from '#codec'
import { policyHash } from './hashes.ts'
import {
  NODE_POLICY_TEMPLATE_NAME,
  renderPolicyTemplateRules,
  SERVICE_POLICY_TEMPLATE_NAME,
} from './templated-policies.ts'

/**
 * The fixed suffix of synthetic policy IDs, as seen in the test vectors. It is the 128-bit FNV-1a offset basis, that
 * is, the hash of empty input.
 */
const ID_SUFFIX = '6c62272e07bb014262b821756295c58d'

export function serviceIdentityPolicy(identity: ACLServiceIdentity): ACLPolicy {
  return renderSyntheticPolicy(SERVICE_POLICY_TEMPLATE_NAME, identity.ServiceName, identity.Datacenters)
}

/** Returns a node identity's policy, which applies only in the node's datacenter. */
export function nodeIdentityPolicy(identity: ACLNodeIdentity): ACLPolicy {
  return renderSyntheticPolicy(NODE_POLICY_TEMPLATE_NAME, identity.NodeName, [identity.Datacenter])
}

export function renderTemplatedPolicy(templated: ACLTemplatedPolicy): ACLPolicy {
  return renderSyntheticPolicy(templated.TemplateName, templated.TemplateVariables?.Name ?? '', templated.Datacenters)
}

/**
 * Renders a policy template with the given name and returns the result as a synthetic policy. The templated policy
 * preview endpoint also uses this function.
 */
export function renderSyntheticPolicy(
  template: string,
  name: string,
  datacenters: readonly string[] | null,
): ACLPolicy {
  const rules = renderPolicyTemplateRules(template, name)
  const id = `${Buffer.from(rules, 'utf8').toString('hex')}${ID_SUFFIX}`
  const policy = ACLPolicy.of({
    ID: id,
    Name: `synthetic-policy-${id}`,
    Description: `synthetic policy generated from templated policy: ${template}`,
    Rules: rules,
    Datacenters: datacenters === null || datacenters.length === 0 ? null : datacenters,
  })
  let hash: Buffer | undefined
  return {
    ...policy,
    // Only API responses show the hash, which would be the largest cost of resolving a token.
    get Hash() {
      hash ??= policyHash(policy)
      return hash
    },
  }
}

type Holder = Pick<ACLRole, 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'>

/**
 * Returns the deduplicated synthetic policies of a token and its roles, in this order: service identities, node
 * identities, templated policies.
 */
export function identityPolicies(holders: readonly Holder[]): ACLPolicy[] {
  const services = mergeDatacenters(
    holders.flatMap((holder) => holder.ServiceIdentities ?? []),
    (identity) => identity.ServiceName,
  )
  const nodes = holders.flatMap((holder) => holder.NodeIdentities ?? [])
  const templated = mergeDatacenters(
    holders.flatMap((holder) => holder.TemplatedPolicies ?? []),
    (policy) => `${policy.TemplateName} ${policy.TemplateVariables?.Name ?? ''}`,
  )
  return [
    ...services.map(serviceIdentityPolicy),
    ...distinct(nodes, (node) => `${node.NodeName} ${node.Datacenter}`).map(nodeIdentityPolicy),
    ...templated.map(renderTemplatedPolicy),
  ]
}

/**
 * Merges duplicate identities into one that applies in the union of their datacenters. An empty datacenter list means
 * all datacenters.
 */
function mergeDatacenters<T extends { readonly Datacenters: readonly string[] | null }>(
  all: readonly T[],
  key: (one: T) => string,
): T[] {
  return [...Map.groupBy(all, key).values()].flatMap(([first, ...others]) => {
    if (first === undefined || others.length === 0) return first ?? []
    const lists = [first, ...others].map(({ Datacenters }) => Datacenters ?? [])
    return { ...first, Datacenters: lists.some((list) => list.length === 0) ? null : [...new Set(lists.flat())] }
  })
}

function distinct<T>(all: readonly T[], key: (one: T) => string): T[] {
  return [...new Map(all.map((one) => [key(one), one])).values()]
}

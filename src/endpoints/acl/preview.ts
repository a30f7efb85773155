/**
 * Hanse.ACLPreview: evaluates a policy, role or token before it is written. The preview uses the same authorizer as
 * real requests, so its result always matches the real ACL decisions.
 */
import {
  compileAuthorizer,
  mergePolicyRules,
  parsePolicyRules,
  policiesForDatacenter,
  prepareAclIdentities,
} from '#acl'
import { ACLPreview, ACLPreviewRequest, ACLToken } from '#codec'
import { defineCallOperation } from '../operation.ts'
import { expandTokenLinks } from '../token-resolver.ts'
import { evaluateAuthorizations, requireAclRead } from './common.ts'

/** Evaluates this datacenter's policies and roles as they would apply in `Datacenter`. */
export const preview = defineCallOperation({
  name: 'Hanse.ACLPreview',
  args: ACLPreviewRequest,
  reply: ACLPreview,
  scope: 'here',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  async run({ state, acl, datacenter }, { Datacenter, Rules, Holder, Requests }) {
    const token = Holder ?? ACLToken.of({})
    const holder = { ...token, ...prepareAclIdentities(token, { kind: 'token', local: false }) }
    const { policies } = state.read((tx) => expandTokenLinks(tx, holder)).value
    const texts = [Rules, ...policiesForDatacenter(policies, Datacenter || datacenter).map((policy) => policy.Rules)]
    const rules = texts.map(parsePolicyRules)
    const authorizer = compileAuthorizer(rules, { defaultPolicy: acl.defaultPolicy })
    const { scalars, named } = mergePolicyRules(rules)
    return ACLPreview.of({
      DefaultPolicy: acl.defaultPolicy,
      Rules: [
        ...[...scalars].map(([Resource, Access]) => ({
          Resource,
          Access,
          Segment: '',
          IsPrefix: true,
          Intentions: '',
        })),
        ...named.map(({ resource, name, prefix, policy, intentions = '' }) => {
          return { Resource: resource, Segment: name, IsPrefix: prefix, Access: policy, Intentions: intentions }
        }),
      ],
      Requests: evaluateAuthorizations(authorizer, Requests),
    })
  },
})

/**
 * ACL.AuthMethod* and ACL.BindingRule*: the identity providers that a datacenter trusts, and the permissions that their
 * identities get.
 *
 * Both are local to the datacenter they are written in and are not replicated.
 *
 * Source: docs/protocol/rpc.md §10 "ACL".
 */
import {
  aclError,
  authMethodIdentitySchema,
  prepareAuthMethod,
  prepareBindingRule,
  redactAuthMethodSecrets,
  TOKEN_TTL_BOUNDS,
  validateAclLookupId,
} from '#acl'
import {
  ACLAuthMethod,
  ACLAuthMethodDeleteRequest,
  ACLAuthMethodGetRequest,
  ACLAuthMethodListRequest,
  ACLAuthMethodListResponse,
  ACLAuthMethodListStub,
  ACLAuthMethodResponse,
  ACLAuthMethodSetRequest,
  ACLBindingRule,
  ACLBindingRuleDeleteRequest,
  ACLBindingRuleGetRequest,
  ACLBindingRuleListRequest,
  ACLBindingRuleListResponse,
  ACLBindingRuleResponse,
  ACLBindingRuleSetRequest,
  bool,
} from '#codec'
import type { StateAccess } from '../acl-preconditions.ts'
import { checkCasIndex } from '../check-and-set.ts'
import { defineReadOperation, defineWriteOperation } from '../operation.ts'
import {
  createAclLookups,
  requireAclRead,
  requireAclWrite,
  requireLocalTokenSupport,
  sortedByName,
  storedAuthMethodName,
} from './common.ts'

/** Tokens deleted per transaction when their auth method is deleted. */
const DELETE_BATCH_SIZE = 64

export const authMethodRead = defineReadOperation({
  name: 'ACL.AuthMethodRead',
  args: ACLAuthMethodGetRequest,
  reply: ACLAuthMethodResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query: (tx, { AuthMethodName }) =>
    ACLAuthMethodResponse.of({ AuthMethod: tx.aclAuthMethods.get(AuthMethodName) ?? null }),
  filter(reply, { allows }) {
    const { AuthMethod } = reply
    const shown = AuthMethod === null || allows.aclWrite() ? AuthMethod : redactAuthMethodSecrets(AuthMethod)
    return { reply: { ...reply, AuthMethod: shown }, filtered: false }
  },
})

export const authMethodList = defineReadOperation({
  name: 'ACL.AuthMethodList',
  args: ACLAuthMethodListRequest,
  reply: ACLAuthMethodListResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query: (tx) =>
    ACLAuthMethodListResponse.of({
      AuthMethods: sortedByName(tx.aclAuthMethods.all()).map((method) => ACLAuthMethodListStub.of(method)),
    }),
})

export const authMethodSet = defineWriteOperation({
  name: 'ACL.AuthMethodSet',
  args: ACLAuthMethodSetRequest,
  reply: ACLAuthMethod,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run(context, { AuthMethod, CAS }) {
    requireLocalTokenSupport(context)
    const { state, datacenter, primaryDatacenter } = context
    const { value } = await state.write((tx) => {
      const before = tx.aclAuthMethods.get(AuthMethod.Name)
      if (CAS) checkCasIndex(`auth method "${AuthMethod.Name}"`, before, AuthMethod.ModifyIndex)
      const primary = datacenter === primaryDatacenter
      // Keep the letter case of the existing auth method's name, because binding rules and tokens refer to that name.
      const Name = before?.Name ?? AuthMethod.Name
      const method = prepareAuthMethod({ ...AuthMethod, Name }, { before, primary, bounds: TOKEN_TTL_BOUNDS })
      tx.putAclAuthMethod(method)
      return method
    })
    return state.read((tx) => tx.aclAuthMethods.get(value.Name)).value ?? value
  },
})

/** Deletes an auth method, its binding rules and all tokens that it issued. */
export const authMethodDelete = defineWriteOperation({
  name: 'ACL.AuthMethodDelete',
  args: ACLAuthMethodDeleteRequest,
  reply: bool,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run(context, { AuthMethodName }) {
    requireLocalTokenSupport(context)
    const { state } = context
    // Catch up with the store first, because another server may have just created the auth method.
    await state.consistent()
    const method = state.read((tx) => tx.aclAuthMethods.get(AuthMethodName)).value
    if (method === undefined) throw aclError('ACL_DELETE_NOT_FOUND', { kind: 'auth method' })
    await deleteTokens(state, method.Name)
    await state.write((tx) => tx.deleteAclAuthMethod(method.Name))
    // Delete the auth method's tokens again, to catch those issued by logins that were in flight during the first pass.
    await deleteTokens(state, method.Name)
    return true
  },
})

async function deleteTokens(state: StateAccess, method: string): Promise<void> {
  for (;;) {
    const { value: left } = await state.write((tx) => {
      const some = tx.aclTokens.ofAuthMethod(method).slice(0, DELETE_BATCH_SIZE)
      for (const { AccessorID } of some) tx.deleteAclToken(AccessorID)
      return some.length
    })
    if (left < DELETE_BATCH_SIZE) return
  }
}

export const bindingRuleRead = defineReadOperation({
  name: 'ACL.BindingRuleRead',
  args: ACLBindingRuleGetRequest,
  reply: ACLBindingRuleResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  check: ({ BindingRuleID }) => validateAclLookupId('binding rule', BindingRuleID),
  query: (tx, { BindingRuleID }) =>
    ACLBindingRuleResponse.of({ BindingRule: tx.aclBindingRules.get(BindingRuleID) ?? null }),
})

/** Lists all binding rules, or the rules of one auth method. */
export const bindingRuleList = defineReadOperation({
  name: 'ACL.BindingRuleList',
  args: ACLBindingRuleListRequest,
  reply: ACLBindingRuleListResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query: (tx, { AuthMethod }) =>
    ACLBindingRuleListResponse.of({
      BindingRules:
        AuthMethod === ''
          ? tx.aclBindingRules.all()
          : tx.aclBindingRules.ofAuthMethod(storedAuthMethodName(tx, AuthMethod)),
    }),
})

/** Creates a binding rule, or updates the rule with this ID. */
export const bindingRuleSet = defineWriteOperation({
  name: 'ACL.BindingRuleSet',
  args: ACLBindingRuleSetRequest,
  reply: ACLBindingRule,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run(context, { BindingRule, CAS }) {
    requireLocalTokenSupport(context)
    const { state, random } = context
    const { value } = await state.write((tx) => {
      const { ID, ModifyIndex } = BindingRule
      if (CAS) checkCasIndex(`binding rule "${ID}"`, tx.aclBindingRules.get(ID), ModifyIndex)
      const shapeOf = (name: string) => {
        const method = tx.aclAuthMethods.get(name)
        return method && authMethodIdentitySchema(method)
      }
      const AuthMethod = storedAuthMethodName(tx, BindingRule.AuthMethod)
      const rule = prepareBindingRule({ ...BindingRule, AuthMethod }, shapeOf, createAclLookups(tx), random)
      tx.putAclBindingRule(rule)
      return rule
    })
    return state.read((tx) => tx.aclBindingRules.get(value.ID)).value ?? value
  },
})

export const bindingRuleDelete = defineWriteOperation({
  name: 'ACL.BindingRuleDelete',
  args: ACLBindingRuleDeleteRequest,
  reply: bool,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run(context, { BindingRuleID }) {
    requireLocalTokenSupport(context)
    validateAclLookupId('binding rule', BindingRuleID)
    const { value: deleted } = await context.state.write((tx) => tx.deleteAclBindingRule(BindingRuleID))
    if (!deleted) throw aclError('ACL_DELETE_NOT_FOUND', { kind: 'binding rule' })
    return true
  },
})

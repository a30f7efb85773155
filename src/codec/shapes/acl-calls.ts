/**
 * Requests and replies of the ACL operations.
 *
 * Source: docs/protocol/rpc.md §10 "ACL"; JSON as in test/vectors/http-acl.json.
 */
import { bool, jsonOmitEmpty, list, map, pointer, string, struct, wireOmitEmpty, wireOnly } from '../schema.ts'
import {
  ACLAuthMethod,
  ACLAuthMethodListStub,
  ACLBindingRule,
  ACLPolicy,
  ACLPolicyListStub,
  ACLRole,
  ACLToken,
  ACLTokenListStub,
  aclTokenFields,
} from './acl.ts'
import { queryMeta, queryOptions } from './common.ts'

const read = { Datacenter: string, ...queryOptions }
const write = { Datacenter: string, Token: string }
/** Writes over one version only: `CAS` asks that the stored object still has the `ModifyIndex` of the one that is sent. */
const overwrite = { ...write, CAS: wireOmitEmpty(bool) }

/** Creates or changes a token. With `Create` its accessor ID is that of the new token, and none is changed. */
export const ACLTokenSetRequest = struct('ACLTokenSetRequest', { ...overwrite, ACLToken, Create: bool })
export type ACLTokenSetRequest = ReturnType<typeof ACLTokenSetRequest.of>
/** Reads one token, by its accessor ID or by its secret, as `TokenIDType` says. */
export const ACLTokenGetRequest = struct('ACLTokenGetRequest', {
  ...read,
  TokenID: string,
  TokenIDType: string,
  Expanded: bool,
})
export type ACLTokenGetRequest = ReturnType<typeof ACLTokenGetRequest.of>
/** Deletes the token with this accessor ID. */
export const ACLTokenDeleteRequest = struct('ACLTokenDeleteRequest', { ...write, TokenID: string })
export type ACLTokenDeleteRequest = ReturnType<typeof ACLTokenDeleteRequest.of>
/** Lists all tokens, or only those that are linked to the policy, role, auth method or service. */
export const ACLTokenListRequest = struct('ACLTokenListRequest', {
  ...read,
  IncludeLocal: bool,
  IncludeGlobal: bool,
  Policy: string,
  Role: string,
  AuthMethod: string,
  ServiceName: string,
})
export type ACLTokenListRequest = ReturnType<typeof ACLTokenListRequest.of>
/** Reads several tokens by their accessor IDs. */
export const ACLTokenBatchGetRequest = struct('ACLTokenBatchGetRequest', { ...read, AccessorIDs: list(string) })
export type ACLTokenBatchGetRequest = ReturnType<typeof ACLTokenBatchGetRequest.of>

/** Answers ACLTokenListRequest. */
export const ACLTokenListResponse = struct('ACLTokenListResponse', { Tokens: list(ACLTokenListStub), ...queryMeta })
export type ACLTokenListResponse = ReturnType<typeof ACLTokenListResponse.of>
/** Answers ACLTokenBatchGetRequest; `Redacted` says that secrets were hidden from this caller. */
export const ACLTokenBatchResponse = struct('ACLTokenBatchResponse', {
  Tokens: list(ACLToken),
  Redacted: bool,
  Removed: bool,
  ...queryMeta,
})
export type ACLTokenBatchResponse = ReturnType<typeof ACLTokenBatchResponse.of>

const expansion = {
  ExpandedPolicies: list(ACLPolicy),
  ExpandedRoles: list(ACLRole),
  NamespaceDefaultPolicyIDs: list(string),
  NamespaceDefaultRoleIDs: list(string),
  AgentACLDefaultPolicy: string,
  AgentACLDownPolicy: string,
  ResolvedByAgent: string,
}
/** By what a primary is known: the fields of IndexedCARoots that say it. */
export const PrimaryRoots = struct('PrimaryRoots', {
  TrustDomain: string,
  DataSet: string,
  DataOrigin: string,
  Roots: list(struct('RootID', { ID: string, Active: bool })),
})
export type PrimaryRoots = ReturnType<typeof PrimaryRoots.of>

/** Answers the read of one token, which is null when there is none; the `Expanded…` fields only if asked for. */
export const ACLTokenResponse = struct('ACLTokenResponse', {
  Token: pointer(ACLToken),
  Redacted: bool,
  SourceDatacenter: string,
  /** By what the datacenter that answers was known at that moment; null for a program that does not say it. Hanse's own. */
  SourceRoots: wireOnly(wireOmitEmpty(pointer(PrimaryRoots))),
  ...expansion,
  ...queryMeta,
})
export type ACLTokenResponse = ReturnType<typeof ACLTokenResponse.of>
/** JSON of `?expanded`: the token's own fields, then what they come to. */
export const ACLTokenExpanded = struct('ACLTokenExpanded', { ...aclTokenFields, ...expansion })
/** JSON of the bootstrap's answer: `ID` is the secret once more, for clients of the first ACL system. */
export const ACLBootstrapToken = struct('ACLBootstrapToken', { ID: string, ...aclTokenFields })

/** Creates a policy, or changes the one with its ID. */
export const ACLPolicySetRequest = struct('ACLPolicySetRequest', { ...overwrite, Policy: ACLPolicy })
export type ACLPolicySetRequest = ReturnType<typeof ACLPolicySetRequest.of>
/** Reads one policy, by its ID or by its name. */
export const ACLPolicyGetRequest = struct('ACLPolicyGetRequest', { ...read, PolicyID: string, PolicyName: string })
export type ACLPolicyGetRequest = ReturnType<typeof ACLPolicyGetRequest.of>
/** Deletes the policy with this ID. */
export const ACLPolicyDeleteRequest = struct('ACLPolicyDeleteRequest', { ...write, PolicyID: string })
export type ACLPolicyDeleteRequest = ReturnType<typeof ACLPolicyDeleteRequest.of>
/** Lists all policies, without their rules. */
export const ACLPolicyListRequest = struct('ACLPolicyListRequest', read)
export type ACLPolicyListRequest = ReturnType<typeof ACLPolicyListRequest.of>
/** Reads several policies by their IDs. */
export const ACLPolicyBatchGetRequest = struct('ACLPolicyBatchGetRequest', { ...read, PolicyIDs: list(string) })
export type ACLPolicyBatchGetRequest = ReturnType<typeof ACLPolicyBatchGetRequest.of>
/** Answers ACLPolicyGetRequest; the policy is null when there is none. */
export const ACLPolicyResponse = struct('ACLPolicyResponse', { Policy: pointer(ACLPolicy), ...queryMeta })
export type ACLPolicyResponse = ReturnType<typeof ACLPolicyResponse.of>
/** Answers ACLPolicyListRequest. */
export const ACLPolicyListResponse = struct('ACLPolicyListResponse', {
  Policies: list(ACLPolicyListStub),
  ...queryMeta,
})
export type ACLPolicyListResponse = ReturnType<typeof ACLPolicyListResponse.of>
/** Answers ACLPolicyBatchGetRequest with whole policies, rules included. */
export const ACLPolicyBatchResponse = struct('ACLPolicyBatchResponse', { Policies: list(ACLPolicy), ...queryMeta })
export type ACLPolicyBatchResponse = ReturnType<typeof ACLPolicyBatchResponse.of>

/** Creates a role, or changes the one with its ID. */
export const ACLRoleSetRequest = struct('ACLRoleSetRequest', { ...overwrite, Role: ACLRole })
export type ACLRoleSetRequest = ReturnType<typeof ACLRoleSetRequest.of>
/** Reads one role, by its ID or by its name. */
export const ACLRoleGetRequest = struct('ACLRoleGetRequest', { ...read, RoleID: string, RoleName: string })
export type ACLRoleGetRequest = ReturnType<typeof ACLRoleGetRequest.of>
/** Deletes the role with this ID. */
export const ACLRoleDeleteRequest = struct('ACLRoleDeleteRequest', { ...write, RoleID: string })
export type ACLRoleDeleteRequest = ReturnType<typeof ACLRoleDeleteRequest.of>
/** Lists all roles, or those that are linked to a policy. */
export const ACLRoleListRequest = struct('ACLRoleListRequest', { ...read, Policy: string })
export type ACLRoleListRequest = ReturnType<typeof ACLRoleListRequest.of>
/** Reads several roles by their IDs. */
export const ACLRoleBatchGetRequest = struct('ACLRoleBatchGetRequest', { ...read, RoleIDs: list(string) })
export type ACLRoleBatchGetRequest = ReturnType<typeof ACLRoleBatchGetRequest.of>
/** Answers ACLRoleGetRequest; the role is null when there is none. */
export const ACLRoleResponse = struct('ACLRoleResponse', { Role: pointer(ACLRole), ...queryMeta })
export type ACLRoleResponse = ReturnType<typeof ACLRoleResponse.of>
/** Answers RoleList, RoleBatchRead and RoleResolve, all of which send whole roles. */
export const ACLRoleListResponse = struct('ACLRoleListResponse', { Roles: list(ACLRole), ...queryMeta })
export type ACLRoleListResponse = ReturnType<typeof ACLRoleListResponse.of>

/** Creates an auth method, or changes the one of its name. */
export const ACLAuthMethodSetRequest = struct('ACLAuthMethodSetRequest', { ...overwrite, AuthMethod: ACLAuthMethod })
export type ACLAuthMethodSetRequest = ReturnType<typeof ACLAuthMethodSetRequest.of>
/** Reads the auth method of this name. */
export const ACLAuthMethodGetRequest = struct('ACLAuthMethodGetRequest', { ...read, AuthMethodName: string })
export type ACLAuthMethodGetRequest = ReturnType<typeof ACLAuthMethodGetRequest.of>
/** Deletes the auth method of this name. */
export const ACLAuthMethodDeleteRequest = struct('ACLAuthMethodDeleteRequest', { ...write, AuthMethodName: string })
export type ACLAuthMethodDeleteRequest = ReturnType<typeof ACLAuthMethodDeleteRequest.of>
/** Lists all auth methods, without their configuration. */
export const ACLAuthMethodListRequest = struct('ACLAuthMethodListRequest', read)
export type ACLAuthMethodListRequest = ReturnType<typeof ACLAuthMethodListRequest.of>
/** Answers ACLAuthMethodGetRequest; the auth method is null when there is none. */
export const ACLAuthMethodResponse = struct('ACLAuthMethodResponse', {
  AuthMethod: pointer(ACLAuthMethod),
  ...queryMeta,
})
export type ACLAuthMethodResponse = ReturnType<typeof ACLAuthMethodResponse.of>
/** Answers ACLAuthMethodListRequest. */
export const ACLAuthMethodListResponse = struct('ACLAuthMethodListResponse', {
  AuthMethods: list(ACLAuthMethodListStub),
  ...queryMeta,
})
export type ACLAuthMethodListResponse = ReturnType<typeof ACLAuthMethodListResponse.of>

/** Creates a binding rule, or changes the one with its ID. */
export const ACLBindingRuleSetRequest = struct('ACLBindingRuleSetRequest', {
  ...overwrite,
  BindingRule: ACLBindingRule,
})
export type ACLBindingRuleSetRequest = ReturnType<typeof ACLBindingRuleSetRequest.of>
/** Reads the binding rule with this ID. */
export const ACLBindingRuleGetRequest = struct('ACLBindingRuleGetRequest', { ...read, BindingRuleID: string })
export type ACLBindingRuleGetRequest = ReturnType<typeof ACLBindingRuleGetRequest.of>
/** Deletes the binding rule with this ID. */
export const ACLBindingRuleDeleteRequest = struct('ACLBindingRuleDeleteRequest', { ...write, BindingRuleID: string })
export type ACLBindingRuleDeleteRequest = ReturnType<typeof ACLBindingRuleDeleteRequest.of>
/** Lists all binding rules, or those of one auth method. */
export const ACLBindingRuleListRequest = struct('ACLBindingRuleListRequest', { ...read, AuthMethod: string })
export type ACLBindingRuleListRequest = ReturnType<typeof ACLBindingRuleListRequest.of>
/** Answers ACLBindingRuleGetRequest; the rule is null when there is none. */
export const ACLBindingRuleResponse = struct('ACLBindingRuleResponse', {
  BindingRule: pointer(ACLBindingRule),
  ...queryMeta,
})
export type ACLBindingRuleResponse = ReturnType<typeof ACLBindingRuleResponse.of>
/** Answers ACLBindingRuleListRequest. */
export const ACLBindingRuleListResponse = struct('ACLBindingRuleListResponse', {
  BindingRules: list(ACLBindingRule),
  ...queryMeta,
})
export type ACLBindingRuleListResponse = ReturnType<typeof ACLBindingRuleListResponse.of>

/** A login: the auth method, and as `BearerToken` what its identity provider gave, such as a service account's JWT. */
export const ACLLoginParams = struct('ACLLoginParams', { AuthMethod: string, BearerToken: string, Meta: map(string) })
export type ACLLoginParams = ReturnType<typeof ACLLoginParams.of>
/** Exchanges the credential of an identity provider for a token. */
export const ACLLoginRequest = struct('ACLLoginRequest', { ...write, Auth: pointer(ACLLoginParams) })
export type ACLLoginRequest = ReturnType<typeof ACLLoginRequest.of>
/** Deletes the token that the request itself carries, if a login made it. */
export const ACLLogoutRequest = struct('ACLLogoutRequest', write)
export type ACLLogoutRequest = ReturnType<typeof ACLLogoutRequest.of>

/** Makes the first management token, with `BootstrapSecret` as its secret, or with a new one where that is empty. */
export const ACLInitialTokenBootstrapRequest = struct('ACLInitialTokenBootstrapRequest', {
  ...read,
  BootstrapSecret: string,
})
export type ACLInitialTokenBootstrapRequest = ReturnType<typeof ACLInitialTokenBootstrapRequest.of>

const authorization = { Resource: string, Segment: jsonOmitEmpty(string), Access: string }
/** Asks whether a token allows one access to one resource. */
export const ACLAuthorizationRequest = struct('ACLAuthorizationRequest', authorization)
export type ACLAuthorizationRequest = ReturnType<typeof ACLAuthorizationRequest.of>
/** Repeats an ACLAuthorizationRequest with the decision. */
export const ACLAuthorizationResponse = struct('ACLAuthorizationResponse', { ...authorization, Allow: bool })
export type ACLAuthorizationResponse = ReturnType<typeof ACLAuthorizationResponse.of>
/** Asks a server for several decisions about the token that the request carries. */
export const RemoteACLAuthorizationRequest = struct('RemoteACLAuthorizationRequest', {
  ...read,
  Requests: list(ACLAuthorizationRequest),
})
export type RemoteACLAuthorizationRequest = ReturnType<typeof RemoteACLAuthorizationRequest.of>

/** Asks what `Rules`, and a token or role with the links of `Holder`, would allow in a datacenter. Nothing is stored. */
export const ACLPreviewRequest = struct('ACLPreviewRequest', {
  ...write,
  Rules: string,
  Holder: pointer(ACLToken),
  Requests: list(ACLAuthorizationRequest),
})
export type ACLPreviewRequest = ReturnType<typeof ACLPreviewRequest.of>
const ACLPreviewRule = struct('ACLPreviewRule', {
  Resource: string,
  Segment: string,
  IsPrefix: bool,
  Access: string,
  Intentions: string,
})
/** All rules as one, each name once, and the decisions that were asked for. */
export const ACLPreview = struct('ACLPreview', {
  DefaultPolicy: string,
  Rules: list(ACLPreviewRule),
  Requests: list(ACLAuthorizationResponse),
})
export type ACLPreview = ReturnType<typeof ACLPreview.of>

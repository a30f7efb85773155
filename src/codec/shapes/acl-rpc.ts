/**
 * Request and response schemas of the ACL RPCs.
 *
 * Source: docs/protocol/rpc.md §10 "ACL"; JSON as in test/vectors/http-acl.json.
 */
import { bool, jsonOmitEmpty, list, map, pointer, string, struct, wireOmitEmpty, wireOnly } from '../schema/schema.ts'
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
/**
 * Check-and-set: with `CAS`, the write succeeds only if the stored object's `ModifyIndex` equals the `ModifyIndex` in
 * the request.
 */
const overwrite = { ...write, CAS: wireOmitEmpty(bool) }

/**
 * Creates or updates a token. With `Create`, the given accessor ID is assigned to a new token, and an existing token is
 * never updated.
 */
export const ACLTokenSetRequest = struct('ACLTokenSetRequest', { ...overwrite, ACLToken, Create: bool })
export type ACLTokenSetRequest = ReturnType<typeof ACLTokenSetRequest.of>
/** Reads one token by accessor ID or by secret, depending on `TokenIDType`. */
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
/** Lists all tokens, or only the tokens linked to a given policy, role, auth method or service. */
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

/** Response to ACLTokenListRequest. */
export const ACLTokenListResponse = struct('ACLTokenListResponse', { Tokens: list(ACLTokenListStub), ...queryMeta })
export type ACLTokenListResponse = ReturnType<typeof ACLTokenListResponse.of>
/** Response to ACLTokenBatchGetRequest. `Redacted` means that secrets were hidden from the caller. */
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
/** The fields of IndexedCARoots that identify a primary datacenter. */
export const PrimaryCARoots = struct('PrimaryRoots', {
  TrustDomain: string,
  DataSet: string,
  DataOrigin: string,
  Roots: list(struct('RootID', { ID: string, Active: bool })),
})
export type PrimaryCARoots = ReturnType<typeof PrimaryCARoots.of>

/** Response to a token read. The token is null if not found; the `Expanded…` fields are set only on request. */
export const ACLTokenResponse = struct('ACLTokenResponse', {
  Token: pointer(ACLToken),
  Redacted: bool,
  SourceDatacenter: string,
  /**
   * Hanse extension: the responding datacenter's identity (trust domain, data IDs and CA root IDs) at the time of the
   * read. Null if the server does not send them.
   */
  SourceRoots: wireOnly(wireOmitEmpty(pointer(PrimaryCARoots))),
  ...expansion,
  ...queryMeta,
})
export type ACLTokenResponse = ReturnType<typeof ACLTokenResponse.of>
/** JSON for `?expanded`: the token's fields, followed by its resolved policies and roles. */
export const ACLTokenExpanded = struct('ACLTokenExpanded', { ...aclTokenFields, ...expansion })
/** JSON of the bootstrap response. `ID` repeats the secret, for clients of the legacy ACL system. */
export const ACLBootstrapToken = struct('ACLBootstrapToken', { ID: string, ...aclTokenFields })

/** Creates a policy, or updates the policy with the same ID. */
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
/** Response to ACLPolicyGetRequest. The policy is null if not found. */
export const ACLPolicyResponse = struct('ACLPolicyResponse', { Policy: pointer(ACLPolicy), ...queryMeta })
export type ACLPolicyResponse = ReturnType<typeof ACLPolicyResponse.of>
/** Response to ACLPolicyListRequest. */
export const ACLPolicyListResponse = struct('ACLPolicyListResponse', {
  Policies: list(ACLPolicyListStub),
  ...queryMeta,
})
export type ACLPolicyListResponse = ReturnType<typeof ACLPolicyListResponse.of>
/** Response to ACLPolicyBatchGetRequest: full policies, including rules. */
export const ACLPolicyBatchResponse = struct('ACLPolicyBatchResponse', { Policies: list(ACLPolicy), ...queryMeta })
export type ACLPolicyBatchResponse = ReturnType<typeof ACLPolicyBatchResponse.of>

/** Creates a role, or updates the role with the same ID. */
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
/** Response to ACLRoleGetRequest. The role is null if not found. */
export const ACLRoleResponse = struct('ACLRoleResponse', { Role: pointer(ACLRole), ...queryMeta })
export type ACLRoleResponse = ReturnType<typeof ACLRoleResponse.of>
/** Response to RoleList, RoleBatchRead and RoleResolve, which all return full roles. */
export const ACLRoleListResponse = struct('ACLRoleListResponse', { Roles: list(ACLRole), ...queryMeta })
export type ACLRoleListResponse = ReturnType<typeof ACLRoleListResponse.of>

/** Creates an auth method, or updates the auth method with the same name. */
export const ACLAuthMethodSetRequest = struct('ACLAuthMethodSetRequest', { ...overwrite, AuthMethod: ACLAuthMethod })
export type ACLAuthMethodSetRequest = ReturnType<typeof ACLAuthMethodSetRequest.of>
/** Reads an auth method by name. */
export const ACLAuthMethodGetRequest = struct('ACLAuthMethodGetRequest', { ...read, AuthMethodName: string })
export type ACLAuthMethodGetRequest = ReturnType<typeof ACLAuthMethodGetRequest.of>
/** Deletes an auth method by name. */
export const ACLAuthMethodDeleteRequest = struct('ACLAuthMethodDeleteRequest', { ...write, AuthMethodName: string })
export type ACLAuthMethodDeleteRequest = ReturnType<typeof ACLAuthMethodDeleteRequest.of>
/** Lists all auth methods, without their configuration. */
export const ACLAuthMethodListRequest = struct('ACLAuthMethodListRequest', read)
export type ACLAuthMethodListRequest = ReturnType<typeof ACLAuthMethodListRequest.of>
/** Response to ACLAuthMethodGetRequest. The auth method is null if not found. */
export const ACLAuthMethodResponse = struct('ACLAuthMethodResponse', {
  AuthMethod: pointer(ACLAuthMethod),
  ...queryMeta,
})
export type ACLAuthMethodResponse = ReturnType<typeof ACLAuthMethodResponse.of>
/** Response to ACLAuthMethodListRequest. */
export const ACLAuthMethodListResponse = struct('ACLAuthMethodListResponse', {
  AuthMethods: list(ACLAuthMethodListStub),
  ...queryMeta,
})
export type ACLAuthMethodListResponse = ReturnType<typeof ACLAuthMethodListResponse.of>

/** Creates a binding rule, or updates the rule with the same ID. */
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
/** Response to ACLBindingRuleGetRequest. The rule is null if not found. */
export const ACLBindingRuleResponse = struct('ACLBindingRuleResponse', {
  BindingRule: pointer(ACLBindingRule),
  ...queryMeta,
})
export type ACLBindingRuleResponse = ReturnType<typeof ACLBindingRuleResponse.of>
/** Response to ACLBindingRuleListRequest. */
export const ACLBindingRuleListResponse = struct('ACLBindingRuleListResponse', {
  BindingRules: list(ACLBindingRule),
  ...queryMeta,
})
export type ACLBindingRuleListResponse = ReturnType<typeof ACLBindingRuleListResponse.of>

/** Login parameters: the auth method, and a `BearerToken` from its identity provider, such as a service account JWT. */
export const ACLLoginParams = struct('ACLLoginParams', { AuthMethod: string, BearerToken: string, Meta: map(string) })
export type ACLLoginParams = ReturnType<typeof ACLLoginParams.of>
/**
 * Login metadata key that a pod sets if its service names are namespace-qualified. The pod's token then gets no service
 * identity for the bare ServiceAccount name, because an unqualified name refers to a service in the `default`
 * namespace.
 */
export const NAMESPACED_LOGIN_META_KEY = 'hanse-namespaced'

/** Login meta key with which a client accepts a local token while a promotion blocks global ones. */
export const ACCEPTS_LOCAL_LOGIN_META_KEY = 'hanse-accepts-local'
/** Exchanges the credential of an identity provider for a token. */
export const ACLLoginRequest = struct('ACLLoginRequest', { ...write, Auth: pointer(ACLLoginParams) })
export type ACLLoginRequest = ReturnType<typeof ACLLoginRequest.of>
/** Begins a login with an `oidc` auth method. Only a callback with the same `ClientNonce` can complete it. */
export const ACLOIDCAuthURLParams = struct('ACLOIDCAuthURLParams', {
  AuthMethod: string,
  RedirectURI: string,
  ClientNonce: string,
  Meta: map(string),
})
export type ACLOIDCAuthURLParams = ReturnType<typeof ACLOIDCAuthURLParams.of>
/** Requests the URL at which the user logs in. */
export const ACLOIDCAuthURLRequest = struct('ACLOIDCAuthURLRequest', { ...write, Auth: ACLOIDCAuthURLParams })
/** Response to ACLOIDCAuthURLRequest. */
export const ACLOIDCAuthURLResponse = struct('ACLOIDCAuthURLResponse', { AuthURL: string })
export type ACLOIDCAuthURLResponse = ReturnType<typeof ACLOIDCAuthURLResponse.of>
/** The parameters of the provider's redirect, with the `ClientNonce` that began the login. */
export const ACLOIDCCallbackParams = struct('ACLOIDCCallbackParams', {
  AuthMethod: string,
  State: string,
  Code: string,
  ClientNonce: string,
  Meta: map(string),
  /** Hanse extension: the redirect's `iss` parameter (RFC 9207). */
  Issuer: string,
})
export type ACLOIDCCallbackParams = ReturnType<typeof ACLOIDCCallbackParams.of>
/** Exchanges an authorization code for a token. */
export const ACLOIDCCallbackRequest = struct('ACLOIDCCallbackRequest', { ...write, Auth: ACLOIDCCallbackParams })
/** An `oidc` auth method, as a client without a token sees it. */
export const ACLOIDCAuthMethodStub = struct('ACLOIDCAuthMethodStub', { Name: string, DisplayName: string })
/** The `oidc` auth methods, in response to ACLAuthMethodListRequest. */
export const ACLOIDCAuthMethodListResponse = struct('ACLOIDCAuthMethodListResponse', {
  AuthMethods: list(ACLOIDCAuthMethodStub),
  ...queryMeta,
})

/** Deletes the token that authenticates the request, if that token was created by a login. */
export const ACLLogoutRequest = struct('ACLLogoutRequest', write)
export type ACLLogoutRequest = ReturnType<typeof ACLLogoutRequest.of>

/**
 * Creates the initial management token. The token's secret is `BootstrapSecret`, or a generated value if
 * `BootstrapSecret` is empty.
 */
export const ACLInitialTokenBootstrapRequest = struct('ACLInitialTokenBootstrapRequest', {
  ...read,
  BootstrapSecret: string,
})
export type ACLInitialTokenBootstrapRequest = ReturnType<typeof ACLInitialTokenBootstrapRequest.of>

const authorization = { Resource: string, Segment: jsonOmitEmpty(string), Access: string }
/** Checks whether a token allows one type of access to one resource. */
export const ACLAuthorizationRequest = struct('ACLAuthorizationRequest', authorization)
export type ACLAuthorizationRequest = ReturnType<typeof ACLAuthorizationRequest.of>
/** An ACLAuthorizationRequest together with the decision. */
export const ACLAuthorizationResponse = struct('ACLAuthorizationResponse', { ...authorization, Allow: bool })
export type ACLAuthorizationResponse = ReturnType<typeof ACLAuthorizationResponse.of>
/** Requests several authorization decisions for the request's token from a server. */
export const RemoteACLAuthorizationRequest = struct('RemoteACLAuthorizationRequest', {
  ...read,
  Requests: list(ACLAuthorizationRequest),
})
export type RemoteACLAuthorizationRequest = ReturnType<typeof RemoteACLAuthorizationRequest.of>

/**
 * Dry run of ACL rules in a datacenter. Evaluates `Rules` together with the policies, roles and identities linked to
 * the token in `Holder`. Nothing is stored.
 */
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
/**
 * Response to ACLPreviewRequest: the merged ACL rules, with one entry per resource name, and the requested
 * authorization decisions.
 */
export const ACLPreview = struct('ACLPreview', {
  DefaultPolicy: string,
  Rules: list(ACLPreviewRule),
  Requests: list(ACLAuthorizationResponse),
})
export type ACLPreview = ReturnType<typeof ACLPreview.of>

/**
 * Schemas of ACL objects: tokens, policies, roles, auth methods, binding rules, and the links between them.
 *
 * A link to a policy or role carries an ID on the wire, and both ID and name in responses. Service and node identities
 * refer to synthetic policies that exist only during evaluation.
 *
 * Source: docs/protocol/rpc.md §10 "ACL"; JSON as in test/vectors/http-acl.json.
 */

import { formatDuration, parseDuration } from '#base'
import { goJsonError } from '../json/go-json-errors.ts'
import { settingsMap } from '../schema/kind-any.ts'
import {
  bool,
  bytes,
  jsonName,
  jsonOmitEmpty,
  type Kind,
  list,
  pointer,
  string,
  struct,
  time,
  uint,
  wireOmitEmpty,
  wireOnly,
  withJsonCodec,
} from '../schema/schema.ts'
import { clampedDurationNs, raftIndex } from './common.ts'

/**
 * A TTL in nanoseconds. Values above 2^53 (104 days) are rounded. JSON uses "1h30m" or a number of nanoseconds. Errors
 * use Go's wording, as in the test vectors.
 */
const ttlNs: Kind<number> = {
  ...clampedDurationNs,
  write: (writer, value) => writer.int(Number.isSafeInteger(value) ? value : BigInt(Math.trunc(value))),
  read: (reader) => (reader.nil() ? 0 : Number(reader.integer())),
}
const ttl: Kind<number> = withJsonCodec(ttlNs, {
  toJson: formatDuration,
  fromJson: (json, path) => {
    if (json === null) return 0
    if (typeof json === 'number') return Math.trunc(json)
    const ns = typeof json === 'string' ? (json === '' ? 0 : parseDuration(json)) : undefined
    if (ns !== undefined) return ns
    const problem =
      typeof json === 'string' ? `time: invalid duration ${JSON.stringify(json)}` : `${path} must be a duration`
    throw goJsonError('JSON_DECODE', { problem })
  },
})

/** A reference to a policy or role, by ID, name or both. Responses include both. */
export const ACLLink = struct('ACLLink', { ID: jsonOmitEmpty(string), Name: jsonOmitEmpty(string) })
export type ACLLink = ReturnType<typeof ACLLink.of>

/**
 * Grants permission to register a service and its sidecar, in the listed datacenters or, if none are listed, in all
 * datacenters.
 */
export const ACLServiceIdentity = struct('ACLServiceIdentity', {
  ServiceName: string,
  Datacenters: jsonOmitEmpty(list(string)),
})
export type ACLServiceIdentity = ReturnType<typeof ACLServiceIdentity.of>

/** Grants the permissions of a node in one datacenter. */
export const ACLNodeIdentity = struct('ACLNodeIdentity', { NodeName: string, Datacenter: string })
export type ACLNodeIdentity = ReturnType<typeof ACLNodeIdentity.of>

/** Values for a policy template's variables. `Name` is the only variable. */
export const ACLTemplatedPolicyVariables = struct('ACLTemplatedPolicyVariables', {
  Name: jsonName('name', jsonOmitEmpty(string)),
})
export type ACLTemplatedPolicyVariables = ReturnType<typeof ACLTemplatedPolicyVariables.of>

/** A builtin template with its variables. */
export const ACLTemplatedPolicy = struct('ACLTemplatedPolicy', {
  TemplateID: jsonOmitEmpty(string),
  TemplateName: jsonOmitEmpty(string),
  TemplateVariables: jsonOmitEmpty(pointer(ACLTemplatedPolicyVariables)),
  Datacenters: jsonOmitEmpty(list(string)),
})
export type ACLTemplatedPolicy = ReturnType<typeof ACLTemplatedPolicy.of>

/** Links that both tokens and roles can have. */
const identityLinks = {
  ServiceIdentities: jsonOmitEmpty(list(ACLServiceIdentity)),
  NodeIdentities: jsonOmitEmpty(list(ACLNodeIdentity)),
  TemplatedPolicies: jsonOmitEmpty(list(ACLTemplatedPolicy)),
}

/** The pod that a ServiceAccount token was issued to. `Node` is empty before Kubernetes 1.30. */
export const ACLKubernetesPod = struct('ACLKubernetesPod', {
  Namespace: string,
  Name: string,
  UID: string,
  Node: string,
})
export type ACLKubernetesPod = ReturnType<typeof ACLKubernetesPod.of>

/**
 * The person or workload that an identity provider authenticated. `Subject` is the provider's stable ID, the `sub`
 * claim. `Name` is for people to read, and may be empty.
 */
export const ACLLoginUser = struct('ACLLoginUser', { Subject: string, Name: jsonOmitEmpty(string) })
export type ACLLoginUser = ReturnType<typeof ACLLoginUser.of>

/**
 * A hash and a public key that let a datacenter verify a token without knowing the token's secret (acl/token-keys.ts).
 */
export const ACLTokenVerifier = struct('ACLTokenVerifier', { LookupHash: string, PublicKey: string })
export type ACLTokenVerifier = ReturnType<typeof ACLTokenVerifier.of>

const tokenFields = {
  AccessorID: string,
  SecretID: string,
  Description: string,
  Policies: jsonOmitEmpty(list(ACLLink)),
  Roles: jsonOmitEmpty(list(ACLLink)),
  ...identityLinks,
  Local: bool,
  AuthMethod: jsonOmitEmpty(string),
  /**
   * Hanse extension: the pod that logged in to get this token. The token may act as that pod's services. Only a login
   * can set this field.
   */
  KubernetesPod: wireOmitEmpty(jsonOmitEmpty(pointer(ACLKubernetesPod))),
  /** Hanse extension: who logged in to get this token, for the audit log. Only a login can set this field. */
  LoginUser: wireOmitEmpty(jsonOmitEmpty(pointer(ACLLoginUser))),
  ExpirationTime: jsonOmitEmpty(pointer(time)),
}

/** The fields of an ACL token. `ExpirationTTL` appears only in requests; a stored token has `ExpirationTime`. */
export const aclTokenFields = {
  ...tokenFields,
  /** Hanse extension: set if the token was replicated without its secret. `SecretID` is then empty. */
  Verifier: wireOnly(wireOmitEmpty(pointer(ACLTokenVerifier))),
  ExpirationTTL: jsonOmitEmpty(ttl),
  CreateTime: time,
  Hash: bytes,
  ...raftIndex,
}
/** A token with all its links. `SecretID` authenticates requests; `AccessorID` is the public identifier. */
export const ACLToken = struct('ACLToken', aclTokenFields)
export type ACLToken = ReturnType<typeof ACLToken.of>

/** A token as returned in lists. */
export const ACLTokenListStub = struct('ACLTokenListStub', {
  ...tokenFields,
  CreateTime: time,
  Hash: bytes,
  ...raftIndex,
})
export type ACLTokenListStub = ReturnType<typeof ACLTokenListStub.of>

/** A policy: a named set of rules. It applies in its `Datacenters`, or in all datacenters if none are listed. */
export const ACLPolicy = struct('ACLPolicy', {
  ID: string,
  Name: string,
  Description: string,
  Rules: string,
  Datacenters: jsonOmitEmpty(list(string)),
  Hash: bytes,
  ...raftIndex,
})
export type ACLPolicy = ReturnType<typeof ACLPolicy.of>

/** A policy as returned in lists, without its rules. */
export const ACLPolicyListStub = struct('ACLPolicyListStub', {
  ID: string,
  Name: string,
  Description: string,
  Datacenters: list(string),
  Hash: bytes,
  ...raftIndex,
})
export type ACLPolicyListStub = ReturnType<typeof ACLPolicyListStub.of>

/** A role: a named set of policy links that tokens can link to. */
export const ACLRole = struct('ACLRole', {
  ID: string,
  Name: string,
  Description: string,
  Policies: jsonOmitEmpty(list(ACLLink)),
  ...identityLinks,
  Hash: bytes,
  ...raftIndex,
})
export type ACLRole = ReturnType<typeof ACLRole.of>

const authMethodFields = {
  Name: string,
  Type: string,
  DisplayName: jsonOmitEmpty(string),
  Description: string,
  MaxTokenTTL: jsonOmitEmpty(ttl),
  /** Either `local` or `global`. An empty value means `local`. */
  TokenLocality: jsonOmitEmpty(string),
}

/** An auth method, with the configuration of its identity provider. */
export const ACLAuthMethod = struct('ACLAuthMethod', { ...authMethodFields, Config: settingsMap, ...raftIndex })
export type ACLAuthMethod = ReturnType<typeof ACLAuthMethod.of>
/** An auth method as returned in lists, without its configuration. */
export const ACLAuthMethodListStub = struct('ACLAuthMethodListStub', { ...authMethodFields, ...raftIndex })
export type ACLAuthMethodListStub = ReturnType<typeof ACLAuthMethodListStub.of>

/**
 * Determines what a token is granted at login: a service, node, role, policy or templated-policy, depending on
 * `BindType`.
 */
export const ACLBindingRule = struct('ACLBindingRule', {
  ID: string,
  Description: string,
  AuthMethod: string,
  Selector: string,
  BindType: string,
  BindName: string,
  BindVars: jsonOmitEmpty(pointer(ACLTemplatedPolicyVariables)),
  ...raftIndex,
})
export type ACLBindingRule = ReturnType<typeof ACLBindingRule.of>

/** ACL replication status of a secondary datacenter. `ReplicationType` is `tokens` or `policies`. */
export const ACLReplicationStatus = struct('ACLReplicationStatus', {
  Enabled: bool,
  Running: bool,
  SourceDatacenter: string,
  ReplicationType: string,
  ReplicatedIndex: uint,
  ReplicatedRoleIndex: uint,
  ReplicatedTokenIndex: uint,
  LastSuccess: time,
  LastError: time,
  LastErrorMessage: string,
})
export type ACLReplicationStatus = ReturnType<typeof ACLReplicationStatus.of>

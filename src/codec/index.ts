/**
 * Pure encoders and decoders: the wire protocol's msgpack dialect, protobuf, schemas, LZW, certificates, HCL and
 * filters.
 */

export { lookupEntriesOf, lookupFormat, portLookupFormat } from './address-lookup.ts'
export { checkFilterSyntax, compileFilter, type FilterFields, type FilterPredicate } from './bexpr/bexpr.ts'
export { FilterEvaluationBudget } from './bexpr/bexpr-budget.ts'
export { compileRegex } from './bexpr/bexpr-regex.ts'
export { codecError } from './errors.ts'
export { decodeFileText, decodePemFileText } from './file-text.ts'
export { parseHcl } from './hcl/hcl.ts'
export { writtenEntries } from './hcl/written-entries.ts'
export * from './identity-headers.ts'
export { encodeGoJson, goJsonError, parseGoJson, parseJson } from './json/go-json.ts'
export type { JsonObject, JsonValue } from './json/go-json-reader.ts'
export { compressLzw, decompressLzw } from './lzw.ts'
export {
  MAX_DECODE_DEPTH,
  MSGPACK_REQUEST_LIMITS,
  type MsgpackLimits,
  MsgpackReader,
  type UndecodableRecordHandler,
} from './msgpack/msgpack-reader.ts'
export { type MsgpackValue, writeMsgpackValue } from './msgpack/msgpack-value.ts'
export { MsgpackWriter } from './msgpack/msgpack-writer.ts'
export { hasMoreFieldsThan, type InferProtobufMessage, type ProtobufMessage } from './protobuf/protobuf-message.ts'
export { checkProxyRegex, proxyRegexMatches } from './regex/proxy-regex.ts'
export { RegexCompileError } from './regex/re2-parse.ts'
export { compileCapturingRegex } from './regex/regex-groups.ts'
export { findConflictingSpellings, normalizeKey } from './schema/key-spellings.ts'
export { settingsMap } from './schema/kind-any.ts'
export { downgradeDatacenterIntentions, withFieldDowngrades } from './schema/legacy-form.ts'
export { downgradeNamespaceIntentions } from './schema/namespace-downgrade.ts'
export { MAX_WRITTEN_DEPTH, nestingDepth } from './schema/nesting.ts'
export { findRepeatedKeys } from './schema/repeated-keys.ts'
export {
  any,
  bool,
  bytes,
  decode,
  decodeFrom,
  encode,
  float,
  type Infer,
  int,
  int64,
  type Json,
  jsonName,
  jsonOmitEmpty,
  type Kind,
  list,
  map,
  pointer,
  type Struct,
  string,
  struct,
  time,
  uint,
  uint64,
  wireOmitEmpty,
  ZERO_TIME,
} from './schema/schema.ts'
export * from './shapes/acl.ts'
export * from './shapes/acl-rpc.ts'
export * from './shapes/agent.ts'
export * from './shapes/catalog.ts'
export * from './shapes/catalog-replies.ts'
export * from './shapes/catalog-requests.ts'
export * from './shapes/catalog-sync.ts'
export * from './shapes/check-definition.ts'
export * from './shapes/client-agents.ts'
export * from './shapes/common.ts'
export * from './shapes/config-entries.ts'
export * from './shapes/config-entries-api-gateway.ts'
export * from './shapes/config-entries-chain.ts'
export * from './shapes/config-entries-defaults.ts'
export * from './shapes/config-entries-gateways.ts'
export * from './shapes/config-entries-intentions.ts'
export * from './shapes/config-entries-resolved.ts'
export * from './shapes/config-entries-routing.ts'
export { type DecodeProblems, newDecodeProblems } from './shapes/config-entry-fields.ts'
export * from './shapes/connect.ts'
export * from './shapes/consul-downgrade.ts'
export * from './shapes/consul-import.ts'
export * from './shapes/consul-versions.ts'
export * from './shapes/controller-lease.ts'
export * from './shapes/coordinate.ts'
export * from './shapes/dataplane.ts'
export { FileDescriptorNames, FileDescriptorSet } from './shapes/descriptors.ts'
export * from './shapes/envoy-extensions.ts'
export * from './shapes/etcd.ts'
export * from './shapes/federated-services.ts'
export * from './shapes/federation.ts'
export * from './shapes/gateway-api.ts'
export * from './shapes/grpc-health.ts'
export * from './shapes/intention-blocks.ts'
export * from './shapes/kubernetes-cluster.ts'
export * from './shapes/kubernetes-service.ts'
export * from './shapes/kv.ts'
export * from './shapes/legacy-intention-entries.ts'
export * from './shapes/local-entries.ts'
export * from './shapes/local-intentions.ts'
export * from './shapes/multi-cluster.ts'
export * from './shapes/namespace-policy.ts'
export * from './shapes/operator.ts'
export * from './shapes/peer-stream.ts'
export * from './shapes/peering.ts'
export * from './shapes/peering-api.ts'
export * from './shapes/prepared-query.ts'
export * from './shapes/proxies.ts'
export * from './shapes/proxy-relay.ts'
export * from './shapes/resolved-host.ts'
export * from './shapes/routable-instances.ts'
export * from './shapes/servers.ts'
export * from './shapes/session.ts'
export * from './shapes/subscription.ts'
export * from './shapes/takeover.ts'
export * from './shapes/topology.ts'
export * from './shapes/traffic.ts'
export * from './shapes/traffic-queries.ts'
export * from './shapes/trust.ts'
export * from './shapes/trust-join.ts'
export * from './shapes/trust-members.ts'
export * from './shapes/trust-merge.ts'
export * from './shapes/trust-promotion.ts'
export * from './shapes/trust-recovery.ts'
export * from './shapes/trust-rotation.ts'
export * from './shapes/trust-secrets-check.ts'
export * from './shapes/trust-tokens.ts'
export * from './shapes/txn.ts'
export * from './shapes/usage.ts'
export * from './shapes/user-event.ts'
export * from './shapes/virtual-ip.ts'
export {
  type CertificateOptions,
  createCertificate,
  createCertificateAuthority,
  DEFAULT_CA_VALIDITY_DAYS,
  DEFAULT_CERT_VALIDITY_DAYS,
  type PemCertAndKey,
  reissueCertificate,
} from './x509/x509.ts'
export { asTrustAnchor } from './x509/x509-anchor.ts'
export { EMPTY_DISTINGUISHED_NAME, encodeDistinguishedName } from './x509/x509-build.ts'
export { checkTlsIdentity } from './x509/x509-check.ts'
export { findCertChainProblem, readPathLenConstraint, sanPredicates } from './x509/x509-constraints.ts'
export {
  type CertificateSigner,
  computeMeshKeyIdentifier,
  createSigner,
  encodeMeshSubject,
  issueMeshCertificate,
  issueSelfSignedCertificate,
  serialNumberToBytes,
  signerFromPem,
} from './x509/x509-issue.ts'
export { certificatePath, lastToExpire } from './x509/x509-path.ts'
export {
  certificatesFromPem,
  parseRawSubjectAndKeyIds,
  privateKeyFromPem,
  splitPem,
  summarizeCertificate,
} from './x509/x509-read.ts'
export {
  type CertificateRequest,
  type CertificateRequestOptions,
  createCertificateRequest,
  localCertificateRequest,
  parseCertificateRequest,
} from './x509/x509-request.ts'

/**
 * The gRPC metadata with which an Envoy authenticates its xDS stream.
 */

/** The proxy's ACL token. */
export const TOKEN_METADATA_KEY = 'x-consul-token'
/** The auth method for a new login, if the ACL token is lost. */
export const LOGIN_METHOD_METADATA_KEY = 'x-hanse-login-method'
/** The meta of that login, as base64url-encoded JSON. */
export const LOGIN_META_METADATA_KEY = 'x-hanse-login-meta'
/** The pod's current ServiceAccount token. */
export const LOGIN_BEARER_METADATA_KEY = 'x-hanse-login-bearer'

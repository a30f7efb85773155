/**
 * Login through the `kubernetes` auth method: a service account JWT is verified by the API server that issued it.
 *
 * A login makes two requests with the method's own service account: a TokenReview to authenticate the token, then a
 * read of the ServiceAccount, whose annotation may override the service name.
 *
 * Source: docs/protocol/federation.md §11; Kubernetes API, authentication.k8s.io/v1.
 */
import { errorMessageOf, HANSE_VERSION, type HanseError, SECOND_MS, withoutTrailingSlashes } from '#base'
import type { ACLAuthMethod, ACLKubernetesPod, JsonObject } from '#codec'
import type { IdentitySchema, LoginIdentity } from './bindings.ts'
import { AuthMethodConfigReader, authMethodConfigError } from './config-reader.ts'
import { aclError } from './errors.ts'
import type {
  AuthMethodDependencies,
  HttpTransport,
  IdentityProviderRequest,
  IdentityProviderResponse,
} from './http-transport.ts'
import { stringAtPath, tryParseJsonObject, valueAtPath } from './json-path.ts'
import { userFromClaims } from './jwt-login.ts'
import { describeProviderFailure } from './provider-reason.ts'

export interface KubernetesAuthConfig {
  /** The API server's address, as `https://host:port` without a trailing slash. */
  readonly host: string
  readonly caPem: string
  /** A secret: the token of a service account that may create TokenReviews and read service accounts. */
  readonly serviceAccountJwt: string
}

const CONFIG_KEYS = [
  'Host',
  'CACert',
  'ServiceAccountJWT',
  'MapNamespaces',
  'ConsulNamespacePrefix',
  'ConsulNamespaceOverrides',
]
/** Maximum length of a Kubernetes error message that is included in a login error. */
const MAX_REASON_CHARACTERS = 300
const COMPACT_JWT = /^[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*$/

/** The fields and variables available to selectors and bind names. */
export const KUBERNETES_IDENTITY_SCHEMA: IdentitySchema = {
  fields: { serviceaccount: { namespace: 'string', name: 'string', uid: 'string' } },
  variables: ['serviceaccount.namespace', 'serviceaccount.name', 'serviceaccount.uid'],
}

/** Parses and validates the config of a kubernetes auth method. @throws HanseError AUTH_METHOD_INVALID */
export function parseKubernetesAuthConfig(config: ACLAuthMethod['Config']): KubernetesAuthConfig {
  const reader = new AuthMethodConfigReader(config, CONFIG_KEYS)
  const host = reader.text('Host')
  if (host === '') throw authMethodConfigError('Config.Host is required')
  if (!URL.canParse(host) || new URL(host).protocol !== 'https:') {
    throw authMethodConfigError('Config.Host should be a URL that begins with https://')
  }
  const caPem = reader.certificates('CACert')
  if (caPem === undefined) throw authMethodConfigError('Config.CACert is required')
  const serviceAccountJwt = reader.text('ServiceAccountJWT').trim()
  if (serviceAccountJwt === '') throw authMethodConfigError('Config.ServiceAccountJWT is required')
  if (!COMPACT_JWT.test(serviceAccountJwt)) throw authMethodConfigError('Config.ServiceAccountJWT is not a valid JWT')
  return { host: withoutTrailingSlashes(host), caPem, serviceAccountJwt }
}

const USERNAME = /^system:serviceaccount:([a-z0-9](?:[-a-z0-9]*[a-z0-9])?):([a-z0-9](?:[-a-z0-9.]*[a-z0-9])?)$/
const SERVICE_NAME_ANNOTATION = 'consul.hashicorp.com/service-name'
/** A user who may request a ServiceAccount's tokens chooses their lifetime, and could use one long after losing that right. */
const MAX_AGE_ANNOTATION = 'hanse/login-within-seconds'
/** Tokens name their pod's node only since Kubernetes 1.30. For an account with this annotation, a login reads the pod. */
const READS_NODE_ANNOTATION = 'hanse/login-reads-node'

/**
 * Verifies a service account JWT with a TokenReview and returns its bearer's identity.
 *
 * @param method - the auth method's name, for error messages
 * @throws HanseError LOGIN_REFUSED if the token is invalid, LOGIN_UNAVAILABLE if it cannot be verified
 */
export async function kubernetesLogin(
  method: string,
  config: KubernetesAuthConfig,
  bearerToken: string,
  { transport, clock }: AuthMethodDependencies,
  signal?: AbortSignal,
): Promise<LoginIdentity> {
  if (!COMPACT_JWT.test(bearerToken)) throw refused(method, 'it is not a JWT')
  const call = (request: Pick<IdentityProviderRequest, 'method' | 'body'> & { path: string }) =>
    callKubernetes(method, config, request, transport, signal)
  const review = await call({
    method: 'POST',
    path: '/apis/authentication.k8s.io/v1/tokenreviews',
    body: JSON.stringify({
      kind: 'TokenReview',
      apiVersion: 'authentication.k8s.io/v1',
      spec: { token: bearerToken },
    }),
  })
  if (review.status !== 200 && review.status !== 201) throw statusError(method, 'TokenReview', review)
  const reviewed = parseBody(method, 'TokenReview', review)
  const { namespace, name, uid } = reviewedAccount(method, reviewed, bearerToken)
  const account = await call({ method: 'GET', path: `/api/v1/namespaces/${namespace}/serviceaccounts/${name}` })
  if (account.status === 404) throw refused(method, `service account "${namespace}/${name}" does not exist`)
  if (account.status !== 200) throw statusError(method, 'ServiceAccount', account)
  const object = parseBody(method, 'ServiceAccount', account)
  const annotation = (key: string) => stringAtPath(object, ['metadata', 'annotations', key])
  // The API server has verified the token's signature, so its claims can be trusted.
  const claims = tryParseJsonObject(Buffer.from(bearerToken.split('.')[1] ?? '', 'base64url').toString('utf8')) ?? {}
  const maxAge = annotation(MAX_AGE_ANNOTATION)
  const ageSeconds = clock.wallMs() / SECOND_MS - Number(valueAtPath(claims, ['iat']))
  if (maxAge !== '' && !(ageSeconds <= Number(maxAge)))
    throw refused(method, `it is older than the annotation ${MAX_AGE_ANNOTATION} of its service account allows`)
  let pod = reviewedPod(reviewed, claims, namespace)
  if (pod?.Node === '' && annotation(READS_NODE_ANNOTATION) === 'true') {
    const path = `/api/v1/namespaces/${namespace}/pods/${encodeURIComponent(pod.Name)}`
    const response = await call({ method: 'GET', path })
    if (response.status !== 200) throw statusError(method, 'Pod', response)
    const read = parseBody(method, 'Pod', response)
    if (stringAtPath(read, ['metadata', 'uid']) !== pod.UID) throw refused(method, 'its pod was replaced')
    pod = { ...pod, Node: stringAtPath(read, ['spec', 'nodeName']) }
  }
  const identity = serviceAccountIdentity(namespace, annotation(SERVICE_NAME_ANNOTATION) || name, uid)
  const user = userFromClaims(claims)
  return { ...identity, ...(pod && { pod }), ...(user && { user }) }
}

/** Maximum length of a Kubernetes object name. */
const MAX_NAME_CHARACTERS = 253

/**
 * Returns the pod that an authenticated token is bound to. The API server authenticates such a token only while the
 * pod exists. If the TokenReview result does not identify the pod, the pod is read from the token's claims.
 */
function reviewedPod(review: JsonObject, claims: JsonObject, Namespace: string): ACLKubernetesPod | undefined {
  const field = (object: string, key: string) =>
    stringAtPath(review, ['status', 'user', 'extra', `authentication.kubernetes.io/${object}-${key}`, '0']) ||
    stringAtPath(claims, ['kubernetes.io', object, key])
  const pod = { Namespace, Name: field('pod', 'name'), UID: field('pod', 'uid'), Node: field('node', 'name') }
  const isBounded = Object.values(pod).every(({ length }) => length <= MAX_NAME_CHARACTERS)
  return pod.Name !== '' && pod.UID !== '' && isBounded ? pod : undefined
}

/** Builds the identity of a service account. @param serviceName - the account's name, or the name in its annotation */
export function serviceAccountIdentity(namespace: string, serviceName: string, uid: string): LoginIdentity {
  return {
    selectable: { serviceaccount: { namespace, name: serviceName, uid } },
    variables: new Map([
      ['serviceaccount.namespace', namespace],
      ['serviceaccount.name', serviceName],
      ['serviceaccount.uid', uid],
    ]),
  }
}

async function callKubernetes(
  method: string,
  config: KubernetesAuthConfig,
  request: Pick<IdentityProviderRequest, 'method' | 'body'> & { path: string },
  transport: HttpTransport,
  signal: AbortSignal | undefined,
): Promise<IdentityProviderResponse> {
  try {
    return await transport({
      method: request.method,
      url: `${config.host}${request.path}`,
      headers: {
        Accept: 'application/json',
        Authorization: `Bearer ${config.serviceAccountJwt}`,
        'User-Agent': `hanse/${HANSE_VERSION}`,
        ...(request.body === undefined
          ? {}
          : { 'Content-Type': 'application/json', 'Content-Length': String(Buffer.byteLength(request.body)) }),
      },
      ...(request.body === undefined ? {} : { body: request.body }),
      caPem: config.caPem,
      ...(signal === undefined ? {} : { signal }),
    })
  } catch (thrown) {
    throw unavailable(method, `Kubernetes API "${config.host}" is not reachable: ${errorMessageOf(thrown)}`, thrown)
  }
}

function reviewedAccount(
  method: string,
  review: JsonObject,
  bearerToken: string,
): { namespace: string; name: string; uid: string } {
  if (valueAtPath(review, ['status', 'authenticated']) !== true) {
    const why = sanitize(stringAtPath(review, ['status', 'error']).replaceAll(bearerToken, '…'))
    throw refused(method, `Kubernetes did not authenticate this service account token${why === '' ? '' : `: ${why}`}`)
  }
  const match = USERNAME.exec(stringAtPath(review, ['status', 'user', 'username']))
  const [, namespace, name] = match ?? []
  if (namespace === undefined || name === undefined) throw refused(method, 'it is not a service account token')
  return { namespace, name, uid: stringAtPath(review, ['status', 'user', 'uid']) }
}

/** Sanitizes and truncates a Kubernetes message to fit on one line. */
function sanitize(text: string): string {
  return text
    .replaceAll(/[\p{C}\s]+/gu, ' ')
    .slice(0, MAX_REASON_CHARACTERS)
    .trim()
}

function parseBody(method: string, kind: string, response: IdentityProviderResponse): JsonObject {
  const body = tryParseJsonObject(response.body)
  if (body === undefined) throw unavailable(method, `the Kubernetes ${kind} response is not a JSON object`)
  return body
}

const STATUS_HINTS: ReadonlyMap<number, string> = new Map([
  [401, 'Config.ServiceAccountJWT was not accepted; it may have expired or belong to another cluster'],
  [403, 'Config.ServiceAccountJWT lacks the RBAC permission for this request'],
  [404, 'Config.Host is not a Kubernetes API server'],
])

function statusError(method: string, kind: string, response: IdentityProviderResponse): HanseError {
  const why = STATUS_HINTS.get(response.status)
  const result = why ? `status ${response.status}: ${why}` : describeProviderFailure(response)
  return unavailable(method, `the Kubernetes ${kind} request returned ${result}`)
}

function refused(method: string, reason: string): HanseError {
  return aclError('LOGIN_REFUSED', { method, reason })
}

function unavailable(method: string, reason: string, cause?: unknown): HanseError {
  return aclError('LOGIN_UNAVAILABLE', { method, reason }, cause)
}

/**
 * ACL auth methods: validates an auth method's configuration when it is written, and verifies bearer tokens at login.
 *
 * Source: docs/protocol/rpc.md §10 "ACL"; test/vectors/http-acl.json "acl auth methods and login (errors)".
 */
import { environment, formatDuration } from '#base'
import { type ACLAuthMethod, findConflictingSpellings, MAX_WRITTEN_DEPTH, nestingDepth } from '#codec'
import { proxyFor, urlAddress } from '#net'
import type { IdentitySchema, LoginIdentity } from './bindings.ts'
import { aclError } from './errors.ts'
import type { AuthMethodDependencies } from './http-transport.ts'
import { jwtIdentitySchema, parseJwtConfig } from './jwt-config.ts'
import { JwtKeyCache } from './jwt-keys.ts'
import { jwtLogin } from './jwt-login.ts'
import { KUBERNETES_IDENTITY_SCHEMA, kubernetesLogin, parseKubernetesAuthConfig } from './kubernetes-login.ts'
import { authMethodNameProblem } from './names.ts'
import { parseOidcConfig } from './oidc-config.ts'
import type { OidcLogin } from './oidc-login.ts'
import type { TokenTtlBounds } from './prepare-token.ts'
import { HIDDEN_SECRET } from './resolve.ts'

/**
 * An auth method that is ready for logins. This object caches fetched keys, so reuse it while the stored auth method is
 * unchanged.
 */
export interface AuthMethod {
  readonly name: string
  readonly schema: IdentitySchema
  /** Verifies a bearer token and returns its bearer's identity. @throws HanseError LOGIN_REFUSED, LOGIN_UNAVAILABLE */
  login(bearerToken: string, signal?: AbortSignal): Promise<LoginIdentity>
  /** Returns the browser login, whose library is loaded on first use. Only an `oidc` auth method has one. */
  readonly oidc?: () => Promise<OidcLogin>
}

/** Maximum length of a bearer token. */
export const MAX_BEARER_TOKEN_CHARACTERS = 64 * 1024

const TYPES = ['jwt', 'kubernetes', 'oidc'] as const
type AuthMethodType = (typeof TYPES)[number]

/** Prepares a stored auth method for logins. @throws HanseError AUTH_METHOD_INVALID */
export function createAuthMethod(stored: ACLAuthMethod, dependencies: AuthMethodDependencies): AuthMethod {
  const { login, ...rest } = FACTORIES[typeOf(stored)](stored, dependencies)
  return {
    ...rest,
    name: stored.Name,
    login: async (bearerToken, signal) => {
      if (bearerToken.length > MAX_BEARER_TOKEN_CHARACTERS) {
        throw aclError('LOGIN_REFUSED', {
          method: stored.Name,
          reason: `it has ${bearerToken.length} characters and the limit is ${MAX_BEARER_TOKEN_CHARACTERS}`,
        })
      }
      return await login(bearerToken.trim(), signal)
    },
  }
}

/** Returns the fields and variables that the method's binding rules may use in selectors and bind names. */
export function authMethodIdentitySchema(stored: ACLAuthMethod): IdentitySchema {
  const type = typeOf(stored)
  if (type === 'kubernetes') return KUBERNETES_IDENTITY_SCHEMA
  return jwtIdentitySchema((type === 'oidc' ? parseOidcConfig : parseJwtConfig)(stored.Config))
}

type AuthMethodFactory = (stored: ACLAuthMethod, dependencies: AuthMethodDependencies) => Omit<AuthMethod, 'name'>

const FACTORIES: Readonly<Record<AuthMethodType, AuthMethodFactory>> = {
  kubernetes: (stored, dependencies) => {
    const config = parseKubernetesAuthConfig(stored.Config)
    return {
      schema: KUBERNETES_IDENTITY_SCHEMA,
      login: (bearerToken, signal) => kubernetesLogin(stored.Name, config, bearerToken, dependencies, signal),
    }
  },
  jwt: (stored, dependencies) => {
    const config = parseJwtConfig(stored.Config)
    const keys = new JwtKeyCache(config.keys, dependencies)
    return {
      schema: jwtIdentitySchema(config),
      login: (bearerToken) => jwtLogin(stored.Name, config, bearerToken, keys, dependencies.clock.wallMs()),
    }
  },
  oidc: (stored, { transport, clock }) => {
    const dependencies: AuthMethodDependencies = {
      clock,
      transport: (request) =>
        transport({ ...request, proxy: proxyFor(urlAddress(new URL(request.url)), 'https', environment()) }),
    }
    const config = parseOidcConfig(stored.Config)
    const keys = new JwtKeyCache(config.keys, dependencies)
    const problem = `auth method "${stored.Name}" has the type oidc, which needs a browser: run \`hanse login -type=oidc\``
    return {
      schema: jwtIdentitySchema(config),
      login: () => Promise.reject(aclError('LOGIN_INVALID', { problem })),
      oidc: async () => new (await import('./oidc-login.ts')).OidcLogin(stored, config, keys, dependencies),
    }
  },
}

/**
 * Auth method settings that are shown only to tokens with `acl:write`. Lower case, because config keys are
 * case-insensitive.
 */
const SECRET_KEYS: ReadonlySet<string> = new Set(['serviceaccountjwt', 'oidcclientsecret', 'oidcclientassertion'])

/** Redacts an auth method's secrets, for tokens with `acl:read` but not `acl:write`. */
export function redactAuthMethodSecrets(method: ACLAuthMethod): ACLAuthMethod {
  if (method.Config === null) return method
  const shown = Object.entries(method.Config).map(([key, value]) =>
    SECRET_KEYS.has(key.toLowerCase()) ? [key, HIDDEN_SECRET] : [key, value],
  )
  return { ...method, Config: Object.fromEntries(shown) }
}

/** The context for validating a new or updated auth method. */
export interface AuthMethodValidationContext {
  /** The stored auth method with the same name, or undefined if the auth method is being created. */
  readonly before: ACLAuthMethod | undefined
  /** Whether this is the primary datacenter. */
  readonly primary: boolean
  readonly bounds: TokenTtlBounds
}

/**
 * Validates and normalizes a submitted auth method for storage.
 *
 * @throws HanseError AUTH_METHOD_INVALID
 */
export function prepareAuthMethod(given: ACLAuthMethod, rules: AuthMethodValidationContext): ACLAuthMethod {
  const nameProblem = authMethodNameProblem(given.Name)
  if (nameProblem !== undefined) throw invalid(nameProblem)
  const Type = given.Type === '' ? (rules.before?.Type ?? '') : given.Type
  if (rules.before !== undefined && Type !== rules.before.Type) {
    throw invalid("Changing an auth method's type is not permitted")
  }
  const method = { ...given, Type }
  typeOf(method)
  const locality = localityProblem(method.TokenLocality, rules.primary) ?? ttlProblem(method.MaxTokenTTL, rules.bounds)
  if (locality !== undefined) throw invalid(locality)
  const depth = nestingDepth(method.Config)
  if (depth > Math.max(MAX_WRITTEN_DEPTH, nestingDepth(rules.before?.Config)))
    throw invalid(`Config is nested ${depth} levels deep; the limit is ${MAX_WRITTEN_DEPTH}`)
  const [conflict] = findConflictingSpellings(method.Config, 'Config')
  if (conflict !== undefined) throw invalid(conflict)
  authMethodIdentitySchema(method)
  if (Type === 'kubernetes') parseKubernetesAuthConfig(method.Config)
  // Nothing else ends the access of a person whom the provider has removed.
  if (Type === 'oidc' && method.MaxTokenTTL === 0) throw invalid('MaxTokenTTL is required for the type oidc')
  return method
}

function localityProblem(locality: string, primary: boolean): string | undefined {
  if (locality === '' || locality === 'local') return undefined
  if (locality !== 'global') return `TokenLocality should be one of 'local' or 'global'`
  return primary ? undefined : "TokenLocality 'global' can only be used in the primary datacenter"
}

function ttlProblem(ttlNs: number, { minTtlNs, maxTtlNs }: TokenTtlBounds): string | undefined {
  if (ttlNs === 0) return undefined
  if (ttlNs < minTtlNs) return `MaxTokenTTL ${formatDuration(ttlNs)} cannot be less than ${formatDuration(minTtlNs)}`
  return ttlNs > maxTtlNs
    ? `MaxTokenTTL ${formatDuration(ttlNs)} cannot be more than ${formatDuration(maxTtlNs)}`
    : undefined
}

function typeOf(method: ACLAuthMethod): AuthMethodType {
  const type = TYPES.find((name) => name === method.Type)
  if (type === undefined) throw invalid(`Type should be one of: [${TYPES.join(' ')}]`)
  return type
}

function invalid(problem: string) {
  return aclError('AUTH_METHOD_INVALID', { problem })
}

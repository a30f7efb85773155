/**
 * Logs a pod in again when the ACL token in its Envoy's bootstrap is lost: the token was deleted or has expired, or the
 * servers' data was restored or lost. Envoy's bootstrap cannot change while it runs, so the server uses the new token
 * on the stream's behalf and never sends it to Envoy.
 */
import { createHash } from 'node:crypto'
import { TOKEN_RENEWAL_META_KEY } from '#acl'
import { type Clock, errorMessageOf, type Logger } from '#base'
import { ACLLoginRequest, map, parseGoJson, string } from '#codec'
import { acl, type RpcEndpoints } from '#endpoints'
import { type GrpcCall, RateLimitedLog } from '#net'
import {
  LOGIN_BEARER_METADATA_KEY,
  LOGIN_META_METADATA_KEY,
  LOGIN_METHOD_METADATA_KEY,
  TOKEN_METADATA_KEY,
} from './login-metadata.ts'

/**
 * Minimum time between two logins with the same credential. Without it, each of Envoy's frequent reconnects would
 * trigger a login.
 */
const LOGIN_INTERVAL_MS = 5_000
/**
 * Maximum number of recent logins that are cached for rate limiting. For credentials evicted from the cache, only the
 * auth method's own limit on concurrent logins applies.
 */
const MAX_RECENT_LOGINS = 10_000

interface RecentLogin {
  readonly untilMs: number
  /** The new token; undefined if the login failed. */
  readonly secret: Promise<string | undefined>
}

/** The dependencies of `LoginTokenRenewer`. */
export interface LoginTokenRenewerDependencies {
  readonly endpoints: RpcEndpoints
  readonly clock: Clock
  readonly log: Logger
}

/** Obtains a new ACL token for an xDS stream whose token no longer exists. */
export class LoginTokenRenewer {
  readonly #dependencies: LoginTokenRenewerDependencies
  readonly #warnings: RateLimitedLog
  /** Recent logins, keyed by a hash of the credential, oldest first. */
  readonly #recent = new Map<string, RecentLogin>()

  constructor(dependencies: LoginTokenRenewerDependencies) {
    this.#dependencies = dependencies
    this.#warnings = new RateLimitedLog(dependencies.log, dependencies.clock)
  }

  /**
   * If the call's ACL token is unknown, logs the pod in and returns a copy of the call with the new token. Returns the
   * call unchanged if the token is valid or the login fails.
   */
  async withValidToken(call: GrpcCall): Promise<GrpcCall> {
    if (call.metadata(LOGIN_BEARER_METADATA_KEY) === '' || (await this.#hasKnownToken(call))) return call
    const secret = await this.#recentLogin(call).secret
    if (secret === undefined) return call
    return { ...call, metadata: (name) => (name === TOKEN_METADATA_KEY ? secret : call.metadata(name)) }
  }

  async #hasKnownToken(call: GrpcCall): Promise<boolean> {
    try {
      await this.#dependencies.endpoints.permissionsOf(call.metadata(TOKEN_METADATA_KEY), call.remote.address)
      return true
    } catch {
      // Treat any error as a lost token. A secondary datacenter looks up unknown tokens in the primary, so the error is
      // not always "ACL not found".
      return false
    }
  }

  #recentLogin(call: GrpcCall): RecentLogin {
    const nowMs = this.#dependencies.clock.nowMs()
    for (const [key, { untilMs }] of this.#recent) {
      if (untilMs > nowMs && this.#recent.size < MAX_RECENT_LOGINS) break
      this.#recent.delete(key)
    }
    const parts = [LOGIN_METHOD_METADATA_KEY, LOGIN_META_METADATA_KEY, LOGIN_BEARER_METADATA_KEY]
    const key = createHash('sha256')
      .update(parts.map((name) => call.metadata(name)).join('\n'))
      .digest('base64')
    const recent = this.#recent.get(key) ?? { untilMs: nowMs + LOGIN_INTERVAL_MS, secret: this.#login(call) }
    this.#recent.set(key, recent)
    return recent
  }

  async #login(call: GrpcCall): Promise<string | undefined> {
    const { endpoints, log } = this.#dependencies
    const remoteAddress = call.remote.address
    try {
      const json = parseGoJson(Buffer.from(call.metadata(LOGIN_META_METADATA_KEY), 'base64url').toString('utf8'))
      const Auth = {
        AuthMethod: call.metadata(LOGIN_METHOD_METADATA_KEY),
        BearerToken: call.metadata(LOGIN_BEARER_METADATA_KEY),
        Meta: { ...map(string).fromJson(json, 'Meta', { unknownKeys: 'refuse' }), [TOKEN_RENEWAL_META_KEY]: 'true' },
      }
      const token = await endpoints.call(acl.login, ACLLoginRequest.of({ Auth }), { remoteAddress })
      log.info("repeated a pod's ACL login, because the token that its Envoy sent is not recognized", {
        from: remoteAddress,
        accessor: token.AccessorID,
      })
      return token.SecretID
    } catch (error) {
      const facts = { from: remoteAddress, error: errorMessageOf(error) }
      this.#warnings.warn(
        remoteAddress,
        "failed to repeat a pod's ACL login after its Envoy sent an unrecognized token",
        facts,
      )
      return undefined
    }
  }
}

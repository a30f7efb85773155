/**
 * The connection behind `-context`: how every command reaches the HTTP API of a release's servers, and with which token.
 */
import { SECOND_MS } from '#base'
import { HttpClient, type HttpClientOptions, logOut, TokenSource } from '#client'
import type { ControllerSettings } from '#kubernetes'
import { type ClusterAccess, type ClusterLoginOptions, obtainClusterToken } from './cluster-login.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { readReleaseSettings } from './releases.ts'
import { ServerRoute } from './server-route.ts'

const LOGOUT_TIMEOUT_MS = 3 * SECOND_MS
/** Ctrl-C also ends kubectl, whose connections and port may still look usable. */
const LOGOUT_ATTEMPTS = 5
/** Earlier tokens of a long command are left to expire. */
const MAX_LOGOUTS = 4

/** Selects the release, the route to its servers, and the token. */
export interface ClusterConnectionOptions extends ClusterLoginOptions {
  /** The release's settings, or its name. Neither is needed if the namespace has only one release. */
  readonly release?: ControllerSettings | string | undefined
  /** Replaces the login. An empty token is anonymous. */
  readonly token?: string | undefined
  /** The pod to connect to; by default a ready server. */
  readonly pod?: string | undefined
  /** Reaches the servers at this address instead of through a pod. */
  readonly direct?: Pick<HttpClientOptions, 'address' | 'tls'> | undefined
}

/**
 * Does nothing before the first request, and reconnects and logs in again as needed.
 *
 * Requests also throw RELEASE_UNKNOWN, SERVERS_NOT_READY, TUNNEL_FAILED, CLUSTER_ACCESS_DENIED, MANAGEMENT_TOKEN_MISSING,
 * TOOL_FAILED and TOOL_MISSING.
 */
export class ClusterConnection {
  readonly tools: ClusterTools
  /** For further clients, which share the tunnel and the token. */
  readonly clientOptions: HttpClientOptions & { readonly tokenSource: TokenSource }
  readonly client: HttpClient
  readonly #release: ClusterConnectionOptions['release']
  readonly #route: ServerRoute
  #settings: Promise<ControllerSettings> | undefined
  #access: ClusterAccess = 'anonymous'
  #loginTokens: readonly string[] = []
  #rejected: readonly string[] = []

  constructor(tools: ClusterTools, options: ClusterConnectionOptions = {}) {
    this.tools = tools
    this.#release = options.release
    this.#route = new ServerRoute(tools, () => this.settings(), options.pod)
    const tokenSource = new TokenSource(async () => {
      // kubectl's start overlaps with the login, and does not count against the first request's timeout.
      const opening = options.direct ? undefined : this.#route.pod()
      opening?.catch(() => undefined)
      const { token, access } = await obtainClusterToken(
        await this.settings(),
        tools,
        this.client,
        options,
        this.#rejected,
      )
      // The next call means that the servers have rejected this token.
      if (access === 'management-token') this.#rejected = [token]
      this.#access = access
      if (access !== 'anonymous' && access !== 'management-token')
        this.#loginTokens = [...this.#loginTokens, token].slice(-MAX_LOGOUTS)
      await opening
      return token
    })
    const transport = options.direct ?? { address: 'http://localhost', connect: () => this.#route.connect() }
    const { token } = options
    const givenToken = async (given: string) => {
      // This may prompt for a Kubernetes login, which must not count against the first request's timeout.
      if (!options.direct) await this.settings()
      return given
    }
    this.clientOptions = {
      ...transport,
      tokenSource: token === undefined ? tokenSource : new TokenSource(() => givenToken(token)),
    }
    this.client = new HttpClient({ ...this.clientOptions, signal: tools.signal })
  }

  /** @throws CLUSTER_ACCESS_DENIED, RELEASE_UNKNOWN, TOOL_FAILED, TOOL_MISSING */
  settings(): Promise<ControllerSettings> {
    const release = this.#release
    if (typeof release === 'object') return Promise.resolve(release)
    this.#settings ??= readReleaseSettings(release, this.tools).catch((error: unknown) => {
      this.#settings = undefined
      throw error
    })
    return this.#settings
  }

  /** The pod that carries the requests. */
  pod(): Promise<string> {
    return this.#route.pod()
  }

  /** Like access(), but `anonymous` before the first login. */
  get currentAccess(): ClusterAccess {
    return this.#access
  }

  /** Logs in if necessary, and returns what the token stands for. */
  async access(): Promise<ClusterAccess> {
    await this.clientOptions.tokenSource.get()
    return this.#access
  }

  /** Logs out, and ends the tunnel. */
  async close(): Promise<void> {
    await Promise.all(this.#loginTokens.map((token) => logOut(this.client, token, LOGOUT_TIMEOUT_MS, LOGOUT_ATTEMPTS)))
    this.#loginTokens = []
    this.client.close()
    this.#route.close()
  }
}

/** Calls `use` with a connection, and closes it afterwards. */
export async function withClusterConnection<T>(
  tools: ClusterTools,
  options: ClusterConnectionOptions,
  use: (connection: ClusterConnection) => Promise<T>,
): Promise<T> {
  const connection = new ClusterConnection(tools, options)
  try {
    return await use(connection)
  } finally {
    await connection.close()
  }
}

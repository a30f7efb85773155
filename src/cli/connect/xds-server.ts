/**
 * Determines the xDS server for an Envoy bootstrap: the server's gRPC address, and the CA that verifies the server's
 * certificate.
 */
import { type HostPort, parseHostPort, withoutBrackets } from '#base'
import { AGENT_SELF_RESOURCE, type AgentSelf, clientError, type HttpClientOptions } from '#client'
import type { XdsServer } from '#xds'
import type { AgentApi } from '../agent-api.ts'
import { readCaDirectory, readTextFile, rejectEmptyCaFile } from '../api-flags.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

const LOOPBACK = '127.0.0.1'
const GRPC_PLAINTEXT_PORT = 8502
const TLS_PORT = 8503

interface Port {
  readonly at: XdsServer['at']
  readonly secure: boolean
}

/**
 * Resolves the xDS server from the flags and environment, or by querying the agent.
 *
 * @param http - the HTTP client options, whose token, CA and server name also apply to xDS
 * @throws GRPC_CLOSED, GRPC_WITHOUT_CA, FLAG_VALUE, FILE_UNREADABLE, REQUEST_FAILED
 */
export async function resolveXdsServer(
  context: Pick<CommandContext, 'flags' | 'env' | 'warn'>,
  agent: AgentApi,
  http: HttpClientOptions,
  datacenter: string,
): Promise<XdsServer> {
  const { flags, env } = context
  const text = flags.string('grpc-addr') ?? (env.CONSUL_GRPC_ADDR || undefined)
  const ownRoots = grpcRoots(context)
  const { at, secure } =
    text === undefined
      ? await fetchAgentGrpcPort(agent, http, context.warn)
      : parseGrpcAddress(text, ownRoots !== undefined)
  const token = http.token ?? ''
  if (!secure) return { at, token }
  const roots = ownRoots ?? http.tls?.caPem
  if (!roots?.trim()) throw cliError('GRPC_WITHOUT_CA', {})
  const names = [http.tls?.serverName, typeof at === 'string' ? undefined : at.host, `server.${datacenter}.consul`]
  return { at, token, tls: { roots, names: [...new Set(names.filter((name) => name !== undefined))] } }
}

/** Returns the CA certificates configured specifically for the gRPC port. */
function grpcRoots({ flags, env }: Pick<CommandContext, 'flags' | 'env'>): string | undefined {
  const file = flags.string('grpc-ca-file') ?? (env.CONSUL_GRPC_CACERT || undefined)
  const path = flags.string('grpc-ca-path') ?? (env.CONSUL_GRPC_CAPATH || undefined)
  const roots = file !== undefined ? readTextFile(file) : path !== undefined ? readCaDirectory(path) : undefined
  rejectEmptyCaFile(roots, file ?? path)
  return roots
}

/** Parses "host:port", "https://host:port" (TLS) or "unix:///path". */
function parseGrpcAddress(text: string, hasRoots: boolean): Port {
  const [, scheme = '', rest = ''] = /^(?:(https?|unix):\/\/)?(.*?)\/*$/.exec(text) ?? []
  if (scheme === 'unix') return { at: rest, secure: false }
  const secure = scheme === 'https' || (scheme === '' && hasRoots)
  const at = parseHostPort(rest, secure ? TLS_PORT : GRPC_PLAINTEXT_PORT)
  if (!at) throw cliError('FLAG_VALUE', { flag: 'grpc-addr', value: text, wanted: 'host:port or unix:///path' })
  return { at, secure }
}

/** Queries the agent for its gRPC port. Prefers the TLS port if the HTTP address uses HTTPS. */
async function fetchAgentGrpcPort(
  agent: AgentApi,
  { address }: HttpClientOptions,
  warn: CommandContext['warn'],
): Promise<Port> {
  const at = (port: number): HostPort => ({ host: hostOf(address), port })
  let ports: AgentSelf['xDS']['Ports']
  try {
    ports = (await agent.get('Error looking up the gRPC port', AGENT_SELF_RESOURCE)).xDS.Ports
  } catch (error) {
    if (!isForbidden(error)) throw error
    warn(
      `The token lacks agent:read, which is needed to look up the gRPC port. Using port ${GRPC_PLAINTEXT_PORT}; set -grpc-addr to use another port`,
    )
    return { at: at(GRPC_PLAINTEXT_PORT), secure: false }
  }
  const { Plaintext: plain, TLS: secure } = ports
  if (secure > 0 && (plain <= 0 || address.startsWith('https://'))) return { at: at(secure), secure: true }
  if (plain > 0) return { at: at(plain), secure: false }
  throw cliError('GRPC_CLOSED', {})
}

/** Whether the agent denied the request with status 403. */
function isForbidden(error: unknown): boolean {
  const cause = error instanceof Error ? error.cause : undefined
  return clientError.is(cause, 'API_STATUS') && cause.facts.statusCode === 403
}

/** Returns the host of the agent's address, or loopback for a Unix socket. */
function hostOf(address: string): string {
  if (address.startsWith('unix://')) return LOOPBACK
  const url = address.includes('://') ? address : `http://${address}`
  return URL.canParse(url) ? withoutBrackets(new URL(url).hostname) : LOOPBACK
}

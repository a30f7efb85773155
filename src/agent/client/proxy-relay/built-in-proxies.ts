/**
 * Relays the HTTP requests of built-in proxies to a server, which authorizes them with the caller's token alone.
 */
import { aclError } from '#acl'
import type { AgentBackend } from '#api'
import { errorMessageOf, HanseError, type Logger } from '#base'
import { decode, encode, RelayedConfigRequest, RelayedReply, TrafficReport } from '#codec'
import { BUILT_IN_PROXY_METHODS, frameGrpcMessage, GrpcError, readGrpcResponses } from '#net'
import { agentError } from '../../agent-errors.ts'
import type { LocalProxies } from './local-proxies.ts'
import type { ServerConnections } from './server-connections.ts'

const MAX_REPLY_BYTES = 64 * 1024 * 1024
/** Printable ASCII without a space at either end. */
const HEADER_VALUE = /^(?! )[ -~]*(?<! )$/
const NO_BODY = Buffer.alloc(0)

/** The part of the agent's backend that built-in proxies use. */
export type BuiltInProxyBackend = Pick<AgentBackend, 'proxyConfig' | 'reportProxyStopping' | 'trafficRecorder'>

interface Dependencies {
  readonly proxies: LocalProxies
  readonly configs: ServerConnections
  readonly reports: ServerConnections
  readonly log: Logger
}

interface Request {
  readonly path: string
  readonly metadata: Readonly<Record<string, string>>
  readonly body: Buffer
  /** Absent for a request that ends with its response or its connection. */
  readonly signal?: AbortSignal
  readonly onAccepted?: (() => void) | undefined
}

export function relayBuiltInProxies({ proxies, configs, reports, log }: Dependencies): BuiltInProxyBackend {
  const metadataOf = (token: string, id: string) => {
    // A server resets a stream with an invalid header, which would count as a fault of that server.
    if (!HEADER_VALUE.test(token)) throw aclError('ACL_NOT_FOUND', { subject: '' })
    return proxies.metadata(token, id)
  }
  return {
    async proxyConfig(name, { token, signal, knownHash, waitMs, checksIssuers }) {
      const named =
        'id' in name
          ? { ID: name.id, Node: name.node ?? '' }
          : { MeshGateway: name.meshGateway, Address: name.address ?? '', IsTunnelAgent: name.isTunnelAgent ?? false }
      const request = RelayedConfigRequest.of({
        ...named,
        Hash: knownHash,
        WaitMs: Math.ceil(waitMs),
        ChecksIssuers: checksIssuers,
      })
      const own = proxies.isOwnNode(request.Node) && proxies.has(request.ID) ? request.ID : ''
      const attendance = own === '' ? undefined : proxies.attend(own, token)
      let isDenied = false
      try {
        const { Config, Hash } = await send(configs, {
          path: BUILT_IN_PROXY_METHODS.config,
          metadata: metadataOf(token, own),
          body: encode(RelayedConfigRequest, request),
          signal,
          onAccepted: attendance?.accepted,
        })
        return { json: JSON.parse(Config), hash: Hash }
      } catch (error) {
        isDenied = error instanceof HanseError && error.status === 403
        throw error
      } finally {
        attendance?.end(isDenied)
      }
    },

    async reportProxyStopping(id, token) {
      await reportStopping(configs, metadataOf(token, id))
      await proxies.markStopping(id)
    },

    async trafficRecorder(id, token) {
      const metadata = metadataOf(token, id)
      const { CollectsTraffic } = await send(reports, {
        path: BUILT_IN_PROXY_METHODS.authorize,
        metadata,
        body: NO_BODY,
      })
      if (!CollectsTraffic) return undefined
      return (report) => {
        send(reports, { path: BUILT_IN_PROXY_METHODS.traffic, metadata, body: encode(TrafficReport, report) }).catch(
          (error: unknown) =>
            log.debug('failed to relay a traffic report', { proxy: id, error: errorMessageOf(error) }),
        )
      }
    },
  }
}

/** Notifies a server that a proxy is exiting. @throws PROXY_RELAY_FAILED, or the server's error */
export async function reportStopping(servers: ServerConnections, metadata: Request['metadata']): Promise<void> {
  await send(servers, { path: BUILT_IN_PROXY_METHODS.stopping, metadata, body: NO_BODY })
}

/** @throws PROXY_RELAY_FAILED, or the server's error */
async function send(servers: ServerConnections, request: Request): Promise<RelayedReply> {
  const { path, metadata, body, signal = new AbortController().signal, onAccepted } = request
  let reply: RelayedReply | undefined
  try {
    const call = await servers.call(path, metadata, signal)
    call.stream.end(frameGrpcMessage(body))
    for await (const message of readGrpcResponses(call, MAX_REPLY_BYTES)) {
      if (message.length === 0) onAccepted?.()
      else reply = decode(RelayedReply, message)
    }
  } catch (error) {
    const reason = error instanceof GrpcError || !signal.aborted ? errorMessageOf(error) : 'the request was cancelled'
    throw agentError('PROXY_RELAY_FAILED', { reason }, error)
  }
  if (!reply) throw agentError('PROXY_RELAY_FAILED', { reason: 'the server sent no response' })
  if (!reply.Error) return reply
  const { Code, Status, Message } = reply.Error
  throw new HanseError(Code, { status: Status, message: () => Message }, {})
}

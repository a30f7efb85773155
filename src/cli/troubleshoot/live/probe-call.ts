/**
 * Makes one call through the local sidecar, as the application would, and reports each step as a hop of a diagnosis.
 */
import { isIP, type Socket } from 'node:net'
import { errorMessageOf, parseHostPort } from '#base'
import { CallDiagnosisHop } from '#client'
import { cliError } from '../../errors.ts'
import { ANSWER_TIMEOUT_MS, type Answer, listen, openConnection, resolveHost, sendRequest } from './exchange.ts'
import type { SidecarActivity, SidecarWitness } from './witness.ts'

export interface ProbedCall {
  /** `host:port`, or the path of a Unix socket. */
  readonly address: string
  /** Whether the address is an upstream listener of the sidecar, whose traffic always takes mTLS. */
  readonly isListener: boolean
  /** Whether the sidecar parses HTTP, in which case only a request makes it dial the destination. */
  readonly isHttp: boolean
  /** The path to GET. */
  readonly path: string | undefined
  readonly headers: Readonly<Record<string, string>>
  readonly witness: SidecarWitness | undefined
}

/** A proxy sends these when it gets no response from the next hop. */
const PROXY_FAILURES = [502, 503, 504]
/** If Envoy adds this header, then only to a response that it has received. */
const UPSTREAM_HEADER = 'x-envoy-upstream-service-time'
const REFUSED_HINT = "the destination has no usable endpoint, or the caller's sidecar does not run"

const hop = (Name: string, State: string, Text: string, Hint = '') =>
  CallDiagnosisHop.of({ Name, State, Text: `live: ${Text}`, Hint, Evidence: 'observed' })

/** @throws FLAG_VALUE unless the path can be sent in a request line */
export function checkProbePath(path: string | undefined): void {
  if (path !== undefined && !/^\/[!-~]{0,2047}$/.test(path))
    throw cliError('FLAG_VALUE', { flag: 'path', value: path, wanted: 'a URL-encoded path that starts with /' })
}

/** Returns the hops up to the first that fails. */
export const probeCall = async (call: ProbedCall, signal: AbortSignal): Promise<readonly CallDiagnosisHop[]> =>
  (await observeCall(call, signal)).hops

/** Like probeCall(), and also returns what the other end did if there was a connection. */
export async function observeCall(
  call: ProbedCall,
  signal: AbortSignal,
): Promise<{ readonly hops: readonly CallDiagnosisHop[]; readonly answer?: Answer }> {
  const { address, path } = call
  const at = address.startsWith('/') ? undefined : parseHostPort(address)
  if (!at && !address.startsWith('/'))
    throw cliError('ARGUMENTS', {
      message: `The address ${JSON.stringify(address)} is neither host:port nor a socket's path`,
    })
  const hops: CallDiagnosisHop[] = []
  let step = { name: 'dns', failure: `cannot resolve ${at?.host}` }
  let socket: Socket
  try {
    const host = !at || isIP(at.host) ? at?.host : await resolveHost(at.host, signal)
    if (host !== at?.host) hops.push(hop('dns', 'works', `${at?.host} resolves to ${host}`))
    step = { name: 'connect', failure: `cannot connect to ${address}` }
    socket = await openConnection(at ? { host, port: at.port } : { path: address }, signal)
  } catch (error) {
    signal.throwIfAborted()
    const reason = errorMessageOf(error)
    const Hint = step.name === 'connect' && !call.isListener && /refused/i.test(reason) ? REFUSED_HINT : ''
    return { hops: [...hops, hop(step.name, 'broken', `${step.failure}: ${reason}`, Hint)] }
  }
  hops.push(hop('connect', 'works', `connected to ${address}`))
  try {
    const headers = { host: at ? address : 'localhost', 'user-agent': 'hanse-troubleshoot', ...call.headers }
    const request = { method: path === undefined ? 'OPTIONS' : 'GET', path: path ?? '/', headers }
    const isRequest = call.isHttp || path !== undefined
    const answer = await (isRequest ? sendRequest(socket, request, signal) : listen(socket, call.witness, signal))
    const mtls = mtlsHop(call, answer, await call.witness?.read())
    if (mtls.State === 'broken') return { hops: [...hops, mtls], answer }
    const last = isRequest
      ? responseHops(`${request.method} ${request.path}`, path !== undefined, answer)
      : connectionHops(answer, mtls)
    return { hops: [...hops, mtls, ...last], answer }
  } finally {
    socket.destroy()
  }
}

/** Whether bytes came from beyond the caller's sidecar, which answers some requests itself. */
function isFromDestination({ isHttp }: ProbedCall, answer: Answer): boolean {
  if (answer.kind !== 'response') return answer.kind === 'data'
  if (!isHttp || UPSTREAM_HEADER in answer.headers) return true
  const { server } = answer.headers
  return server === undefined ? !PROXY_FAILURES.includes(answer.status) : server !== 'envoy'
}

function mtlsHop(call: ProbedCall, answer: Answer, activity: SidecarActivity | undefined): CallDiagnosisHop {
  const { attempts = 0, handshakes = 0, failures = 0, rejections = 0 } = activity ?? {}
  const source = `according to ${call.witness?.name}`
  const isAnswered = isFromDestination(call, answer)
  if (isAnswered && (call.isListener || attempts > 0))
    return hop('mtls', 'works', "the destination answered through the sidecar's mTLS connection")
  if (handshakes > 0)
    return hop('mtls', 'works', `the sidecar completed an mTLS handshake with the destination, ${source}`)
  if (rejections > 0) return hop('mtls', 'broken', `the sidecar rejected the destination's certificate, ${source}`)
  if (failures > 0) {
    const Hint = "check that the destination's sidecar runs, and that the network and the mesh gateways lead to it"
    return hop('mtls', 'broken', `the sidecar could not open an mTLS connection to the destination, ${source}`, Hint)
  }
  if (activity && attempts === 0) {
    const text = `the sidecar did not send the call to the destination over mTLS, ${source}`
    return hop(
      'mtls',
      isAnswered ? 'unknown' : 'broken',
      text,
      'it has no upstream for this address, or the call bypasses it',
    )
  }
  const Hint = call.witness ? '' : "name Envoy's admin API with -envoy-admin-endpoint"
  return {
    ...hop('mtls', 'unknown', 'nothing shows whether the sidecar completed an mTLS handshake', Hint),
    Evidence: 'inferred',
  }
}

const CLOSED_HINT =
  'an intention denies the call, the sidecars cannot reach or trust each other, or the application does not listen'

function connectionHops({ kind }: Answer, mtls: CallDiagnosisHop): CallDiagnosisHop[] {
  if (kind === 'closed') return [hop('request', 'broken', 'the connection was closed without any data', CLOSED_HINT)]
  if (kind === 'data') return [hop('request', 'works', 'the application sent data')]
  return mtls.State === 'works' ? [hop('request', 'works', 'the destination kept the connection open')] : []
}

/** @param isWanted - whether the user asked for the request. Any other serves only to make the sidecar connect. */
function responseHops(what: string, isWanted: boolean, answer: Answer): CallDiagnosisHop[] {
  if (answer.kind !== 'response') {
    const [text, Hint] = {
      closed: ['the connection was closed without a response', `${CLOSED_HINT} for plain HTTP`],
      data: ['the response is not HTTP', 'omit -path for another protocol, or for a port that serves TLS'],
      silent: [
        `no response within ${ANSWER_TIMEOUT_MS / 1_000} s`,
        'a sidecar or the application hangs, or packets are dropped',
      ],
    }[answer.kind]
    return [hop('request', answer.kind === 'data' ? 'unknown' : 'broken', `${what}: ${text}`, Hint)]
  }
  const { status, body } = answer
  const isDenied = status === 403 && body.startsWith('RBAC: access denied')
  const hasFailed = PROXY_FAILURES.includes(status)
  // The application's own error page may hold anything, so only a proxy's explanation is shown.
  const isOfProxy = isDenied || (hasFailed && /^(?:upstream |no healthy upstream)/.test(body))
  const text = `${what} returned ${status}${isOfProxy ? `: ${body}` : ''}`
  if (hasFailed)
    return [
      hop(
        'request',
        'broken',
        text,
        'check that the application listens, and speaks the protocol of its port without TLS',
      ),
    ]
  if (!isWanted)
    return isDenied ? [hop('request', 'unknown', text, 'add -path to try a request that intentions may allow')] : []
  return [hop('request', isDenied || status >= 500 ? 'broken' : status >= 400 ? 'warning' : 'works', text)]
}

/**
 * Connects HTTP and gRPC checks through the proxy in HTTP_PROXY or HTTPS_PROXY, if their target is not reachable
 * directly. Consul always uses the proxy. Earlier Hanse releases never did, and this order keeps the checks of both
 * passing.
 */
import type { Socket } from 'node:net'
import { formatHostPort, type HostPort } from '#base'
import { proxyFor, requestProxyConnect, urlAddress } from '#net'
import { dialTarget, isLocalRefusal } from './dial.ts'
import { destroyOnAbort, formatDialError, type ProbeDependencies, withProbeTimeout } from './probe.ts'
import type { ProbeResult } from './results.ts'
import { startTls } from './tls.ts'

/**
 * Returns a socket that ends with the probe, and the proxy if the request must be addressed to it. With "https", a
 * proxy's socket is a tunnel to the target.
 */
export type Dial = (
  target: HostPort,
  scheme: 'http' | 'https',
) => Promise<{ readonly socket: Socket; readonly proxy?: URL }>

/**
 * Runs a probe directly, and also through the proxy if a connection fails or takes half of the timeout. The direct run
 * keeps its whole timeout, unless the other one passes first.
 *
 * @param run - must not reject
 */
export function withProxyFallback(
  dependencies: ProbeDependencies,
  timeoutMs: number,
  run: (dial: Dial, limit: AbortSignal) => Promise<ProbeResult>,
): Promise<ProbeResult> {
  const { clock, env } = dependencies
  return withProbeTimeout(dependencies, timeoutMs, (limit) => {
    const { promise, resolve, reject } = Promise.withResolvers<ProbeResult>()
    const connect = async (to: HostPort) => destroyOnAbort(await dialTarget(to, clock, limit), limit)
    /** The headers of a target that is reachable, but redirects to one that is not, stay away from the proxy. */
    const reached = new Set<string>()
    let fallback: Promise<ProbeResult> | undefined
    let isUnreachable = false
    const proxied: Dial = async (target, scheme) => {
      const address = formatHostPort(target.host, target.port)
      const proxy = proxyFor(target, scheme, env)
      if (!proxy || reached.has(address)) return { socket: await connect(target) }
      try {
        const plain = await connect(urlAddress(proxy))
        const tls = { type: { TLSServerName: '', TLSSkipVerify: false }, hosts: [urlAddress(proxy).host] }
        const socket = proxy.protocol === 'https:' ? await startTls(plain, tls, limit) : plain
        if (scheme === 'http') return { socket, proxy }
        await requestProxyConnect(socket, address, proxy)
        return { socket }
      } catch (error) {
        throw new Error(`proxyconnect: ${formatDialError(proxy.host, error)}`)
      }
    }
    const direct: Dial = async (target, scheme) => {
      const proxy = proxyFor(target, scheme, env)
      if (!proxy) return { socket: await connect(target) }
      const address = formatHostPort(target.host, target.port)
      const fallBack = (error: unknown) => {
        const prefix = `${formatDialError(address, error)}; through the proxy ${proxy.host}: `
        fallback ??= run(proxied, limit).then(({ status, output }) => ({ status, output: prefix + output }))
        fallback.then((result) => result.status === 'passing' && resolve(result), reject)
      }
      const timer = clock.after(timeoutMs / 2, () => fallBack('i/o timeout'))
      try {
        const socket = await connect(target)
        reached.add(address)
        return { socket }
      } catch (error) {
        isUnreachable = !isLocalRefusal(error)
        if (isUnreachable && !limit.aborted) fallBack(error)
        throw error
      } finally {
        timer.cancel()
      }
    }
    run(direct, limit).then((result) => resolve((isUnreachable && fallback) || result), reject)
    return promise
  })
}

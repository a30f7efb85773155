/**
 * The TCP health check: passes if the port accepts a connection, including a TLS handshake if the check requires one.
 */
import { connect } from 'node:net'
import tls from 'node:tls'
import { parseHostPort } from '#base'
import { formatDialError, type Probe, probeTimeoutMs, probeTlsOptions, withProbeTimeout } from './probe.ts'
import { criticalResult, type ProbeResult } from './results.ts'

/** Connects to the check's port and immediately closes the connection. */
export const probeTcp: Probe = (type, dependencies) => {
  const target = parseHostPort(type.TCP)
  if (!target) return Promise.resolve(criticalResult(`dial tcp: address ${type.TCP}: missing port in address`))
  const dial = (limit: AbortSignal) =>
    new Promise<ProbeResult>((resolve) => {
      const finish = (result: ProbeResult) => {
        limit.removeEventListener('abort', onLimit)
        socket.destroy()
        resolve(result)
      }
      const onLimit = () => finish(criticalResult(`dial tcp ${type.TCP}: i/o timeout`))
      limit.addEventListener('abort', onLimit, { once: true })
      const socket = type.TCPUseTLS
        ? tls.connect({ ...target, ...probeTlsOptions(type, target.host, dependencies.identity) })
        : connect(target)
      socket.unref()
      const event = type.TCPUseTLS ? 'secureConnect' : 'connect'
      socket.on(event, () => finish({ status: 'passing', output: `TCP connect ${type.TCP}: Success` }))
      socket.on('error', (error) => finish(criticalResult(formatDialError(type.TCP, error))))
      socket.on('close', () => finish(criticalResult(`dial tcp ${type.TCP}: EOF`)))
    })
  return withProbeTimeout(dependencies, probeTimeoutMs(type), dial)
}

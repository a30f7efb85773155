/**
 * The UDP health check: sends an empty datagram. The check passes on a response, and also if there is no response,
 * because few services respond to invalid input. An ICMP "port unreachable" error makes the check critical.
 */
import { lookup } from 'node:dns/promises'
import { errorCodeOf, errorMessageOf, parseHostPort } from '#base'
import { udpRequest } from '#net'
import { type Probe, probeTimeoutMs, withProbeTimeout } from './probe.ts'
import { criticalResult, type ProbeResult } from './results.ts'

/** Sends the datagram and waits for a response or an ICMP error until the check's timeout. */
export const probeUdp: Probe = async (type, dependencies) => {
  const target = parseHostPort(type.UDP)
  if (!target) return criticalResult(`dial udp: address ${type.UDP}: missing port in address`)
  const timeoutMs = probeTimeoutMs(type)
  return withProbeTimeout(dependencies, timeoutMs, async (limit) => {
    try {
      const { address: host } = await lookup(target.host)
      const heard = await udpRequest({ host, port: target.port }, { bytes: Buffer.alloc(0), signal: limit })
      const how = heard ? 'Success' : `no response within ${timeoutMs} ms, but no ICMP port unreachable error either`
      return { status: 'passing', output: `UDP connect ${type.UDP}: ${how}` } satisfies ProbeResult
    } catch (error) {
      const reason = errorCodeOf(error) === 'ECONNREFUSED' ? 'connection refused' : errorMessageOf(error)
      return criticalResult(`read udp ${type.UDP}: ${reason}`)
    }
  })
}

/**
 * Diagnoses the steps of a call that enter or leave an outbound-only datacenter, from what the tunnel agents report.
 */
import { listTunnels } from '#client'
import { diagnoseFailedQuery } from './diagnose-service.ts'
import type { PathFacts } from './facts.ts'
import {
  brokenHop,
  doubted,
  type HopDiagnosis,
  observed,
  SEE_FEDERATION_STATUS,
  unknownHop,
  warningHop,
  workingHop,
} from './hop.ts'

/** Checks the tunnel into the destination's datacenter, as its hub observes it. */
export function diagnoseTunnel({ question, topology, hubStatus, gateways }: PathFacts, member: string): HopDiagnosis {
  const from = question.datacenter
  const hub = topology.hubFor(from)
  if (hub === undefined || hubStatus === undefined) {
    if ('value' in gateways && gateways.isPartial)
      return unknownHop('gateway', `${member} is outbound-only, and no hub is visible with this token`)
    const Hint = "start the primary's gateways with -accept-tunnels, or with the Helm value meshGateway.acceptTunnels"
    return brokenHop('gateway', `${member} is outbound-only, but no datacenter accepts tunnels`, { Hint })
  }
  const what = `the tunnel between hub ${hub} and outbound-only ${member}`
  if (!('value' in hubStatus)) return diagnoseFailedQuery('gateway', what, hubStatus)
  const { Problems, Datacenters } = hubStatus.value
  const old = Problems.find((each) => each.Code === 'TUNNELS_UNSUPPORTED' && each.Datacenter === from)
  if (old) {
    const text = `${from} runs Consul, so it cannot use ${what}`
    return brokenHop('gateway', text, { Hint: old.Hint })
  }
  const tunnel = listTunnels(hubStatus.value).find((each) => each.member === member && each.hub === hub)
  const { State, LastError = '', RoundTripMs } = tunnel?.observed ?? {}
  const [reason, remedy] = [LastError && `: ${LastError}`, { Hint: tunnel?.problem?.Hint ?? '' }]
  switch (State) {
    case 'up':
      // A tunnel that has just died is still in the last report.
      return Datacenters.find(({ Name }) => Name === member)?.RPC.OK
        ? observed(workingHop('gateway', `${what} is up, with a round trip of ${RoundTripMs} ms`))
        : unknownHop(
            'gateway',
            `${what} was last reported up, but no server responds through it`,
            SEE_FEDERATION_STATUS,
          )
    case 'partial':
      return observed(warningHop('gateway', `some gateways of ${hub} have no tunnel from ${member}${reason}`, remedy))
    case 'failing':
      // Short calls still pass, and another tunnel may work.
      return observed(
        unknownHop('gateway', `${what} is open, but new connections fail${reason}`, {
          ...remedy,
          ...SEE_FEDERATION_STATUS,
        }),
      )
    case 'down': {
      const hasFallback = topology.hubs[0] !== hub || (topology.isOutboundOnly(from) && topology.hubs.length > 1)
      const hop = observed(brokenHop('gateway', `${what} is down${reason}`, remedy))
      return doubted(hop, hasFallback ? 'another hub may relay the call' : '')
    }
    case 'connecting':
      return unknownHop('gateway', `${what} is being opened${reason}`, SEE_FEDERATION_STATUS)
    default:
      return unknownHop(
        'gateway',
        `no tunnel agent of ${hub} has recently reported on ${member}`,
        SEE_FEDERATION_STATUS,
      )
  }
}

/**
 * Checks the agents through which an outbound-only caller dials. Its calls need no tunnel, but a tunnel takes the same
 * path to the hub.
 */
export function diagnoseOutboundCaller({ question, topology, status }: PathFacts, to: string): readonly HopDiagnosis[] {
  const from = question.datacenter
  if (!topology.isOutboundOnly(from)) return []
  if (!('value' in status)) return [diagnoseFailedQuery('gateway', `the tunnel agents of ${from}`, status)]
  const own = listTunnels(status.value).filter(({ member }) => member === from)
  const tunnel = own.find(({ hub }) => hub === to) ?? own[0]
  const { State, LastError } = tunnel?.observed ?? {}
  const subject = `${from} is outbound-only`
  if (!State)
    return [
      unknownHop('gateway', `${subject}, and has no tunnel that shows whether its agents work`, SEE_FEDERATION_STATUS),
    ]
  if (State === 'unknown')
    return [
      unknownHop('gateway', `${subject}, and its tunnel agents have not reported recently`, SEE_FEDERATION_STATUS),
    ]
  if (State === 'down' || State === 'connecting' || State === 'failing') {
    const fault = State === 'failing' ? 'cannot open new connections' : 'are not connected'
    const text = `${subject}, and its tunnel agents ${fault} to hub ${tunnel?.hub}${LastError && `: ${LastError}`}`
    return [observed(unknownHop('gateway', text, { Hint: tunnel?.problem?.Hint ?? '', ...SEE_FEDERATION_STATUS }))]
  }
  if (!status.value.Datacenters.find(({ Name }) => Name === to)?.Tunnel?.IsRelayed)
    return [workingHop('gateway', `${subject}: its tunnel agents dial the next gateways`)]
  const Hint = `for a shorter path, let ${from} connect to the WAN address of the gateways of ${to}`
  return [observed(warningHop('gateway', `${subject}, and reaches ${to} only through a hub`, { Hint }))]
}

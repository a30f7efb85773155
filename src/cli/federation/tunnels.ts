/**
 * The tunnel table of `hanse federation status`.
 */
import { type FederationStatus, listTunnels } from '#client'
import { formatColumns } from '../columns.ts'

/** Returns an empty string if no datacenter is outbound-only. */
export function formatTunnels(status: FederationStatus): string {
  const rows = listTunnels(status).map(({ member, hub, observed }) => {
    if (!observed) return [member, hub, 'not visible here', '-', '-', '-', '-']
    const { State, Open, Streams, RoundTripMs, LastError } = observed
    const counts = State === 'unknown' ? ['-', '-'] : [String(Open), String(Streams)]
    return [member, hub, State, ...counts, RoundTripMs > 0 ? `${RoundTripMs}ms` : '-', LastError || '-']
  })
  if (rows.length === 0) return ''
  const header = ['Outbound-Only', 'Hub', 'Tunnel', 'Open', 'Streams', 'Round Trip', 'Last Error']
  const relayed = status.Datacenters.filter(({ Tunnel }) => Tunnel?.IsRelayed).map(({ Name }) => Name)
  const note = `\nReached through a hub, because their own gateways did not respond: ${relayed.join(', ')}`
  return `${formatColumns([header, ...rows])}${relayed.length > 0 ? note : ''}`
}

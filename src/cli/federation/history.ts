/**
 * The traffic table and the recent changes table of `hanse federation status`.
 */
import type { FederationStatus } from '#client'
import { formatColumns } from '../columns.ts'

/** Row limit of the changes table. -format=json includes all changes. */
const MAX_CHANGES_SHOWN = 5
const KILO = 1_000

/** Renders the traffic reported by mesh gateways, one row per datacenter. Empty if no gateway has reported. */
export function formatGatewayTrafficTable({ Traffic }: FederationStatus): string {
  const rows = Object.entries(Traffic).map(([name, { Connections, SentPerSecond, ReceivedPerSecond, Unknown }]) => [
    name,
    String(Connections),
    Unknown.includes('SentPerSecond') ? 'unknown' : `${(SentPerSecond / KILO).toFixed(1)} kB/s`,
    Unknown.includes('ReceivedPerSecond') ? 'unknown' : `${(ReceivedPerSecond / KILO).toFixed(1)} kB/s`,
  ])
  return rows.length === 0 ? '' : formatColumns([['Through Gateways To', 'Connections', 'Sent', 'Received'], ...rows])
}

/** Renders the most recent changes, newest first. Empty if there are none. */
export function formatStatusChangesTable({ Changes }: FederationStatus): string {
  const rows = Changes.slice(0, MAX_CHANGES_SHOWN).map(({ At, Message }) => [At, Message])
  return rows.length === 0 ? '' : formatColumns([['Changed At', 'What'], ...rows])
}

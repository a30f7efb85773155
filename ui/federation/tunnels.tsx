/**
 * Shows how a direction of a link reaches or leaves an outbound-only datacenter.
 */
import { type Health, HealthIcon } from '../parts/health.tsx'
import { pluralize } from '../parts/parts.tsx'
import type { LinkDirection } from './directions.ts'

const HEALTH: Readonly<Record<string, Health>> = {
  up: 'passing',
  partial: 'warning',
  failing: 'critical',
  down: 'critical',
}

/** Returns a short label, such as "tunnel down" or "via dc1"; undefined if neither a tunnel nor a hub is involved. */
export function tunnelLabel({ status }: LinkDirection): string | undefined {
  const tunnel = status?.Tunnel
  if (tunnel?.State) return `tunnel ${tunnel.State}`
  if (tunnel?.Role === 'outbound') return tunnel.Hubs.length > 0 ? `via ${tunnel.Hubs[0]}` : 'no hub'
  return tunnel?.IsRelayed ? 'via a hub' : undefined
}

/** The tunnel as the direction's source observes it, or else the hub that relays the direction. */
export function TunnelState({ direction }: { readonly direction: LinkDirection }) {
  if (direction.status === undefined) return <span class="soft">unknown</span>
  const tunnel = direction.status.Tunnel
  if (!tunnel?.State) return <>{tunnelLabel(direction) ?? 'not used'}</>
  const { State, Open, Streams, LastError } = tunnel
  return (
    <>
      <HealthIcon health={HEALTH[State] ?? 'unknown'} words={State} />
      {Open > 0 && <p class="soft said">{`${Open} open, ${pluralize(Streams, 'stream')}`}</p>}
      {LastError !== '' && <p class="soft said">{LastError}</p>}
    </>
  )
}

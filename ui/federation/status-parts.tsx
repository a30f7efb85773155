/**
 * Components for a datacenter's status: servers, mesh gateways and replication.
 */

import type { DatacenterStatus } from '#client'
import { HealthIcon } from '../parts/health.tsx'
import { RelativeTime } from '../parts/parts.tsx'
import { isUnknown } from './federation.ts'

/** The number of alive and failed servers in gossip. */
export function serverCountsText({ Gossip: { Alive, Failed } }: DatacenterStatus): string {
  return Failed === 0 ? `${Alive} alive` : `${Alive} alive, ${Failed} failed`
}

/** Returns "outbound-only" or "hub"; undefined for any other datacenter. */
export function tunnelRoleText(status: DatacenterStatus | undefined): string | undefined {
  const role = status?.Tunnel?.Role
  return role === 'outbound' ? 'outbound-only' : role === 'accept' ? 'hub' : undefined
}

/** A datacenter's mesh gateways, with their errors. */
export function MeshGatewayList({
  status: { Gateways: gateways, Local, Tunnel },
}: {
  readonly status: DatacenterStatus
}) {
  if (Tunnel?.Role === 'outbound' && !Local) return <>behind a tunnel</>
  if (gateways.length === 0) return <>none known</>
  return (
    <ul>
      {gateways.map(({ Address, Healthy, LastError, ...gateway }) => (
        <li key={Address}>
          <HealthIcon
            health={isUnknown(gateway, 'Healthy') ? 'unknown' : Healthy ? 'passing' : 'critical'}
            words={Address}
          />
          {LastError !== '' && <p class="soft said">{LastError}</p>}
        </li>
      ))}
    </ul>
  )
}

/** The label of a replicated type: "acl-policies" becomes "policies". */
const wordsOf = (type: string) => type.replace(/^acl-/, '').replaceAll('-', ' ')

interface ReplicationStateProps {
  readonly status: DatacenterStatus
  /** Show each replicated type separately instead of a summary. */
  readonly isDetailed?: boolean
}

/** Shows the status of replication from a datacenter. */
export function ReplicationState({ status, isDetailed = false }: ReplicationStateProps) {
  const types = Object.entries(status.Replication ?? {}).sort(
    ([, left], [, right]) => right.LagSeconds - left.LagSeconds,
  )
  const [worst] = types
  if (isUnknown(status, 'Replication') && !worst?.[1].LagSeconds) return <HealthIcon health="unknown" words="unknown" />
  if (worst === undefined) return <span class="soft">none</span>
  const late = types.filter(([, { LagSeconds }]) => LagSeconds > 0)
  if (late.length === 0) {
    return (
      <>
        <HealthIcon health="passing" words="up to date" />
        {isDetailed && <p class="soft">{types.map(([type]) => wordsOf(type)).join(', ')}</p>}
      </>
    )
  }
  return (
    <ul>
      {(isDetailed ? types : [worst]).map(([type, { LagSeconds, LastSuccess }]) => (
        <li key={type}>
          <HealthIcon
            health={LagSeconds > 0 ? 'warning' : LastSuccess === '' ? 'unknown' : 'passing'}
            words={isDetailed ? wordsOf(type) : 'behind'}
          />
          {LagSeconds > 0 && (
            <p class="soft">
              {LastSuccess === '' ? 'last success unknown' : ['as of ', <RelativeTime key="at" at={LastSuccess} />]}
            </p>
          )}
        </li>
      ))}
    </ul>
  )
}

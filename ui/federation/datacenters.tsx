/**
 * The table of the federation's datacenters.
 */

import { HealthIcon } from '../parts/health.tsx'
import { serverInfo } from '../server/facts.ts'
import { DatacenterBadges } from './datacenter-menu.tsx'
import { type DatacenterStatusReport, findDatacenterStatus, healthOfDatacenter } from './federation.ts'
import { MeshGatewayList, ReplicationState, serverCountsText, tunnelRoleText } from './status-parts.tsx'

/** Lists the datacenters. A reachable datacenter is shown with the status that it reports about itself. */
export function DatacenterList({ views }: { readonly views: readonly DatacenterStatusReport[] }) {
  const hasOthers = views.length > 1
  return (
    <section aria-labelledby="datacenters-heading">
      <h2 id="datacenters-heading">Datacenters</h2>
      <table class="card aligned">
        <thead>
          <tr>
            <th scope="col">Name</th>
            <th scope="col">Servers</th>
            <th scope="col">Mesh gateways</th>
            {hasOthers && <th scope="col">Replication from {serverInfo.primaryDatacenter}</th>}
          </tr>
        </thead>
        <tbody>
          {views.map((view) => (
            <Row key={view.from} view={view} hasOthers={hasOthers} views={views} />
          ))}
        </tbody>
      </table>
    </section>
  )
}

interface RowProps {
  readonly view: DatacenterStatusReport
  readonly views: readonly DatacenterStatusReport[]
  readonly hasOthers: boolean
}

function Row({ view: { from: name, live }, views, hasOthers }: RowProps) {
  const status = findDatacenterStatus(name, views)
  const role = tunnelRoleText(status)
  // At most one entry has a replication status, because a secondary replicates only from the primary.
  const copied = live.value?.Datacenters.find(({ Replication }) => Replication !== null)
  return (
    <tr>
      <th scope="row">
        <span class="named">
          <HealthIcon health={healthOfDatacenter(status)} />
          <span>
            <bdi>{name}</bdi> <DatacenterBadges datacenter={name} />
            {role && <span class="badge">{role === 'hub' ? 'Hub' : 'Outbound-only'}</span>}
          </span>
        </span>
      </th>
      <td data-label="Servers">{status === undefined ? 'unknown' : serverCountsText(status)}</td>
      <td data-label="Mesh gateways">{status === undefined ? 'unknown' : <MeshGatewayList status={status} />}</td>
      {hasOthers && (
        <td data-label={`Replication from ${serverInfo.primaryDatacenter}`}>
          {copied !== undefined && <ReplicationState status={copied} />}
        </td>
      )}
    </tr>
  )
}

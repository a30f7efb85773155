/**
 * The calls that leave the mesh.
 */
import { useNamespaces } from '../intentions/namespaces.ts'
import { pageUrl } from '../parts/router.ts'
import { formatCompactNumber } from '../parts/traffic-figures.ts'
import type { EgressCall, TrafficCoverage } from '../server/traffic.ts'
import { ShortTable } from './figures-table.tsx'
import { ServiceName } from './service-name.tsx'

interface EgressCallsProps {
  readonly calls: readonly EgressCall[]
  readonly datacenters: readonly TrafficCoverage[]
}

/** Lists the calls; renders nothing if there are none and none were dropped. */
export function EgressCalls({ calls, datacenters }: EgressCallsProps) {
  const namespaceOf = useNamespaces(
    calls.map(({ Service }) => Service),
    { infersUnlisted: true },
  )
  const truncated = datacenters.filter(({ IsEgressTruncated }) => IsEgressTruncated).map(({ Datacenter }) => Datacenter)
  if (calls.length + truncated.length === 0) return null
  const rows = calls.map(
    ({ Service, Datacenter, Namespace, ServerName, Address, Port, RouteBackend, IsBlocked, Connections, LastMs }) => (
      <tr key={[Datacenter, Service, Namespace, RouteBackend || ServerName || Address, Port, IsBlocked].join()}>
        <th scope="row">
          <a href={pageUrl(Datacenter, 'services', Service, 'traffic')}>
            <ServiceName name={Service} namespace={namespaceOf(Service)} />
          </a>{' '}
          <bdi class="badge">{Datacenter}</bdi>
        </th>
        <td>
          <bdi>{RouteBackend ? `${RouteBackend}, through a route` : ServerName || Address || 'other destinations'}</bdi>
        </td>
        <td>{Port || ''}</td>
        <td>{IsBlocked ? <strong>blocked</strong> : 'passed'}</td>
        <td>{formatCompactNumber(Connections)}</td>
        <td>{new Date(LastMs).toLocaleTimeString()}</td>
      </tr>
    ),
  )
  return (
    <section aria-labelledby="egress-heading">
      <h2 id="egress-heading">Calls that leave the mesh</h2>
      <p class="soft">
        From namespaces that audit or enforce egress. <code>hanse intention suggest</code> prints the resources that
        allow these calls.
      </p>
      {truncated.length > 0 && (
        <p>
          A limit was reached in <bdi>{truncated.join(', ')}</bdi>, so some calls are missing.
        </p>
      )}
      <ShortTable
        label="Egress"
        look="outside"
        titles={['Caller', 'Server name or address', 'Port', 'Result', 'Connections so far', 'Last seen']}
        rows={rows}
      />
    </section>
  )
}

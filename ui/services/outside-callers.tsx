/**
 * The callers that connect without mTLS.
 */
import { useNamespaces } from '../intentions/namespaces.ts'
import { pageUrl } from '../parts/router.ts'
import { formatCompactNumber } from '../parts/traffic-figures.ts'
import type { OutsideCaller } from '../server/traffic.ts'
import { ShortTable } from './figures-table.tsx'
import { ServiceName } from './service-name.tsx'

const ORIGINS: Readonly<Record<string, string>> = { joining: 'pod without a sidecar yet', mesh: 'pod with a sidecar' }

/** Lists the callers; renders nothing if there are none. */
export function OutsideCallers({ callers }: { readonly callers: readonly OutsideCaller[] }) {
  const names = callers.flatMap(({ Service, Caller }) => [Service, Caller || Service])
  const namespaceOf = useNamespaces(names, { infersUnlisted: true })
  if (callers.length === 0) return null
  const rows = callers.map(({ Service, Datacenter, Port, Address, Origin, Caller, IsRefused, Connections, LastMs }) => (
    <tr key={[Datacenter, Service, Port, Address, Origin, Caller, IsRefused].join()}>
      <th scope="row">
        {Address || 'other addresses'}{' '}
        {Caller ? (
          <ServiceName name={Caller} namespace={namespaceOf(Caller)} />
        ) : (
          <span class="soft">{ORIGINS[Origin]}</span>
        )}
      </th>
      <td>
        <a href={pageUrl(Datacenter, 'services', Service, 'traffic')}>
          <ServiceName name={Service} namespace={namespaceOf(Service)} />
        </a>{' '}
        <bdi class="badge">{Datacenter}</bdi>
      </td>
      <td>{Port}</td>
      <td>{IsRefused ? <strong>refused</strong> : 'admitted'}</td>
      <td>{formatCompactNumber(Connections)}</td>
      <td>{new Date(LastMs).toLocaleTimeString()}</td>
    </tr>
  ))
  return (
    <section aria-labelledby="outside-heading">
      <h2 id="outside-heading">Callers from outside the mesh</h2>
      <p class="soft">A sidecar refuses connections without mTLS, unless audit mode or a port exception admits them.</p>
      <ShortTable
        label="Plaintext callers"
        look="outside"
        titles={['Caller', 'Callee', 'Port', 'Result', 'Connections so far', 'Last seen']}
        rows={rows}
      />
    </section>
  )
}

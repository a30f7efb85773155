/**
 * The services behind an ingress or terminating gateway.
 */

import { useNamespaces } from '../intentions/namespaces.ts'
import { Notice, QueryResultView } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { RowList } from '../parts/rows.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import { ServiceName } from './service-name.tsx'

/** A service linked to a gateway. */
interface GatewayService {
  readonly Service: { readonly Name: string }
  readonly Port?: number
  readonly Protocol?: string
  readonly Hosts?: readonly string[] | null
}

export function GatewayServices({ datacenter, gateway }: { readonly datacenter: string; readonly gateway: string }) {
  const live = useLiveQuery<readonly GatewayService[]>(apiPath(datacenter, '/v1/catalog/gateway-services', gateway))
  const namespaceOf = useNamespaces((live.value ?? []).map(({ Service }) => Service.Name))
  return (
    <QueryResultView
      live={live}
      needs="service:read"
      isEmpty={(services) => services.length === 0}
      empty={
        <Notice title="No services are linked to this gateway">
          <p>Link services in the gateway's config entry.</p>
        </Notice>
      }
    >
      {(services) => (
        <RowList label="Linked services" items={services} keyOf={({ Service, Port }) => `${Service.Name} ${Port}`}>
          {({ Service, Port = 0, Protocol = '', Hosts }) => (
            <a href={pageUrl(datacenter, 'services', Service.Name)}>
              <ServiceName name={Service.Name} namespace={namespaceOf(Service.Name)} />
              <span class="notes soft">{[Protocol, ...(Hosts ?? [])].filter((text) => text !== '').join(' · ')}</span>
              {Port > 0 && <span class="count">port {Port}</span>}
            </a>
          )}
        </RowList>
      )}
    </QueryResultView>
  )
}

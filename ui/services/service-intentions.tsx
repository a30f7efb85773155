/**
 * The intentions tab of a service: which services may call this service, and which services this service may call.
 */

import { appliesToDatacenter, intentionPageUrl } from '../intentions/intention.ts'
import { IntentionRow, sourceAndDestinationNames } from '../intentions/intentions-page.tsx'
import { useNamespaces } from '../intentions/namespaces.ts'
import { QueryResultView } from '../parts/parts.tsx'
import { useOffer } from '../parts/permissions.tsx'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { RowList } from '../parts/rows.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'
import type { Intention } from '../server/responses.ts'

interface ServiceIntentionsProps {
  readonly datacenter: string
  readonly service: string
}

/** Lists a service's intentions by precedence, with a button to create one. */
export function ServiceIntentions({ datacenter, service }: ServiceIntentionsProps) {
  const create = withQueryParams(pageUrl(datacenter, 'intentions', 'create'), { destination: service })
  const mayCreate = useOffer({ datacenter, right: 'intention:write', on: service })
  return (
    <>
      <Matching
        datacenter={datacenter}
        service={service}
        by="destination"
        title="Inbound calls"
        none="No intention matches this service as a destination, so the default policy applies."
      />
      <Matching
        datacenter={datacenter}
        service={service}
        by="source"
        title="Outbound calls"
        none="No intention matches this service as a source, so the default policy applies."
      />
      {mayCreate && (
        <p>
          <button type="button" class="main" onClick={() => navigateTo(create)}>
            Create an intention
          </button>
        </p>
      )}
    </>
  )
}

interface MatchingProps extends ServiceIntentionsProps {
  readonly by: 'source' | 'destination'
  readonly title: string
  readonly none: string
}

function Matching({ datacenter, service, by, title, none }: MatchingProps) {
  const live = useLiveQuery<Readonly<Record<string, readonly Intention[]>>>(
    withQueryParams(apiPath(datacenter, '/v1/connect/intentions/match'), { by, name: service }),
  )
  // An intention whose source is in another datacenter or a peer does not apply to calls from this datacenter.
  const applicable = (found: Readonly<Record<string, readonly Intention[]>>) =>
    (found[service] ?? []).filter(
      (each) => by === 'destination' || (!each.SourcePeer && appliesToDatacenter(each, datacenter)),
    )
  const namespaceOf = useNamespaces(applicable(live.value ?? {}).flatMap(sourceAndDestinationNames))
  return (
    <section>
      <h2>{title}</h2>
      <QueryResultView
        live={live}
        needs={`intention:read on ${service}`}
        isEmpty={(found) => applicable(found).length === 0}
        empty={<p class="soft">{none}</p>}
      >
        {(found) => (
          <RowList label={title} items={applicable(found)} keyOf={(each) => intentionPageUrl(datacenter, each)}>
            {(intention) => <IntentionRow datacenter={datacenter} intention={intention} namespaceOf={namespaceOf} />}
          </RowList>
        )}
      </QueryResultView>
    </section>
  )
}

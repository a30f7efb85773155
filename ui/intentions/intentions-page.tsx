/**
 * The list page for the intentions that a datacenter applies.
 */

import { useMemo } from 'preact/hooks'
import { isManagedByKubernetes } from '../parts/kubernetes.tsx'
import { OwnEntryBadges, useOwnEntries } from '../parts/own-entries.tsx'
import { Notice, Page, pluralize, QueryResultView } from '../parts/parts.tsx'
import { useOffer } from '../parts/permissions.tsx'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { FilteredRows, type ListFilter, SearchBar, searchText, selectedFilterValue } from '../parts/search.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { EffectiveEntry, Intention } from '../server/responses.ts'
import { Blocks } from './blocks.tsx'
import { intentionPageUrl, intentionServiceLabel, intentionSourceLabel } from './intention.ts'
import { IntentionCheck } from './intention-check.tsx'
import {
  ANY_NAMESPACE,
  buildNamespaceFilter,
  DEFAULT_NAMESPACE,
  type NamespaceLookup,
  parseNamespaceWildcard,
  serviceLabel,
  useNamespaces,
} from './namespaces.ts'

const CALLS = {
  name: 'calls',
  label: 'Calls are',
  options: { any: 'any', allow: 'allowed', deny: 'denied', requests: 'evaluated per request (L7)' },
}

export function IntentionsPage({ datacenter }: { readonly datacenter: string }) {
  const live = useLiveQuery<readonly Intention[]>(apiPath(datacenter, '/v1/connect/intentions'))
  const names = (live.value ?? []).flatMap(sourceAndDestinationNames)
  const namespaceOf = useNamespaces(names)
  const namespaces = buildNamespaceFilter(names.map((name) => parseNamespaceWildcard(name) ?? namespaceOf(name)))
  const mayCreate = useOffer({ datacenter, right: 'intention:write-any' })
  const create = mayCreate && (
    <button type="button" class="main" onClick={() => navigateTo(pageUrl(datacenter, 'intentions', 'create'))}>
      Create
    </button>
  )
  return (
    <Page title="Intentions" datacenter={datacenter} actions={create}>
      <p class="soft">
        Intentions control which services can call each other, in every datacenter that has none of its own for the
        destination. The most specific one applies; if none matches, the default policy decides.
      </p>
      <Blocks datacenter={datacenter} />
      <IntentionCheck datacenter={datacenter} />
      <SearchBar label="Search by service" choices={namespaces ? [namespaces, CALLS] : [CALLS]} />
      <QueryResultView
        live={live}
        needs="intentions:read"
        isEmpty={(intentions) => intentions.length === 0}
        empty={
          <Notice title="No intentions yet">
            <p>Without intentions, the default ACL policy allows or denies all calls.</p>
          </Notice>
        }
      >
        {(intentions) => (
          <List datacenter={datacenter} intentions={intentions} namespaceOf={namespaceOf} namespaces={namespaces} />
        )}
      </QueryResultView>
    </Page>
  )
}

/** An intention's action: "allow", "deny", or "requests" for L7 permissions. */
function actionOf({ Action }: Intention): string {
  return Action || 'requests'
}

/** An intention's source and destination. */
export function sourceAndDestinationNames({ SourceName, DestinationName }: Intention): readonly string[] {
  return [SourceName, DestinationName]
}

interface ListProps extends Omit<IntentionRowProps, 'intention'> {
  readonly intentions: readonly Intention[]
  readonly namespaces: ListFilter | undefined
}

function List({ datacenter, intentions, namespaceOf, namespaces }: ListProps) {
  const own = new Map(useOwnEntries(datacenter, 'service-intentions').map((each) => [each.Entry.Name, each]))
  const namespace = namespaces === undefined ? ANY_NAMESPACE : selectedFilterValue(namespaces)
  const isInNamespace = (name: string) =>
    name !== '*' && (parseNamespaceWildcard(name) ?? namespaceOf(name) ?? DEFAULT_NAMESPACE) === namespace
  const labelsOf = (each: Intention) =>
    sourceAndDestinationNames(each).map((name) => serviceLabel(name, namespaceOf(name)))
  const [text, action] = [searchText(), selectedFilterValue(CALLS)]
  const shown = useMemo(
    () =>
      intentions
        .filter((each) =>
          `${each.SourceName} ${each.SourcePeer ?? ''} ${each.SourceDatacenter ?? ''} ${each.DestinationName} ${labelsOf(each).join(' ')}`
            .toLowerCase()
            .includes(text),
        )
        .filter((each) => action === 'any' || action === actionOf(each))
        .filter((each) => namespace === ANY_NAMESPACE || sourceAndDestinationNames(each).some(isInNamespace))
        .toSorted((left, right) => right.Precedence - left.Precedence),
    [intentions, text, action, namespace, namespaceOf],
  )
  return (
    <FilteredRows
      all={intentions.length}
      one="intention"
      label="Intentions"
      items={shown}
      keyOf={(each) => intentionPageUrl(datacenter, each)}
    >
      {(intention) => (
        <IntentionRow
          datacenter={datacenter}
          intention={intention}
          namespaceOf={namespaceOf}
          own={own.get(intention.DestinationName)}
        />
      )}
    </FilteredRows>
  )
}

interface IntentionRowProps {
  readonly datacenter: string
  readonly intention: Intention
  readonly namespaceOf: NamespaceLookup
  /** The datacenter's own entry for the destination. */
  readonly own?: EffectiveEntry | undefined
}

export function IntentionRow({ datacenter, intention, namespaceOf, own }: IntentionRowProps) {
  const { DestinationName, Permissions, Description = '', Meta } = intention
  const action = actionOf(intention)
  const notes = [action === 'requests' ? pluralize(Permissions?.length ?? 0, 'permission') : '', Description]
  return (
    <a href={intentionPageUrl(datacenter, intention)}>
      <span class={`badge action ${action}`}>{action === 'requests' ? 'per request' : action}</span>
      <span class="name pair">
        <bdi>{intentionSourceLabel(intention, namespaceOf)}</bdi>
        <span aria-hidden="true">→</span>
        <span class="unseen"> to </span>
        <bdi>{intentionServiceLabel(DestinationName, namespaceOf)}</bdi>
      </span>
      <span class="notes soft">{notes.filter((note) => note !== '').join(' · ')}</span>
      {isManagedByKubernetes(Meta) && <span class="badge">Managed by Kubernetes</span>}
      {own && <OwnEntryBadges datacenter={datacenter} own={own} />}
    </a>
  )
}

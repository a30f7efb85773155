/**
 * The list page for the config entries that a datacenter applies.
 */

import { isManagedByKubernetes } from '../parts/kubernetes.tsx'
import { isOwnEntry, OwnEntryBadges, useEffectiveEntries } from '../parts/own-entries.tsx'
import { Notice, Page, QueryResultView } from '../parts/parts.tsx'
import { useOffer } from '../parts/permissions.tsx'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { FilteredRows, SearchBar, searchText, selectedFilterValue } from '../parts/search.tsx'
import type { EffectiveEntry } from '../server/responses.ts'
import { CONFIG_READ_PERMISSIONS, configEntryApiName } from './config-entry.ts'

export function ConfigPage({ datacenter }: { readonly datacenter: string }) {
  const live = useEffectiveEntries(datacenter)
  const kinds = [...new Set((live.value ?? []).map(({ Entry }) => Entry.Kind))].sort()
  const choice = {
    name: 'kind',
    label: 'Kind',
    options: { '': 'any', ...Object.fromEntries(kinds.map((kind) => [kind, kind])) },
  }
  const offers = [
    useOffer({ datacenter, right: 'service:write-any' }),
    useOffer({ datacenter, right: 'intention:write-any' }),
    useOffer({ datacenter, right: 'mesh:write' }),
  ]
  const create = offers.includes(true) && (
    <button type="button" class="main" onClick={() => navigateTo(pageUrl(datacenter, 'config', 'create'))}>
      Create
    </button>
  )
  return (
    <Page title="Config entries" datacenter={datacenter} actions={create}>
      <SearchBar label="Search by kind or name" choices={[choice]} />
      <QueryResultView
        live={live}
        needs={CONFIG_READ_PERMISSIONS}
        isEmpty={(entries) => entries.length === 0}
        empty={
          <Notice title="No config entries yet">
            <p>Config entries route requests, split traffic between versions, and fail over to other datacenters.</p>
          </Notice>
        }
      >
        {(entries) => {
          const kind = selectedFilterValue(choice)
          const shown = entries
            .filter(({ Entry }) => kind === '' || kind === Entry.Kind)
            .filter(({ Entry: entry }) =>
              `${entry.Kind} ${configEntryApiName(entry)}`.toLowerCase().includes(searchText()),
            )
          return (
            <FilteredRows
              all={entries.length}
              one="config entry"
              many="config entries"
              label="Config entries"
              items={shown}
              keyOf={({ Entry: entry }) => `${entry.Kind}/${configEntryApiName(entry)}`}
            >
              {(applied) => <Row datacenter={datacenter} applied={applied} />}
            </FilteredRows>
          )
        }}
      </QueryResultView>
    </Page>
  )
}

function Row({ datacenter, applied }: { readonly datacenter: string; readonly applied: EffectiveEntry }) {
  const entry = applied.Entry
  return (
    <a href={pageUrl(datacenter, 'config', entry.Kind, configEntryApiName(entry))}>
      <bdi class="name">{configEntryApiName(entry)}</bdi>
      <span class="notes soft">{entry.Kind}</span>
      {isManagedByKubernetes(entry.Meta) && <span class="badge">Managed by Kubernetes</span>}
      {isOwnEntry(applied) && <OwnEntryBadges datacenter={datacenter} own={applied} />}
    </a>
  )
}

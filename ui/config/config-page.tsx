/**
 * The list page for config entries, which are the same in all datacenters.
 */

import { isManagedByKubernetes } from '../parts/kubernetes.tsx'
import { Notice, Page, QueryResultView } from '../parts/parts.tsx'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { FilteredRows, SearchBar, searchText, selectedFilterValue } from '../parts/search.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { ConfigEntry } from '../server/responses.ts'
import { CONFIG_ENTRIES_PATH, CONFIG_READ_PERMISSIONS, configEntryApiName } from './config-entry.ts'

export function ConfigPage({ datacenter }: { readonly datacenter: string }) {
  const live = useLiveQuery<readonly ConfigEntry[]>(apiPath(datacenter, `${CONFIG_ENTRIES_PATH}/`))
  const kinds = [...new Set((live.value ?? []).map(({ Kind }) => Kind))].sort()
  const choice = {
    name: 'kind',
    label: 'Kind',
    options: { '': 'any', ...Object.fromEntries(kinds.map((kind) => [kind, kind])) },
  }
  const create = (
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
            .filter(({ Kind }) => kind === '' || kind === Kind)
            .filter((entry) => `${entry.Kind} ${configEntryApiName(entry)}`.toLowerCase().includes(searchText()))
          return (
            <FilteredRows
              all={entries.length}
              one="config entry"
              many="config entries"
              label="Config entries"
              items={shown}
              keyOf={(entry) => `${entry.Kind}/${configEntryApiName(entry)}`}
            >
              {(entry) => (
                <Row entry={entry} href={pageUrl(datacenter, 'config', entry.Kind, configEntryApiName(entry))} />
              )}
            </FilteredRows>
          )
        }}
      </QueryResultView>
    </Page>
  )
}

function Row({ entry, href }: { readonly entry: ConfigEntry; readonly href: string }) {
  return (
    <a href={href}>
      <bdi class="name">{configEntryApiName(entry)}</bdi>
      <span class="notes soft">{entry.Kind}</span>
      {isManagedByKubernetes(entry.Meta) && <span class="badge">Managed by Kubernetes</span>}
    </a>
  )
}

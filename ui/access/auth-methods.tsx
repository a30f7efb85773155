/**
 * List and detail pages for ACL auth methods.
 */

import { Notice, Page, QueryResultView } from '../parts/parts.tsx'
import { useOffer } from '../parts/permissions.tsx'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { FilteredRows, SearchBar, searchText } from '../parts/search.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import { AclTabs } from './access-tabs.tsx'
import type { AuthMethod } from './auth-method.ts'
import { AuthMethodEditor } from './auth-method-editor.tsx'

const TITLE = 'Auth methods'

export function AuthMethodsPage({ datacenter }: { readonly datacenter: string }) {
  const live = useLiveQuery<readonly AuthMethod[]>(apiPath(datacenter, '/v1/acl/auth-methods'))
  const mayWrite = useOffer({ datacenter, right: 'acl:write' })
  const create = mayWrite && (
    <button
      type="button"
      class="main"
      onClick={() => navigateTo(pageUrl(datacenter, 'acls', 'auth-methods', 'create'))}
    >
      Create
    </button>
  )
  return (
    <Page title={TITLE} datacenter={datacenter} actions={create}>
      <AclTabs datacenter={datacenter} current="auth-methods" />
      <SearchBar label="Search auth methods" choices={[]} />
      <QueryResultView
        live={live}
        needs="acl:read"
        isEmpty={(methods) => methods.length === 0}
        empty={
          <Notice title="No auth methods yet">
            <p>
              An auth method lets applications and users get a token by logging in. For example, pods can log in with
              their service account.
            </p>
          </Notice>
        }
      >
        {(methods) => <List datacenter={datacenter} methods={methods} />}
      </QueryResultView>
    </Page>
  )
}

function List({ datacenter, methods }: { readonly datacenter: string; readonly methods: readonly AuthMethod[] }) {
  const shown = methods.filter(({ Name, Type, DisplayName }) =>
    `${Name} ${Type} ${DisplayName}`.toLowerCase().includes(searchText()),
  )
  return (
    <FilteredRows all={methods.length} one="auth method" label={TITLE} items={shown} keyOf={({ Name }) => Name}>
      {({ Name, DisplayName, Description, Type }) => (
        <a href={pageUrl(datacenter, 'acls', 'auth-methods', Name)}>
          <bdi class="name">{DisplayName || Name}</bdi>
          <span class="notes soft">{Description}</span>
          <span class="badge">{Type}</span>
        </a>
      )}
    </FilteredRows>
  )
}

interface AuthMethodProps {
  readonly datacenter: string
  /** The auth method's name, or "create" for a new auth method. */
  readonly name: string
  /** The name of the method to duplicate. */
  readonly like: string
}

/** One auth method with its binding rules. */
export function AuthMethodPage({ datacenter, name, like }: AuthMethodProps) {
  const isNew = name === 'create'
  const sourceName = isNew ? like : name
  const live = useLiveQuery<AuthMethod>(
    sourceName === '' ? undefined : apiPath(datacenter, '/v1/acl/auth-method', sourceName),
  )
  const title = isNew ? 'Create an auth method' : live.value?.DisplayName || name
  const above = <a href={pageUrl(datacenter, 'acls', 'auth-methods')}>{TITLE}</a>
  return (
    <Page title={title} datacenter={datacenter} above={above}>
      <QueryResultView live={sourceName === '' ? { value: { Name: '', Type: 'jwt' } } : live} needs="acl:read">
        {(method) => <AuthMethodEditor datacenter={datacenter} method={method} isNew={isNew} />}
      </QueryResultView>
    </Page>
  )
}

/**
 * List and detail pages for ACL auth methods.
 */

import { goTo, pathTo } from '../parts/address.ts'
import { Answer, Notice, Page } from '../parts/parts.tsx'
import { useMay } from '../parts/rights.tsx'
import { FoundRows, Search, searched } from '../parts/search.tsx'
import { useLive } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import { AccessTabs } from './access-tabs.tsx'
import type { AuthMethod } from './auth-method.ts'
import { AuthMethodEditor } from './auth-method-editor.tsx'

const TITLE = 'Auth methods'

export function AuthMethodsPage({ datacenter }: { readonly datacenter: string }) {
  const live = useLive<readonly AuthMethod[]>(apiPath(datacenter, '/v1/acl/auth-methods'))
  const mayWrite = useMay({ datacenter, right: 'acl:write' })
  const create = mayWrite && (
    <button type="button" class="main" onClick={() => goTo(pathTo(datacenter, 'acls', 'auth-methods', 'create'))}>
      Create
    </button>
  )
  return (
    <Page title={TITLE} datacenter={datacenter} actions={create}>
      <AccessTabs datacenter={datacenter} current="auth-methods" />
      <Search label="Search auth methods" choices={[]} />
      <Answer
        live={live}
        needs="acl:read"
        isEmpty={(methods) => methods.length === 0}
        empty={
          <Notice title="No auth methods yet">
            <p>
              An auth method lets applications and users get a token by logging in, such as pods with their service
              account.
            </p>
          </Notice>
        }
      >
        {(methods) => <List datacenter={datacenter} methods={methods} />}
      </Answer>
    </Page>
  )
}

function List({ datacenter, methods }: { readonly datacenter: string; readonly methods: readonly AuthMethod[] }) {
  const shown = methods.filter(({ Name, Type, DisplayName }) =>
    `${Name} ${Type} ${DisplayName}`.toLowerCase().includes(searched()),
  )
  return (
    <FoundRows all={methods.length} one="auth method" label={TITLE} items={shown} keyOf={({ Name }) => Name}>
      {({ Name, DisplayName, Description, Type }) => (
        <a href={pathTo(datacenter, 'acls', 'auth-methods', Name)}>
          <bdi class="name">{DisplayName || Name}</bdi>
          <span class="notes soft">{Description}</span>
          <span class="badge">{Type}</span>
        </a>
      )}
    </FoundRows>
  )
}

interface AuthMethodProps {
  readonly datacenter: string
  /** "create" for a new one. */
  readonly name: string
  /** The name of the method to duplicate. */
  readonly like: string
}

/** One auth method with its binding rules. */
export function AuthMethodPage({ datacenter, name, like }: AuthMethodProps) {
  const isNew = name === 'create'
  const asked = isNew ? like : name
  const live = useLive<AuthMethod>(asked === '' ? undefined : apiPath(datacenter, '/v1/acl/auth-method', asked))
  const title = isNew ? 'Create an auth method' : live.value?.DisplayName || name
  const above = <a href={pathTo(datacenter, 'acls', 'auth-methods')}>{TITLE}</a>
  return (
    <Page title={title} datacenter={datacenter} above={above}>
      <Answer live={asked === '' ? { value: { Name: '', Type: 'jwt' } } : live} needs="acl:read">
        {(method) => <AuthMethodEditor datacenter={datacenter} method={method} isNew={isNew} />}
      </Answer>
    </Page>
  )
}

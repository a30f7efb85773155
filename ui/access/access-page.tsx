/**
 * List and detail pages for ACL tokens, policies and roles.
 */

import { TOKEN_SELF_PATH } from '../parts/login.tsx'
import { Notice, Page, QueryResultView, RelativeTime } from '../parts/parts.tsx'
import { useOffer } from '../parts/permissions.tsx'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { FilteredRows, SearchBar, searchText } from '../parts/search.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath, currentAclToken } from '../server/request.ts'
import { ACL_KINDS, type AclKindName, type AclRecord, aclGrantNames, aclRecordId, aclRecordLabel } from './access.ts'
import { AclRecordEditor } from './access-editor.tsx'
import { AclTabs } from './access-tabs.tsx'

interface AccessProps {
  readonly datacenter: string
  readonly kind: AclKindName
}

const NAMES = Object.keys(ACL_KINDS) as readonly AclKindName[]

/** Parses a URL segment as a kind of ACL record (tokens, policies or roles); defaults to tokens. */
export function parseAclKind(name: string): AclKindName {
  return NAMES.find((each) => each === name) ?? 'tokens'
}

/** Lists all records of one kind. */
export function AclListPage({ datacenter, kind }: AccessProps) {
  const { title, list, one } = ACL_KINDS[kind]
  const live = useLiveQuery<readonly AclRecord[]>(apiPath(datacenter, list))
  const mayWrite = useOffer({ datacenter, right: 'acl:write' })
  const { value: own } = useLiveQuery<AclRecord>(currentAclToken.value === '' ? undefined : TOKEN_SELF_PATH)
  const create = mayWrite && (
    <button type="button" class="main" onClick={() => navigateTo(pageUrl(datacenter, 'acls', kind, 'create'))}>
      Create
    </button>
  )
  return (
    <Page title={title} datacenter={datacenter} actions={create}>
      <AclTabs datacenter={datacenter} current={kind} />
      <SearchBar label={`Search ${title.toLowerCase()}`} choices={[]} />
      <QueryResultView
        live={live}
        needs="acl:read"
        isEmpty={(records) => records.length === 0}
        empty={<Notice title={`No ${title.toLowerCase()} yet`} />}
      >
        {(records) => {
          const shown = records
            .filter((record) =>
              [aclRecordLabel(record), aclRecordId(record), ...aclGrantNames(record)].some((text) => isFound(text)),
            )
            .toSorted((left, right) => aclRecordLabel(left).localeCompare(aclRecordLabel(right)))
          return (
            <FilteredRows
              all={records.length}
              one={one}
              many={title.toLowerCase()}
              label={title}
              items={shown}
              keyOf={aclRecordId}
            >
              {(record) => (
                <Row
                  record={record}
                  isOwn={aclRecordId(record) === own?.AccessorID}
                  href={pageUrl(datacenter, 'acls', kind, aclRecordId(record))}
                />
              )}
            </FilteredRows>
          )
        }}
      </QueryResultView>
    </Page>
  )
}

function isFound(text: string): boolean {
  return text.toLowerCase().includes(searchText())
}

interface RowProps {
  readonly record: AclRecord
  /** Whether this is the token that the user is logged in with. */
  readonly isOwn: boolean
  readonly href: string
}

function Row({ record, isOwn, href }: RowProps) {
  const notes = record.Name === undefined ? aclGrantNames(record) : [record.Description ?? '', ...aclGrantNames(record)]
  return (
    <a href={href}>
      <bdi class="name">{aclRecordLabel(record)}</bdi>
      {isOwn && <span class="badge">Yours</span>}
      {record.Local && <span class="badge">This datacenter only</span>}
      <span class="notes soft">{notes.filter((note) => note !== '').join(' · ')}</span>
      {record.ExpirationTime !== undefined && (
        <span class="count">
          expires <RelativeTime at={record.ExpirationTime} />
        </span>
      )}
    </a>
  )
}

/** Shows one record, or a new one if the ID is "create". `like` is the ID of the record to duplicate. */
export function AclRecordPage({ datacenter, kind, id, like }: AccessProps & { id: string; like: string }) {
  const { title, one, record } = ACL_KINDS[kind]
  const isNew = id === 'create'
  const sourceId = isNew ? like : id
  const live = useLiveQuery<AclRecord>(sourceId === '' ? undefined : apiPath(datacenter, record, sourceId))
  const name = isNew ? `Create a ${one}` : live.value === undefined ? title : aclRecordLabel(live.value)
  return (
    <Page title={name} datacenter={datacenter} above={<a href={pageUrl(datacenter, 'acls', kind)}>{title}</a>}>
      <QueryResultView live={sourceId === '' ? { value: {} } : live} needs="acl:read">
        {(value) => <AclRecordEditor datacenter={datacenter} kind={kind} record={value} isNew={isNew} />}
      </QueryResultView>
    </Page>
  )
}

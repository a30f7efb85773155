/**
 * List and detail pages for ACL tokens, policies and roles.
 */

import { TOKEN_SELF_PATH } from '../parts/login.tsx'
import { Notice, Page, QueryResult, RelativeTime } from '../parts/parts.tsx'
import { usePermission } from '../parts/permissions.tsx'
import { goTo, pathTo } from '../parts/router.ts'
import { FilteredRows, Search, searchText } from '../parts/search.tsx'
import { useLive } from '../server/live.ts'
import { apiPath, token } from '../server/request.ts'
import { ACL_KINDS, type AclKindName, type AclRecord, aclRecordId, aclRecordLabel, grantLabels } from './access.ts'
import { AccessEditor } from './access-editor.tsx'
import { AccessTabs } from './access-tabs.tsx'

interface AccessProps {
  readonly datacenter: string
  readonly kind: AclKindName
}

const NAMES = Object.keys(ACL_KINDS) as readonly AclKindName[]

/** The kind of ACL record (tokens, policies or roles) that a URL segment names; defaults to tokens. */
export function parseAclKind(name: string): AclKindName {
  return NAMES.find((each) => each === name) ?? 'tokens'
}

/** Lists all records of one kind. */
export function AccessPage({ datacenter, kind }: AccessProps) {
  const { title, list, one } = ACL_KINDS[kind]
  const live = useLive<readonly AclRecord[]>(apiPath(datacenter, list))
  const mayWrite = usePermission({ datacenter, right: 'acl:write' })
  const { value: own } = useLive<AclRecord>(token.value === '' ? undefined : TOKEN_SELF_PATH)
  const create = mayWrite && (
    <button type="button" class="main" onClick={() => goTo(pathTo(datacenter, 'acls', kind, 'create'))}>
      Create
    </button>
  )
  return (
    <Page title={title} datacenter={datacenter} actions={create}>
      <AccessTabs datacenter={datacenter} current={kind} />
      <Search label={`Search ${title.toLowerCase()}`} choices={[]} />
      <QueryResult
        live={live}
        needs="acl:read"
        isEmpty={(records) => records.length === 0}
        empty={<Notice title={`No ${title.toLowerCase()} yet`} />}
      >
        {(records) => {
          const shown = records
            .filter((record) =>
              [aclRecordLabel(record), aclRecordId(record), ...grantLabels(record)].some((text) => isFound(text)),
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
                  href={pathTo(datacenter, 'acls', kind, aclRecordId(record))}
                />
              )}
            </FilteredRows>
          )
        }}
      </QueryResult>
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
  const notes = record.Name === undefined ? grantLabels(record) : [record.Description ?? '', ...grantLabels(record)]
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
export function AccessRecordPage({ datacenter, kind, id, like }: AccessProps & { id: string; like: string }) {
  const { title, one, record } = ACL_KINDS[kind]
  const isNew = id === 'create'
  const sourceId = isNew ? like : id
  const live = useLive<AclRecord>(sourceId === '' ? undefined : apiPath(datacenter, record, sourceId))
  const name = isNew ? `Create a ${one}` : live.value === undefined ? title : aclRecordLabel(live.value)
  return (
    <Page title={name} datacenter={datacenter} above={<a href={pathTo(datacenter, 'acls', kind)}>{title}</a>}>
      <QueryResult live={sourceId === '' ? { value: {} } : live} needs="acl:read">
        {(value) => <AccessEditor datacenter={datacenter} kind={kind} record={value} isNew={isNew} />}
      </QueryResult>
    </Page>
  )
}

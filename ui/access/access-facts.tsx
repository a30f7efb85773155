/**
 * Read-only details of a token, policy or role. For a policy or role, also lists the tokens and roles that link to it.
 */
import { useState } from 'preact/hooks'
import { CopyableText, DefinitionList, RelativeTime } from '../parts/parts.tsx'
import { pageUrl } from '../parts/router.ts'
import { useLiveQuery } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'
import { ACL_KINDS, type AclKindName, type AclRecord, aclRecordId, aclRecordLabel } from './access.ts'

/** Maximum number of tokens or roles listed; the full list page is searchable. */
const MAX_NAMED = 12

/** Shows the record's read-only fields. */
export function AclRecordDetails({ record }: { readonly record: AclRecord }) {
  const { SecretID, CreateTime, ExpirationTime, Local, AuthMethod = '' } = record
  return (
    <DefinitionList
      rows={[
        [record.AccessorID === undefined ? 'ID' : 'AccessorID', <CopyableText key="id" text={aclRecordId(record)} />],
        ['SecretID', SecretID === undefined ? '' : <Secret key="secret" text={SecretID} />],
        ['Valid in', SecretID === undefined ? '' : Local ? 'this datacenter' : 'all datacenters'],
        ['Auth method', AuthMethod],
        ['Created', CreateTime === undefined ? '' : <RelativeTime key="made" at={CreateTime} />],
        ['Expires', ExpirationTime === undefined ? '' : <RelativeTime key="ends" at={ExpirationTime} />],
      ]}
    />
  )
}

/** A secret that is hidden until the user reveals it. */
function Secret({ text }: { readonly text: string }) {
  const [isShown, setShown] = useState(false)
  if (isShown) return <CopyableText text={text} />
  return (
    <button type="button" class="small" onClick={() => setShown(true)}>
      Show
    </button>
  )
}

interface UsedByProps {
  readonly datacenter: string
  readonly kind: 'policies' | 'roles'
  readonly id: string
}

/** Lists the tokens and roles that link to a policy or role. */
export function AclUsedByList({ datacenter, kind, id }: UsedByProps) {
  const { one } = ACL_KINDS[kind]
  const users: readonly AclKindName[] = kind === 'policies' ? ['tokens', 'roles'] : ['tokens']
  return (
    <section aria-labelledby="used-heading">
      <h2 id="used-heading">Users of this {one}</h2>
      <div class="card">
        {users.map((user) => (
          <Users key={user} datacenter={datacenter} kind={user} filter={{ [one]: id }} />
        ))}
      </div>
    </section>
  )
}

interface UsersProps {
  readonly datacenter: string
  readonly kind: AclKindName
  readonly filter: Readonly<Record<string, string>>
}

function Users({ datacenter, kind, filter }: UsersProps) {
  const { title, list } = ACL_KINDS[kind]
  const { value } = useLiveQuery<readonly AclRecord[]>(withQueryParams(apiPath(datacenter, list), filter))
  if (value === undefined) return null
  return (
    <p>
      <span class="soft">{title}: </span>
      {value.length === 0 && 'none'}
      {value.slice(0, MAX_NAMED).map((record, index) => (
        <span key={aclRecordId(record)}>
          {index > 0 && ', '}
          <a href={pageUrl(datacenter, 'acls', kind, aclRecordId(record))}>
            <bdi>{aclRecordLabel(record)}</bdi>
          </a>
        </span>
      ))}
      {value.length > MAX_NAMED && ` and ${value.length - MAX_NAMED} others`}
    </p>
  )
}
